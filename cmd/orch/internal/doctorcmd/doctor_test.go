package doctorcmd_test

import (
	"context"
	"io"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A manager whose certificate has expired reaches no node, not even itself. It checks itself through
// the local socket.
func TestDoctorOnARefusedManager(t *testing.T) {
	const refused = "this node's certificate expired: run `orch leave --force`"
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: api.Node{Hostname: "n1", Role: api.RoleManager}, Refused: refused}, nil
	})
	rpc.Serve(mux, api.CallDiagnose, func(context.Context, *api.Empty) (*api.NodeFacts, error) {
		return &api.NodeFacts{Refused: refused}, nil
	})
	stdout, stderr, status := orch.Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "doctor")
	if status != 1 || !strings.Contains(stderr, "checks only itself") ||
		!strings.Contains(stdout, "this node's certificate expired\n") || !strings.Contains(stdout, "-> run `orch leave --force`") {
		t.Errorf("status %d:\n%s%s", status, stderr, stdout)
	}
}

// An inactive machine says why, and reports nothing about parts that it has not started.
func TestInactiveMachine(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{ClusterID: "c", Node: api.Node{Hostname: "n1", Role: api.RoleManager}, Inactive: "the reason: the advice"}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	for command, want := range map[string]int{"info": 0, "doctor": 1, "doctor --all=false": 1} {
		stdout, stderr, status := orch.Run(t, t.Context(), append([]string{"--host", host}, strings.Fields(command)...)...)
		explains := strings.Contains(stdout, "the reason\n") && strings.Contains(stdout, "the advice\n")
		if status != want || !explains || strings.Contains(stdout, "Docker Engine") || strings.Contains(stdout, "Certificate") {
			t.Errorf("%s: status %d:\n%s%s", command, status, stdout, stderr)
		}
	}
}

// Each line that top lists as broken is a finding of doctor.
func TestDoctorReportsWhatTopCallsBroken(t *testing.T) {
	c := clitest.Cluster()
	c.Usage.Nodes[0].Disks = []api.DiskUsage{{Path: "/var/lib/orch", Size: 100 << 20, Free: 3 << 20}}
	c.Services[0].Status = api.ServiceStatus{Desired: 1, Reason: "waits for shop_migrate, which has failed"}
	host := cmdtest.ServeTop(t, c, new(atomic.Bool))
	stdout, stderr, status := orch.Run(t, t.Context(), "--host", host, "doctor", "--format", "{{.node}} {{.level}} {{.check}} {{.found}}")
	want := `n1 warn disk disk 97%: /var/lib/orch has 3.0 MiB free
n2 fail node down 4m: it does not respond
(cluster) fail service shop_db 0/1: waits for shop_migrate, which has failed
(cluster) warn service shop_web 1/2: no node has memory
`
	if diff := cmp.Diff(want, stdout); diff != "" || status != 1 {
		t.Errorf("status %d, %s (-want +got):\n%s", status, stderr, diff)
	}
	top, err := orch.Output("top", "--host", host)
	broken, _, _ := strings.Cut(top[strings.Index(top, "BROKEN"):], "CHANGED")
	if err != nil || strings.Count(broken, "\n") != strings.Count(want, "\n") {
		t.Errorf("%v\n%s", err, top)
	}
}

// A worker can ask no manager. It still reports its full disk and the lost quorum.
func TestDoctorOnAWorkerWithoutQuorum(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: api.Node{Hostname: "n4", Role: api.RoleWorker}, NoLeader: true, Managers: 3, ManagersDown: []string{"n2", "n3"}}, nil
	})
	rpc.Serve(mux, api.CallDiagnose, func(context.Context, *api.Empty) (*api.NodeFacts, error) {
		return &api.NodeFacts{Disks: []api.DiskUsage{{Path: "/a", Size: 100, Free: 3}}}, nil
	})
	stdout, _, _ := orch.Run(t, t.Context(), "--host", "unix://"+clitest.ServeLocal(t, mux), "doctor")
	for _, want := range []string{"disk 97%: /a has 3 B free", "2 of 3 managers needed, 1 up; missing: n2, n3", "-> start n2 or n3"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q:\n%s", want, stdout)
		}
	}
}

// On a terminal, doctor only counts the findings that are ok. A pipe, --verbose and --format get them all.
func TestDoctorFoldsOKOnATerminal(t *testing.T) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) {
		return &api.Info{Node: api.Node{Hostname: "n1", Role: api.RoleWorker}}, nil
	})
	rpc.Serve(mux, api.CallDiagnose, func(context.Context, *api.Empty) (*api.NodeFacts, error) {
		return &api.NodeFacts{Disks: []api.DiskUsage{{Path: "/a", Size: 100, Free: 3}}}, nil
	})
	doctor := []string{"--host", "unix://" + clitest.ServeLocal(t, mux), "doctor", "--all=false"}
	onTerminal := func(flags ...string) string {
		shown, tty := clitest.OpenTerminal(t)
		read := make(chan []byte)
		go func() {
			text, _ := io.ReadAll(shown) // fails at the end, because the terminal is closed
			read <- text
		}()
		orch.RunOn(t.Context(), append(doctor, flags...), tty, tty)
		tty.Close()
		return strings.ReplaceAll(string(<-read), "\r\n", "\n")
	}
	okLine := regexp.MustCompile(`(?m)^n1 +ok `)
	piped, _, _ := orch.Run(t, t.Context(), doctor...)
	if !okLine.MatchString(piped) || strings.Contains(piped, "--verbose") {
		t.Errorf("in a pipe:\n%s", piped)
	}
	folded := onTerminal()
	counts := regexp.MustCompile(`\d+ ok, \d+ warn, \d+ fail`).FindString(piped)
	if okLine.MatchString(folded) || !strings.Contains(folded, "disk 97%") || !strings.Contains(folded, counts+"; add --verbose to list what is ok\n") {
		t.Errorf("on a terminal:\n%s", folded)
	}
	if diff := cmp.Diff(piped, onTerminal("--verbose")); diff != "" {
		t.Errorf("with --verbose (-pipe +terminal):\n%s", diff)
	}
	piped, _, _ = orch.Run(t, t.Context(), append(doctor, "--format", "json")...)
	if diff := cmp.Diff(piped, onTerminal("--format", "json")); diff != "" {
		t.Errorf("as JSON (-pipe +terminal):\n%s", diff)
	}
}
