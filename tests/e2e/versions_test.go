package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/rpc"
)

// newerKeys are compose files with a key that the first release lacks, and the version that has brought the key.
var newerKeys = []struct{ key, since, service, rest string }{
	{key: "host name", since: "0.2", service: "x-orch: {http: {host: a.test, port: 80}}"},
	{key: "network_mode", since: "0.2", service: "network_mode: none"},
	{key: "pull_policy", since: "0.2", service: "pull_policy: never"},
	{key: "allow", since: "0.3", service: "x-orch: {http: {host: a.test, port: 80, allow: [192.0.2.0/24]}}"},
	{key: "expose", since: "0.3", service: "expose: [80]"},
	{key: "post_start", since: "0.3", service: "post_start: [{command: x}]"},
	{key: "x-orch.canary", since: "0.3", service: "x-orch: {canary: 10%}"},
	{key: "x-orch.fail_on_errors", since: "0.3", service: "x-orch: {fail_on_errors: true}"},
	{key: "x-orch.on_address_change", since: "0.3", service: "x-orch: {on_address_change: true}"},
	{key: "x-orch.docker_socket", since: "0.3", service: "volumes: ['/var/run/docker.sock:/s'], x-orch: {docker_socket: cluster}"},
	{key: "x-orch.writers", since: "0.3", service: "volumes: ['data:/data']", rest: "volumes: {data: {x-orch: {writers: many}}}"},
	{key: "x-orch.backup", since: "0.3", service: "volumes: ['data:/data']", rest: "volumes: {data: {x-orch: {backup: {to: offsite}}}}"},
	{key: "x-orch.copies", since: "0.4", service: "volumes: ['data:/data']", rest: "volumes: {data: {x-orch: {copies: 2, size: 1g}}}"},
	{key: "reach", since: "0.4", service: "x-orch: {reach: []}"},
	{key: "limit", since: "0.4", service: "ports: ['81:80'], x-orch: {limit: {connections: 1/s}}"},
	{key: "rate", since: "0.4", service: "x-orch: {http: {host: a.test, port: 80, rate: 1/s}}"},
	{key: "port's `allow`", since: "0.4", service: "ports: [{target: 80, x-orch: {allow: [192.0.2.0/24]}}]"},
	{key: "x-orch.eject", since: "0.5", service: "x-orch: {eject: false}"},
	{key: "x-orch.slow_start", since: "0.5", service: "x-orch: {slow_start: 30s}"},
	{key: "x-orch.client_wait", since: "0.6", service: "x-orch: {client_wait: 0}"},
	{key: "`internet`", since: "0.5", service: "x-orch: {reach: [internet]}"},
	{key: "triggers", since: "0.3", service: "init: true", rest: "jobs: {nightly: {image: none, triggers: {schedule: ['0 3 * * *']}}}"},
}

// refusesNewerKeys deploys with today's command line to a cluster of a released version, which would drop newer keys.
func (c *cluster) refusesNewerKeys(t *testing.T, commit string) {
	t.Helper()
	version := releasedVersions[commit]
	file := filepath.Join(t.TempDir(), "compose.yaml")
	for _, k := range newerKeys {
		if err := os.WriteFile(file, []byte("services: {app: {image: none, "+k.service+"}}\n"+k.rest), 0o600); err != nil {
			t.Fatal(err)
		}
		args := []string{"deploy", "--detach", "-c", file, "newer"}
		if k.since <= version {
			args = append(args, "--plan")
		}
		out, err := c.given(t, "n1", "", args...)
		if strings.Contains(out, "nothing was deployed") {
			t.Fatalf("the file with %s is not valid:\n%s", k.key, out)
		}
		refusal := regexp.MustCompile(k.key + ".* needs orch " + k.since + ": upgrade n1, n2, n3")
		if refused := err != nil && refusal.MatchString(out); refused != (k.since > version) {
			t.Errorf("%s on version %s: %v\n%s", k.key, version, err, out)
		}
	}
	if stacks := c.run(t, "n1", "stack", "ls"); strings.Contains(stacks, "newer") {
		t.Errorf("a refused deploy has made a stack:\n%s", stacks)
	}
}

