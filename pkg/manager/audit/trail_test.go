package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// manager is an open trail with its log.
type manager struct {
	*Trail
	log *bytes.Buffer
}

func newManager(dir string) manager {
	log := new(bytes.Buffer)
	t := New(Config{Hostname: "n1", State: func() *api.Snapshot { return nil }, Now: time.Now, Log: slog.New(slog.NewTextHandler(log, nil))})
	t.Open(dir)
	return manager{t, log}
}

func user(id string) rpc.Caller {
	return rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleUser, Node: api.NodeID(id)}}
}

// answer shows the trail a unary call.
func (m manager) answer(in rpc.Incoming, req any, err error) {
	w := m.Witness(in)
	w.Received(req)
	w.Ended(err)
}

func (m manager) lines() (lines []string) {
	for _, r := range m.Read(new(Cursor)) {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(r.By, " ", r.Procedure, " ", r.Result, " ", r.Detail)))
	}
	return lines
}

// Floods that last for hours displace no other record, neither in memory nor in the files, and the log stays short.
func TestFloods(t *testing.T) {
	denied := api.Errorf(api.CodeDenied, "no")
	ban := &api.BlockRequest{Clients: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}}
	for name, flood := range map[string]func(m manager, i int){
		"strangers at many addresses": func(m manager, i int) {
			m.Witness(rpc.Incoming{Procedure: fmt.Sprint("/", i, strings.Repeat("x", 5000)), Host: fmt.Sprint("2001:db8::", i)}).Refused(denied)
		},
		"invalid joins": func(m manager, _ int) {
			m.answer(rpc.Incoming{Procedure: api.CallAdmit.Path}, &api.AdmitRequest{}, api.Errorf(api.CodeInvalid, "no"))
		},
		"a viewer's refusals": func(m manager, _ int) {
			m.Witness(rpc.Incoming{Procedure: api.CallDeploy.Path, Caller: user("vera")}).Ended(denied)
		},
		"a viewer's renewals": func(m manager, _ int) {
			m.answer(rpc.Incoming{Procedure: api.CallRenew.Path, Caller: user("vera")}, &api.RenewRequest{}, nil)
		},
		"a viewer's links": func(m manager, _ int) {
			m.answer(rpc.Incoming{Procedure: api.CallUILink.Path, Caller: user("vera")}, &api.UILinkRequest{}, nil)
		},
		"bans": func(m manager, _ int) {
			m.answer(rpc.Incoming{Procedure: api.CallBlock.Path, Caller: user("cron")}, ban, nil)
		},
		"a panel that polls the tokens": func(m manager, _ int) {
			m.answer(rpc.Incoming{Procedure: api.CallJoinTokens.Path, Caller: user("panel")}, &api.Empty{}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				m := newManager(dir)
				m.answer(rpc.Incoming{Procedure: api.CallAddUser.Path, Caller: user("ada")}, &api.AddUserRequest{Name: "bob"}, nil)
				m.answer(rpc.Incoming{Procedure: api.CallJoinTokens.Path, Caller: user("ada")}, &api.Empty{}, nil)
				m.answer(rpc.Incoming{Procedure: api.CallBlock.Path, Caller: user("ada")}, ban, nil)
				m.answer(rpc.Incoming{Procedure: api.CallDeploy.Path, Caller: user("ci")}, &api.DeployRequest{Stack: "shop"}, denied)
				want := slices.Sorted(slices.Values(m.lines()))
				time.Sleep(time.Second)
				for i := range 5000 {
					flood(m, i)
				}
				time.Sleep(sumEvery)
				synctest.Wait()
				logged := strings.Count(m.log.String(), "\n") - len(want)
				if sum := fmt.Sprintf("the last of %d calls", 5000-logged+1); logged > routineBurst+1 || !strings.Contains(m.log.String(), sum) {
					t.Errorf("the flood has %d lines in the log, which should end with %q", logged, sum)
				}
				for i := range 4000 {
					time.Sleep(refusalEvery)
					flood(m, i)
				}
				for when, m := range map[string]manager{"before": m, "after": newManager(dir)} {
					got := m.lines()
					slices.Sort(got[:len(want)]) // these have the same time
					if len(got) > 1000+len(want) || !slices.Equal(got[:len(want)], want) {
						t.Errorf("%s a restart, the trail has %d records, and begins with %q", when, len(got), got[:len(want)])
					}
				}
			})
			files, _ := filepath.Glob(dir + "/*")
			for _, name := range files {
				if info, err := os.Stat(name); err != nil || info.Size() > 1<<20 {
					t.Errorf("%s is too large: %v", name, err)
				}
			}
		})
	}
}

