package model

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// commandKey finds the command in the context of its calls.
type commandKey struct{}

// reply is what a command has received for one attempt of a call.
type reply struct {
	path    string
	receipt string // the name that the receipt of its write would have; "": it is no write
	body    output
}

// overhear keeps the answers that commands get, and loses the one that a command is to lose.
func (w *world) overhear(caller rpc.Caller, response *http.Response, err error) (*http.Response, error) {
	if err != nil {
		return nil, err
	}
	r := response.Request
	c, ok := r.Context().Value(commandKey{}).(*command)
	if !ok {
		return response, nil
	}
	a, id := &reply{path: r.URL.Path}, r.Header.Get("Orch-Call")
	if id != "" {
		a.receipt = receiptName(a.path, caller, id)
	}
	if id != "" && c.losesAnswer {
		c.losesAnswer = false
		w.say("# the answer to %s is lost", a.path)
		w.outside(func() { _ = response.Body.Close() })
		return nil, errReset
	}
	c.replies = append(c.replies, a)
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.TeeReader(response.Body, &a.body), response.Body}
	return response, nil
}

// receiptName is that of pkg/manager/control.
func receiptName(path string, caller rpc.Caller, id string) string {
	user := when(caller.Role == api.RoleUser, string(caller.Node))
	sum := sha256.Sum256([]byte(path + " " + user + " " + id))
	return base64.RawStdEncoding.EncodeToString(sum[:16])
}

var errorCode = regexp.MustCompile(`\{"code":"([a-z_]+)","message":`)

// code returns Connect's code of an error; "": the answer is none.
func (a *reply) code() string {
	if found := errorCode.FindStringSubmatch(a.body.String()); found != nil {
		return found[1]
	}
	return ""
}

// refuses reports whether the answer says that the request is wrong. Denied access does not: the user may have lost
// it after the first attempt.
func (a *reply) refuses() bool {
	return slices.Contains([]string{"invalid_argument", "not_found", "already_exists", "data_loss"}, a.code())
}

// refused reports whether the managers have refused a write of the command.
func (c *command) refused() bool {
	return slices.ContainsFunc(c.replies, func(a *reply) bool { return a.receipt != "" && a.refuses() })
}

// calls compares what the managers have answered with what they have written.
type calls struct {
	*world
	written map[string]api.Index // by receipt
	refused map[string]string    // the command lines, by receipt
}

func watchCalls(w *world) watcher {
	c := &calls{w, map[string]api.Index{}, map[string]string{}}
	return watcher{committed: c.checkEntry, answered: c.checkReplies, rewound: c.forgetWrites}
}

// forgetWrites lets a call write again that an older state lacks.
func (w *calls) forgetWrites(_, _ *api.Snapshot) { clear(w.written) }

func (w *calls) checkEntry(_, after *api.Snapshot, entry []byte) {
	at := bytes.LastIndex(entry, []byte(`"receipts":[`))
	var tail struct{ Receipts []store.Receipt }
	if at < 0 || json.Unmarshal(append([]byte("{"), entry[at:]...), &tail) != nil {
		return
	}
	for _, r := range tail.Receipts {
		if first := w.written[r.Call]; first != 0 {
			w.violate(writtenOnce, "the entries %d and %d are of one call, with the result %s", first, after.Index, r.Result)
		}
		if line := w.refused[r.Call]; line != "" {
			w.violate(refusalIsTrue, "entry %d is of `orch %s`", after.Index, line)
		}
		if r.Final {
			w.written[r.Call] = after.Index
		}
	}
}

func (w *calls) checkReplies(c *command) {
	line := strings.Join(c.args, " ")
	for i, a := range c.replies {
		if i == len(c.replies)-1 && a.code() == "internal" && !c.succeeded() {
			w.violate(noInternal, "orch %s: %s answers %s", line, a.path, a.body.String())
		}
		if a.receipt == "" || (!a.refuses() && len(c.asksFor()) == 0) {
			continue
		}
		w.refused[a.receipt] = line
		if index := w.written[a.receipt]; index != 0 {
			w.violate(refusalIsTrue, "entry %d is of `orch %s`, which was told %s", index, line, a.body.String())
		}
	}
}