// triesAsDeployer plans a key of version 0.5 as a deployer, while the node old runs a release and leads. A deployer
// may not list the nodes, but the key must still be refused if that release would drop it.
func (c *cluster) triesAsDeployer(t *testing.T, old, commit string) {
	t.Helper()
	version := releasedVersions[commit]
	if version < "0.3" { // it has no deployers
		return
	}
	access, file := filepath.Join(t.TempDir(), "ci.orch"), filepath.Join(t.TempDir(), "compose.yaml")
	mustDo(t, os.WriteFile(file, []byte("services: {app: {image: none, x-orch: {eject: false}}}"), 0o600))
	c.run(t, old, "user", "add", "ci", "--role", "deployer", "--stack", "piped", "--grant", "image=none", "--output", access)
	defer c.run(t, old, "user", "rm", "ci")
	const deploy = `env -u ORCH_HOST ORCH_ACCESS="$1" HOME="$3" "$0" deploy --plan --resolve-image never -c "$2" piped 2>&1`
	out, err := c.Exec(t.Context(), lab.ClientName, "sh", "-c", deploy, c.orch, access, file, t.TempDir())
	refused := err != nil && regexp.MustCompile("x-orch.eject.* needs orch 0.5: upgrade ").Match(out)
	if known := version >= "0.5"; (known && err != nil) || (!known && !refused) {
		t.Errorf("a deployer's eject, while %s leads with version %s: %v\n%s", old, version, err, out)
	}
}

// triesRules gives each manager rules of the network while the node old runs a release. All must refuse the rules if
// that release would ignore them, and otherwise accept them.
func (c *cluster) triesRules(t *testing.T, old, commit string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "compose.yaml")
	mustDo(t, os.WriteFile(file, []byte("services: {app: {image: none, deploy: {replicas: 0}, x-orch: {reach: []}}}"), 0o600))
	known := releasedVersions[commit] >= "0.4"
	for _, node := range c.managers() {
		for _, args := range [][]string{{"deploy", "--detach", "--resolve-image", "never", "-c", file, "ruled"}, {"net", "block", "192.0.2.2"}} {
			out, err := c.given(t, node, "", args...)
			refused := err != nil && regexp.MustCompile("upgrade .*"+old+".* first|the leader runs an older version").MatchString(out)
			if known && err != nil || !known && !refused {
				t.Errorf("orch %s on %s, while %s is older: %v\n%s", strings.Join(args, " "), node, old, err, out)
			}
		}
	}
}

// takesOlderCommandLine deploys with the command line of a released version to a cluster of this version. Each key must
// be stored, or the command must refuse it or warn of it. Only 0.1 and 0.2 ignore x-orch of volumes and ports, as the
// manual says. Their requests do not show that, so no manager can warn.
func (c *cluster) takesOlderCommandLine(t *testing.T, commit string) {
	t.Helper()
	program, file := filepath.Join(t.TempDir(), "orch"), filepath.Join(t.TempDir(), "compose.yaml")
	buildReleased(t, commit, program)
	deploy := func(stack, service, rest string) (out []byte, err error) {
		const nowhere = "deploy: {placement: {constraints: [node.hostname == none]}}"
		mustDo(t, os.WriteFile(file, []byte("services: {app: {image: none, "+nowhere+", "+service+"}}\n"+rest), 0o600))
		return c.Exec(t.Context(), "n1", "sh", "-c", `"$0" deploy --detach --resolve-image never -c "$1" "$2" 2>&1`, program, file, stack)
	}
	plain, err := deploy("older", "init: true", "")
	mustDo(t, err)
	c.run(t, "n1", "stack", "rm", "--detach", "older")
	for i, k := range newerKeys {
		if k.key == "pull_policy" || k.key == "expose" { // one is not stored, and version 0.1 needs no list of ports
			continue
		}
		stack := "older" + strconv.Itoa(i)
		out, err := deploy(stack, k.service, k.rest)
		if err != nil {
			t.Logf("%s is refused: %s", k.key, out)
			continue
		}
		list, err := rpc.Do(t.Context(), rpc.NewLocalClient(c.find("n1").Socket), api.CallServices, &api.ServicesRequest{Stack: stack})
		mustDo(t, err)
		stored := slices.ContainsFunc(list.Services, func(s api.ServiceEntry) bool {
			tooOld := s.Spec.UsesSince(nil).Check([]*api.Node{{Role: api.RoleManager}}) // names what the spec uses
			return tooOld != nil && strings.Contains(tooOld.Error(), k.key)
		})
		if k.key == "x-orch.copies" { // a mirror is a record, and no part of a spec
			_, state := c.backUpState(t)
			stored = api.Mirrors.Encoded(state)[stack+"_data"] != nil
		}
		warned := bytes.Count(out, []byte("warning")) > bytes.Count(plain, []byte("warning"))
		ignored := releasedVersions[commit] < "0.3" && slices.Contains([]string{"x-orch.writers", "x-orch.backup", "x-orch.copies", "port's `allow`"}, k.key)
		if dropped := !stored && !warned; dropped != ignored {
			t.Errorf("%s was dropped without a word: %v, want %v\n%s", k.key, dropped, ignored, out)
		}
		c.run(t, "n1", "stack", "rm", "--detach", stack)
	}
}
