package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// listFile writes a list with these entries, and with 50,000 ranges that no client has.
func listFile(t *testing.T, entries ...string) string {
	t.Helper()
	for i := range 50_000 {
		entries = append(entries, fmt.Sprintf("100.%d.%d.%d/30", 64+i>>13, i>>5&255, i&31<<3))
	}
	path := filepath.Join(t.TempDir(), "list.txt")
	mustDo(t, os.WriteFile(path, []byte(strings.Join(entries, "\n")+"\n"), 0o600))
	return path
}

// setList returns when all nodes have the list. A busy node may need longer than the command waits.
func (r rulesLab) setList(t *testing.T, args ...string) {
	t.Helper()
	t.Log(r.do(t, nil, append([]string{"net", "list", "set"}, args...)...))
}

// awaitAnswers waits until each target answers, or until none does.
func (o origin) awaitAnswers(t *testing.T, want bool, targets ...string) {
	t.Helper()
	await(t, patience, fmt.Sprintf("%s gets answers: %t", o.addr, want), func() error {
		answered := make(chan bool)
		for _, target := range targets {
			go func() { answered <- o.call(target, briefly) == nil }()
		}
		var err error
		for range targets {
			if <-answered != want {
				err = fmt.Errorf("not at all of %v", targets)
			}
		}
		return err
	})
}

// lists uses a large list in the ports' allow, replaces it, and blocks it. It leaves the rules as it found them.
func (r rulesLab) lists(t *testing.T) {
	const behindProxy = "198.51.100.200"
	r.setList(t, "geo", listFile(t, stranger4, stranger6))
	r.change(t, "ALLOW=list:geo")
	for _, client := range []string{stranger4, stranger6} {
		r.from(client).reaches(t, r.entries(client, allowPort)...)
	}
	r.from(friend4).isDropped(t, r.entries(friend4, allowPort)...)
	r.fail(t, []string{"in use", "rules_db, rules_web"}, "net", "list", "rm", "geo")
	r.fail(t, []string{"line 2", "nothing has changed"}, "net", "list", "set", "geo", listFile(t, friend4, "<html>"))

	open, replaced := r.from(stranger4).stream(t, r.addr("n2", allowPort)), listFile(t, friend4)
	r.setList(t, "geo", replaced)
	r.from(friend4).awaitAnswers(t, true, r.entries(friend4, allowPort)...)
	r.from(stranger4).isDropped(t, r.entries(stranger4, allowPort)...)
	awaitBroken(t, open)
	r.do(t, []string{"Nothing has changed: list geo has 50001 ranges"}, "net", "list", "set", "geo", replaced)
	r.change(t, "ALLOW="+friend4)

	r.setList(t, "geo", listFile(t, "198.51.100.0/24", "10.201.0.0/24", api.DefaultPool), "--block")
	r.from(stranger4).awaitAnswers(t, false, r.entries(stranger4, openPort, 80)...)
	origin{vantage: r.on("n1")}.reaches(t, r.addr("n2", openPort))
	origin{vantage: r.inside(t, r.mustServe(t, "rules_slow")[0])}.reaches(t, r.addr("n2", openPort))
	r.hasStatus(t, trustedProxy, "n1", "web.test", "203.0.113.10", http.StatusOK)
	await(t, patience, "the front door refuses a listed client of a proxy", func() error {
		return differs(http.StatusForbidden, r.status(t, trustedProxy, "n1", "web.test", behindProxy))
	})
	r.do(t, []string{"it leaves the list geo"}, "net", "blocks", "--filter", "address=198.51.100.128")
	r.fail(t, []string{"stays blocked by the list geo"}, "net", "unblock", stranger4)

	r.setList(t, "geo", "--block=false")
	r.from(stranger4).awaitAnswers(t, true, r.entries(stranger4, openPort, 80)...)
	r.do(t, nil, "net", "list", "rm", "geo")
	r.fail(t, []string{"needs the list geo"}, "cluster", "update", "--trusted-proxies", "list:geo")
}
