package shell_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

var awkward = []string{
	"web", "my data", "it's", `say "hi"`, "$HOME", "$(echo x)", "a`echo x`b", "a;echo x", "a&&b", "a|b", "*", "?", "[a]", "{a,b}", "~", "#a", "!!",
	"=sh", `a\b`, `\`, "%s", "-f", "--force now", "-\x1b", "a\nb", "a\n", "a\tb\n\n", "\x1b[2J", "a\rb", "größe", "\u202egpj", "\xff", "data-{{.Task.Slot}}",
}

// arguments pastes a command into sh, as a terminal shows it. It returns the words that the program gets.
func arguments(t *testing.T, command string) []string {
	t.Helper()
	sh := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0' `+plain.Visible(command))
	out, err := sh.Output()
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestWordsPassAShell(t *testing.T) {
	want := append([]string{""}, awkward...)
	if diff := cmp.Diff(want, arguments(t, shell.Words(want))); diff != "" {
		t.Error(diff)
	}
}

func TestUsualWordsStayAsTheyAre(t *testing.T) {
	usual := []string{"shop_web.1", "node.role==worker", "root@host:/srv/x", "192.0.2.0/24,::1", "--force", "guard:web"}
	if got := shell.Words(usual); got != strings.Join(usual, " ") {
		t.Error(got)
	}
}

var inBackquotes = regexp.MustCompile("`([^`]+)`")

// Real messages, from the planner of a deploy and from doctor.
func TestPrintedCommandsPassAShell(t *testing.T) {
	for _, name := range awkward {
		request := &api.DeployRequest{Stack: "shop", Networks: []api.NetworkSpec{{Name: name, External: true}}}
		_, err := change.Make(change.Input{Snapshot: &api.Snapshot{}}, change.Deploy{DeployRequest: request})
		if err == nil {
			t.Fatalf("the network %q exists", name)
		}
		_, advice, _ := strings.Cut(err.Error(), "create it with")
		want := []string{"orch", "network", "create", name}
		if name[0] == '-' {
			want = slices.Insert(want, 3, "--")
		}
		if diff := cmp.Diff(want, arguments(t, inBackquotes.FindStringSubmatch(advice)[1])); diff != "" {
			t.Errorf("%v\n%s", err, diff)
		}

		rule := api.FirewallRule{Firewall: api.NFTables, Family: "inet", Table: name, Chain: name}
		do := doctor.Firewall([]api.Blocked{{FirewallRule: rule, Port: 2377, Protocol: "tcp"}})[0].Do
		want = []string{"nft", "insert", "rule", "inet", name, name, "tcp", "dport", "{ 2377 }", "accept"}
		if diff := cmp.Diff(want, arguments(t, do)); diff != "" {
			t.Errorf("%s\n%s", do, diff)
		}
	}
}

// Messages print these names without quotes: see confined in tests/deps.
func TestValidNamesNeedNoQuotes(t *testing.T) {
	names := slices.Clone(awkward)
	for b := range 256 {
		odd := string([]byte{byte(b)})
		names = append(names, odd+"a", "a"+odd+"a", "a"+odd, odd+strings.Repeat("a", api.IDLength-1))
	}
	for kind, isValid := range map[string]func(string) bool{
		"stack or user":                   func(name string) bool { return api.ValidateName("stack", name) == nil },
		"service, or a stack of Docker's": func(name string) bool { return api.ValidateServiceName(name) == nil },
		"node":                            func(name string) bool { return api.ValidateHostname(name) == nil },
		"ID":                              api.IsID,
		"class":                           func(name string) bool { return api.FileClass(name).Validate() == nil },
	} {
		for _, name := range names {
			if isValid(name) && shell.Operand(name) != name {
				t.Errorf("%s: %q is valid", kind, name)
			}
		}
	}
}

// Flags follow a volume's name in commands, so -- cannot precede it.
func TestNoVolumeBeginsWithADash(t *testing.T) {
	task := api.TaskSpec{Image: "i", Mounts: []api.Mount{{Type: api.MountVolume, Source: "--force", Target: "/data"}}}
	request := api.SetServiceRequest{Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Task: task}}
	if err := request.Validate(); err == nil || !strings.Contains(err.Error(), "begins with a dash") {
		t.Error(err)
	}
}
