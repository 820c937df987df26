package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/rpc"
)

// No name, label, message or file content reaches the terminal as a control character.
func TestNothingSteersTheTerminal(t *testing.T) {
	task := api.TaskEntry{NodeName: clitest.Hostile, Task: api.Task{ID: clitest.Hostile, ServiceName: clitest.Hostile, Reason: clitest.Said, Spec: api.TaskSpec{Image: clitest.Hostile, Labels: map[string]string{clitest.Hostile: clitest.Hostile}},
		Status: api.TaskStatus{State: api.TaskFailed, Message: clitest.Said}}}
	service := api.ServiceStatus{Name: clitest.Hostile, Desired: 1, GaveUp: true, Failures: 9, Reason: clitest.Said}
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallTasks, func(context.Context, *api.TasksRequest) (*api.TaskList, error) {
		return &api.TaskList{Tasks: []api.TaskEntry{task}}, nil
	})
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		return &api.ServiceList{Services: []api.ServiceEntry{{Service: api.Service{Spec: api.ServiceSpec{Name: clitest.Hostile}}, Status: service}}}, nil
	})
	rpc.Serve(mux, api.CallWhy, func(context.Context, *api.WhyRequest) (*api.Why, error) {
		why := api.Why{Name: clitest.Hostile, Reasons: []string{clitest.Said}, History: []api.Event{{What: clitest.Said}}}
		why.Tasks = []api.Why{why}
		return &why, nil
	})
	clitest.ServeCluster(mux, clitest.Hostile)
	rpc.Serve(mux, api.CallDeploy, func(context.Context, *api.DeployRequest) (*api.DeployResponse, error) {
		return &api.DeployResponse{Warnings: []string{clitest.Hostile}, Services: []api.ServiceChange{{Name: clitest.Hostile, Action: "created"}}}, nil
	})
	rpc.ServeStream(mux, api.CallWatchStack, func(_ context.Context, _ *api.StackRequest, send func(*api.StackStatus) error) error {
		return send(&api.StackStatus{Services: []api.ServiceStatus{service}})
	})
	rpc.Serve(mux, api.CallStacks, func(context.Context, *api.Empty) (*api.StackList, error) {
		return nil, api.Errorf(api.CodeInvalid, "%s", clitest.Hostile)
	})
	ctx, interrupt := context.WithCancel(t.Context())
	rpc.ServeStream(mux, api.CallEvents, func(_ context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
		if req.After > 0 {
			interrupt()
			return nil
		}
		return send(&api.Events{Index: 1, Events: []api.ClusterEvent{{Name: clitest.Hostile, Node: clitest.Hostile, What: clitest.Hostile, Why: clitest.Said}}})
	})
	host := "unix://" + clitest.ServeLocal(t, mux)

	t.Chdir(t.TempDir())
	quoted := strconv.QuoteToASCII(clitest.Said) // also valid YAML
	for name, text := range map[string]string{
		"key.yaml":        "services: {web: {image: i, " + quoted + ": 1}}",
		"constraint.yaml": "services: {web: {image: i, deploy: {placement: {constraints: [" + quoted + "]}}}}",
		"label.yaml":      "services: {web: {image: i, labels: {" + quoted + ": " + quoted + "}}}",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args   string
		status int
		want   string
	}{
		{"stack ps blog", 0, "title"},
		{"service ps blog_web --format {{.nodeName}}", 0, "title"},
		{"service ls", 0, "title"},
		{"why blog_web", 0, "title"},
		{"events", 0, "title"},
		{"stack ls", 1, "title"}, // an error from the manager
		{"deploy -c key.yaml blog", 1, "unknown key"},
		{"deploy -c constraint.yaml blog", 1, "is not a constraint"},
		{"deploy -c label.yaml blog", 1, "does not run"},
		{"stack config -c label.yaml blog", 0, "title"},
		{"service \x9b31m\x80" + clitest.Hostile, 1, "unknown command"},
	} {
		t.Run(strings.ToValidUTF8(plain.Visible(c.args), ""), func(t *testing.T) {
			use := t.Context()
			if c.args == "events" { // runs until it is interrupted
				use = ctx
			}
			stdout, stderr, status := orch.Run(t, use, append([]string{"--host", host}, strings.SplitN(c.args, " ", 5)...)...)
			if status != c.status || !strings.Contains(stdout+stderr, c.want) {
				t.Errorf("status %d, want %d and %q: %s%s", status, c.status, c.want, stdout, stderr)
			}
			if all := stdout + stderr; !utf8.ValidString(all) || strings.ContainsFunc(all, plain.Steers) {
				t.Errorf("control characters in the output: %q", all)
			}
			if strings.Contains("\n"+stdout+"\n"+stderr, "\nforged") {
				t.Errorf("a container's text starts a line: %s%s", stdout, stderr)
			}
		})
	}

	// JSON output decodes to the same values.
	stdout, stderr, _ := orch.Run(t, t.Context(), "--host", host, "stack", "ps", "blog", "--format", "json")
	var got []api.TaskEntry
	if err := json.Unmarshal([]byte(stdout), &got); err != nil {
		t.Fatalf("%v: %s%s", err, stdout, stderr)
	}
	if diff := cmp.Diff([]api.TaskEntry{task}, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if strings.ContainsFunc(stdout, plain.Steers) {
		t.Errorf("control characters in JSON: %q", stdout)
	}
}

