package compose_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/compose"
)

// webWith returns a compose file with one service that has these keys.
func webWith(keys string) string { return "services: {web: {" + keys + "}}" }

// warnedAt returns the file and the path of each warning.
func warnedAt(project *compose.Project) string {
	var places []string
	for _, w := range project.Warnings {
		places = append(places, w.File+" "+w.Path)
	}
	return strings.Join(places, ", ")
}

// Warnings are about the merged file: a value that a later file replaces gets none.
func TestWarningsOfMergedFiles(t *testing.T) {
	const odd = "services: {web: {image: i, networks: [app], hostname: '{{.Odd}}'}}\nnetworks: {app: {enable_ipv4: false}}"
	for _, tt := range []struct{ first, second, want string }{
		{odd, webWith("hostname: web"), "compose.yaml networks.app.enable_ipv4"},
		{odd, webWith("hostname: !reset null"), "compose.yaml networks.app.enable_ipv4"},
		{odd, "networks: {app: !override {internal: true}}", "compose.yaml services.web.hostname"},
		{odd, "networks: {app: {internal: true}}", "compose.yaml services.web.hostname, compose.yaml networks.app.enable_ipv4"},
		{odd, "networks: {app: {enable_ipv4: false}}", "compose.yaml services.web.hostname, override.yaml networks.app.enable_ipv4"},
		{webWith("image: i, environment: {V: 1.10}"), webWith("environment: [V=2]"), ""},
		{webWith("image: i, environment: [A=$UNSET]"), webWith("environment: {A: b}"), ""},
		{webWith("image: i, environment: [A=$UNSET, B=$UNSET]"), webWith("environment: {A: b}"), "compose.yaml services.web.environment[1]"},
		{webWith("image: i, environment: [A=$UNSET]"), webWith("environment: [B=b]"), "compose.yaml services.web.environment[0]"},
		{webWith(`image: i, volumes: ["/a:/a:r0"]`), webWith(`volumes: ["/a:/a:ro"]`), ""},
		{webWith(`image: i, volumes: ["/a:/a:r0"]`), webWith("volumes: !reset []"), ""},
		{webWith("image: i, environment: [A=$UNSET]"), webWith("environment: {A: !reset null}"), "compose.yaml services.web.environment[0], override.yaml services.web.environment.A"},
		{webWith("image: i, command: [a, $UNSET]"), webWith("command: [b]"), ""},
		{webWith(`image: i, dns_search: "a${UNSET}"`), webWith("dns_search: b"), "compose.yaml services.web.dns_search"}, // both count
	} {
		project, err := load(t, nil, tt.first, tt.second)
		if err != nil {
			t.Errorf("%+v: %v", tt, err)
		} else if got := warnedAt(project); got != tt.want {
			t.Errorf("%+v: warnings:\n%s", tt, messages(project.Warnings))
		}
	}
}

// As in docker compose, !reset removes no item of a list. orch warns of that.
func TestResetWithoutEffect(t *testing.T) {
	const stays = ": !reset has no effect on a value from a list or from <<; remove the value there, or replace all values with !override"
	list, mapping := webWith("image: i, environment: [DEBUG=1]"), webWith("image: i, environment: {DEBUG: 1}")
	reset := webWith("environment: {DEBUG: !reset null}")
	for _, tt := range []struct {
		files        []string
		env, warning string
	}{
		{[]string{list, reset}, "DEBUG=1", "override.yaml:1:39: services.web.environment.DEBUG" + stays},
		{[]string{mapping, reset}, "", ""},
		{[]string{webWith("image: i, environment: [A=1]"), reset}, "A=1", ""},
		{[]string{list, reset, webWith("environment: [DEBUG=2]")}, "DEBUG=2", ""},
		{[]string{list, reset, webWith("environment: !override {DEBUG: 2}")}, "DEBUG=2", ""},
		{[]string{mapping, webWith("environment: {A: 1}"), reset}, "A=1 DEBUG=1", "override.yaml:1:39: services.web.environment.DEBUG" + stays}, // a merge makes a list
		{[]string{list, webWith("environment: [!reset DEBUG]")}, "DEBUG=1", "override.yaml:1:32: services.web.environment[0]: !reset removes no item of an earlier list; replace the whole list with !override"},
		{[]string{webWith("image: i, labels: [a.b=1]"), webWith("labels: {a.b: !reset null}")}, "", "override.yaml:1:32: services.web.labels.a.b" + stays},
	} {
		project, err := load(t, nil, tt.files...)
		if err != nil {
			t.Errorf("%q: %v", tt.files, err)
			continue
		}
		got := []string{strings.Join(project.Services[0].Task.Env, " "), messages(project.Warnings)}
		if diff := cmp.Diff([]string{tt.env, tt.warning}, got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", tt.files, diff)
		}
	}
}