// Each other write has a record, however many there are. A user who writes all day displaces only its own records.
func TestManyWrites(t *testing.T) {
	m := newManager("")
	m.answer(rpc.Incoming{Procedure: api.CallDeploy.Path, Caller: user("ada")}, &api.DeployRequest{Stack: "shop"}, nil)
	for range room[Changes] {
		m.answer(rpc.Incoming{Procedure: api.CallDeploy.Path, Caller: user("ci")}, &api.DeployRequest{Stack: "blog"}, nil)
	}
	got, logged := m.lines(), strings.Count(m.log.String(), "\n")
	if len(got) != room[Changes] || got[0] != "ada Deploy done shop" || logged != room[Changes]+1 {
		t.Errorf("the trail has %d records from %q on, and the log has %d", len(got), got[0], logged)
	}
}

// The attempts of a call have one record with the best known result. A later call cannot hide behind the same ID.
func TestAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManager("")
		in := rpc.Incoming{Procedure: api.CallRemoveUser.Path, Caller: user("ada"), Attempt: rpc.Attempt{ID: "1"}}
		remove := func(name string, err error) { m.answer(in, &api.RemoveUserRequest{Name: name}, err) }
		remove("bob", api.NotDone("no leader"))
		remove("bob", api.Unsettled("the leader has changed"))
		remove("bob", nil)
		remove("bob", context.Canceled)
		remove("bob", nil)
		remove("cleo", context.Canceled)
		remove("dan", errors.New("the value hunter2 is wrong"))
		time.Sleep(repeatSpan + time.Second)
		remove("bob", nil)
		want := []string{"ada RemoveUser done bob", "ada RemoveUser unknown cleo", "ada RemoveUser failed dan, error: internal", "ada RemoveUser done bob"}
		if diff := cmp.Diff(want, m.lines()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// The nodes' own work has no record. The same procedures have one if somebody calls them on a socket.
func TestOwnWork(t *testing.T) {
	m, root := newManager(""), api.Author{User: "root"}
	node := rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleManager, Node: "n2"}}
	m.answer(rpc.Incoming{Procedure: api.CallReport.Path, Caller: node}, &api.Report{}, nil)
	m.answer(rpc.Incoming{Procedure: api.CallRenew.Path, Caller: node}, &api.RenewRequest{}, nil)
	m.answer(rpc.Incoming{Procedure: api.CallTaskFiles.Path, Caller: node}, &api.TaskFilesRequest{}, nil)
	m.answer(rpc.Incoming{Procedure: api.CallMissingPaths.Path, Caller: node, Author: root}, &api.Paths{}, nil)
	m.answer(rpc.Incoming{Procedure: api.CallTaskFiles.Path, Caller: rpc.Caller{Local: true}, Author: root}, &api.TaskFilesRequest{}, nil)
	m.answer(rpc.Incoming{Procedure: api.CallReport.Path, Caller: node, Author: root}, &api.Report{}, nil)
	m.answer(rpc.Incoming{Procedure: api.CallJoinTokens.Path, Caller: node, Host: "192.0.2.2"}, &api.Empty{}, nil)
	want := []string{"root@n1 TaskFiles done", "root@n2 Report done", "node n2@192.0.2.2 JoinTokens done"}
	if diff := cmp.Diff(want, m.lines()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A manager reads its records after a crash that has cut a line, and drops them after a week or with its role.
func TestFiles(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		deploy := func(m manager, stack string) {
			m.answer(rpc.Incoming{Procedure: api.CallDeploy.Path, Caller: user("ada")}, &api.DeployRequest{Stack: stack}, nil)
		}
		first := newManager(dir)
		deploy(first, "old")
		time.Sleep(api.MaxHistory)
		deploy(first, "kept")
		deploy(first, "cut")
		name := filepath.Join(dir, "audit-changes")
		data, err := os.ReadFile(name)
		if err == nil {
			err = os.WriteFile(name, data[:len(data)-5], 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		deploy(newManager(dir), "new")
		last := newManager(dir)
		if diff := cmp.Diff([]string{"ada Deploy done kept", "ada Deploy done new"}, last.lines()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		last.Forget()
		deploy(last, "on a worker")
		if got := last.lines(); got != nil || !strings.Contains(last.log.String(), "on a worker") {
			t.Errorf("a worker keeps %q, and logs %s", got, last.log)
		}
	})
}
