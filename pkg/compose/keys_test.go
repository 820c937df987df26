package compose

import (
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
)

// TestEveryKeyHasARule fails if compose-go's specification has a key that the table lacks,
// for example after an upgrade of compose-go.
func TestEveryKeyHasARule(t *testing.T) {
	for _, path := range schema.AttributePaths() {
		if !hasRule(string(path)) {
			t.Errorf("%s: no rule says what becomes of it", path)
		}
	}
}

// hasRule reports whether path, or a parent that is not honoured, is in the table.
func hasRule(path string) bool {
	if rest, ok := strings.CutPrefix(path, preStartItem+"."); ok {
		key, _, _ := strings.Cut(rest, ".")
		path = parentPattern(preStartItem, key) + "." + rest
	}
	if _, ok := rules[path]; ok {
		return true
	}
	if key, ok := strings.CutPrefix(path, "jobs.*."); ok && !strings.HasPrefix(key, "triggers") {
		return hasRule("services.*." + key)
	}
	for i := strings.LastIndexByte(path, '.'); i > 0; i = strings.LastIndexByte(path[:i], '.') {
		if r, ok := rules[path[:i]]; ok && r.verdict > differs {
			return true
		}
	}
	return false
}

// TestEveryRuleHasAKey fails if the table has a key that the specification lacks: a typing
// error or a removed key.
func TestEveryRuleHasAKey(t *testing.T) {
	ours := []string{"services.*.x-orch", "services.*.x-orch.progress_deadline", "services.*.x-orch.fail_on_errors", "services.*.x-orch.max_concurrent", "services.*.x-orch.singleton", "services.*.x-orch.on_address_change", "services.*.x-orch.on_address_change.timeout", "services.*.x-orch.affinity", "services.*.x-orch.prefer", "services.*.x-orch.eject", "services.*.x-orch.slow_start", "services.*.x-orch.client_wait", "services.*.x-orch.return", "networks.*.driver_opts.encrypted", "volumes.*.x-orch", "volumes.*.x-orch.writers", "volumes.*.x-orch.cache", "x-orch", "x-orch.*", "x-orch.http", "x-orch.docker_socket", "services.*.x-orch.docker_socket", "x-orch.entrypoints", "services.*.x-orch.entrypoints"}
	ours = append(ours, "services.*.secrets.[].x-orch", "services.*.secrets.[].x-orch.env")
	ours = append(ours, clusterKey)
	known := schema.AttributePaths()
	for path, r := range rules {
		found := strings.HasPrefix(path, "jobs.*.x-orch")
		for _, k := range known {
			found = found || string(k) == path
		}
		if !found && !slices.Contains(ours, path) && !strings.HasPrefix(path, routesKey) && !strings.Contains(path, "x-orch.backup") && !strings.Contains(path, "x-orch.canary") &&
			!slices.ContainsFunc(slices.Concat(netRules, mirrorRules, riskRules), func(r rule) bool { return strings.HasPrefix(r.path, path) }) {
			t.Errorf("%s: not in the compose specification", path)
		}
		if (r.verdict == honoured) != (r.say == "") {
			t.Errorf("%s: what is said does not fit the verdict", path)
		}
		if r.verdict > differs && strings.Contains(r.say, ".md") {
			t.Errorf("%s: a message has a link that works only inside the manual", path)
		}
	}
	for path := range checks {
		if r, ok := rules[strings.TrimSuffix(path, ".[]")]; !ok || r.verdict > differs {
			t.Errorf("%s: its check is never reached", path)
		}
	}
}

func TestDidYouMean(t *testing.T) {
	tests := []struct{ key, pattern, want string }{
		{"enviroment", "services.*", `did you mean "environment"?`},
		{"Image", "services.*", `did you mean "image"?`},
		{"iamge", "services.*", `did you mean "image"?`},
		{"replicas", "services.*", `did you mean "deploy.replicas"?`},
		{"parallelism", "services.*.deploy", `did you mean "update_config.parallelism"?`},
		{"sevrices", "", `did you mean "services"?`},
		{"allow", "services.*.x-orch", "write it in a port of the long form, as x-orch: {allow: [...]}, or in a route of http"},
		{"rate", "services.*.x-orch", "write it in a route, as http: {host: ..., rate: 50/s}"},
		{"banana", "services.*", ""},
		{"", "services.*", ""},
	}
	for _, test := range tests {
		if got := didYouMean(test.key, test.pattern); got != test.want {
			t.Errorf("didYouMean(%q, %q) = %q, want %q", test.key, test.pattern, got, test.want)
		}
	}
}
