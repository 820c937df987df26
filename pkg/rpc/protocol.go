package rpc

import (
	"net/http"
	"strconv"

	"github.com/orch-dev/orch/pkg/api"
)

// protocolHeader has the api.ProtocolNumber of the client. Managers pass it on with a request.
const protocolHeader = "Orch-Protocol"

func setProtocol(header http.Header) {
	header.Set(protocolHeader, strconv.Itoa(int(api.ThisProtocol)))
}

// CheckClient refuses a user's request from a command line that is too old. Without a number, only a unary write
// tells the client's age.
func CheckClient(r *http.Request) error {
	stated, err := strconv.Atoi(r.Header.Get(protocolHeader))
	speaks := api.ProtocolNumber(stated)
	if err != nil {
		isUnary := r.Header.Get("Content-Type") == "application/json"
		if !isUnary || api.Procedures[r.URL.Path].Effect != api.Writes {
			return nil
		}
		speaks = api.ClientSpeaks(AttemptIn(r).ID != "")
	}
	return api.CheckPeer("this command line", speaks, "install orch "+api.ThisRelease+" on this machine")
}