// Logs keep colours, reset at the end of each line. Other control characters need --raw, which prints
// exactly what the task wrote.
func TestLogsSteerOnlyIfAsked(t *testing.T) {
	const output = "\x1b[1;31mred\x1b[0m plain\x1b[2J\r\n\x1b[38;2;1;2;3mopen\n\x1b]0;title\x07\xff\n\x1b[m\tlast"
	mux := rpc.NewMux()
	rpc.ServeStream(mux, api.CallServiceLogs, func(_ context.Context, _ *api.ServiceLogsRequest, send func(*api.LogChunk) error) error {
		return send(&api.LogChunk{Task: "web.1", Node: "n1", Data: []byte(output)})
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	const prefix = "web.1@n1 | "
	for flag, want := range map[string]string{
		"--raw=false": prefix + "\x1b[1;31mred\x1b[0m plain\\u001b[2J\n" + prefix + "\x1b[38;2;1;2;3mopen\x1b[0m\n" + prefix + `\u001b]0;title\u0007\xff` + "\n" + prefix + "\x1b[m\tlast\n",
		"--raw":       output,
	} {
		stdout, stderr, status := orch.Run(t, t.Context(), "--host", host, "service", "logs", flag, "web")
		if diff := cmp.Diff(want, stdout); diff != "" || status != 0 {
			t.Errorf("%s: status %d, %s (-want +got):\n%s", flag, status, stderr, diff)
		}
	}
}

// A config's content is unchanged in a file, and escaped on a terminal.
func TestContentIsExact(t *testing.T) {
	const content = "\x00\x1b[2J\xff\r"
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallFile, func(context.Context, *api.FileRequest) (*api.FileEntry, error) {
		return &api.FileEntry{Data: []byte(content)}, nil
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	args := []string{"--host", host, "config", "inspect", "--content", "site"}
	if stdout, stderr, _ := orch.Run(t, t.Context(), args...); stdout != content {
		t.Errorf("%q %s", stdout, stderr)
	}
	shown, tty := clitest.OpenTerminal(t)
	if status := orch.RunOn(t.Context(), args, tty, tty); status != 0 {
		t.Errorf("status %d", status)
	}
	got := make([]byte, len(plain.Visible(content)))
	if _, err := io.ReadFull(shown, got); err != nil || string(got) != plain.Visible(content) {
		t.Errorf("on a terminal: %q, %v", got, err)
	}
}

// On a terminal, only orch itself moves the cursor during a deploy.
func TestProgressSteersAlone(t *testing.T) {
	mux := rpc.NewMux()
	clitest.ServeCluster(mux, clitest.Hostile)
	rpc.Serve(mux, api.CallDeploy, func(context.Context, *api.DeployRequest) (*api.DeployResponse, error) {
		return &api.DeployResponse{Services: []api.ServiceChange{{Name: "blog_web", Action: "created"}}}, nil
	})
	rpc.ServeStream(mux, api.CallWatchStack, func(_ context.Context, _ *api.StackRequest, send func(*api.StackStatus) error) error {
		status := api.ServiceStatus{Name: "blog_web", Desired: 1, Reason: clitest.Said}
		if err := send(&api.StackStatus{Services: []api.ServiceStatus{status}}); err != nil {
			return err
		}
		status.GaveUp, status.Desired = true, 2
		return send(&api.StackStatus{Services: []api.ServiceStatus{status}})
	})
	host := "unix://" + clitest.ServeLocal(t, mux)
	t.Chdir(t.TempDir())
	if err := os.WriteFile("compose.yaml", []byte("services: {web: {image: i, restart: always}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	shown, tty := clitest.OpenTerminal(t)
	if status := orch.RunOn(t.Context(), []string{"--host", host, "deploy", "blog"}, tty, tty); status != 1 {
		t.Errorf("status %d", status)
	}
	tty.Close()
	text, _ := io.ReadAll(shown) // fails at the end, because the terminal is closed
	const lineBefore = "\x1b[1A\x1b[J"
	got := strings.ReplaceAll(string(text), "\r\n", "\n")
	if rest := strings.Replace(got, lineBefore, "", 1); rest == got || strings.ContainsFunc(rest, plain.Steers) {
		t.Errorf("%q", got)
	}
}

func TestDumbTerminalGetsPlainLines(t *testing.T) {
	for name, steered := range map[string]bool{"xterm": true, "dumb": false} {
		shown, tty := clitest.OpenTerminal(t)
		t.Setenv("TERM", name)
		terminal.ShowLine(tty, "done", true)
		line, err := bufio.NewReader(shown).ReadString('\n')
		if err != nil || strings.Contains(line, "\x1b") != steered {
			t.Errorf("%s shows %q: %v", name, line, err)
		}
	}
}

func TestUnansweredQuestionEndsItsLine(t *testing.T) {
	keyboard, tty := clitest.OpenTerminal(t)
	keyboard.WriteString("\x04")
	var out strings.Builder
	if err := terminal.Confirm(t.Context(), tty, &out, "Go on?"); err == nil || out.String() != "Go on? [y/N] \n" {
		t.Errorf("%q: %v", out.String(), err)
	}
}
