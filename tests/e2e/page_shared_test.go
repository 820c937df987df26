package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/chromium"
)

// testPageShared uses the page that managers serve to other machines.
func testPageShared(t *testing.T, v pageUser) {
	address := "https://" + v.addr("n2", api.DefaultUIPort)
	link := func(links string) string {
		_, code, _ := strings.Cut(strings.Fields(links)[0], "#")
		return address + "/services/shop_api#" + code
	}
	client := v.HTTP(lab.ClientName)
	load := func() error {
		res, err := client.Get(address)
		if err == nil {
			res.Body.Close()
		}
		return err
	}
	v.run(t, "n1", "cluster", "update", "--ui")
	await(t, patience, "the page has a certificate of the authority that orch ca prints", func() error {
		authority, err := v.Orch(t.Context(), "n1", "ca", "--http")
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(authority)
		client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
		return load()
	})

	viewer := link(v.orch(t, "--context", "vera", "ui", "--link"))
	v.Open(viewer)
	v.Await("#summary", "vera, viewer")
	v.agreesOnTasks(t, "shop_api")
	if forms := v.Texts("form"); len(forms) > 0 {
		t.Errorf("a viewer has the forms %q", forms)
	}
	const scale = `fetch('/api/services/shop_api/scale', {method: 'POST', body: new URLSearchParams('replicas=0'),
		headers: {Authorization: 'Bearer ' + localStorage.token}}).then(res => res.status)`
	if status := chromium.Eval[int](v.Tab, scale); status != http.StatusForbidden {
		t.Errorf("a viewer who scales gets the status %d", status)
	}
	v.Open(address + "/nodes/n3/drain")
	v.Await("#refused", "you are a viewer")
	v.run(t, "n1", "user", "rm", "vera")
	v.Await("h1", "Sign in")
	v.Open(viewer)
	v.Await(".refusal", "has been used")

	v.Open(link(v.run(t, "n3", "ui", "--link")))
	v.Type("[name=replicas]", "2\r")
	v.Await(".top .good", "2/2")
	v.Await("#events", "shop_api scaled by web UI@")
	v.Press("#sign-out")
	v.Await("h1", "Sign in")

	v.run(t, "n1", "cluster", "update", "--ui=false")
	await(t, patience, "the port is closed", func() error {
		if err := load(); err == nil || !strings.Contains(err.Error(), "refused") {
			return fmt.Errorf("the page answers with %v", err)
		}
		return nil
	})
}
