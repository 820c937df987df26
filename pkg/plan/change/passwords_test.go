package change_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// checkout returns the deploy of a service with these keys, from a new directory. vars is like "A=1 B=2". envFile is the
// content of db.env, which is missing if that is empty. The rest of the file follows a "|" in keys.
func (c *cluster) checkout(keys, vars, envFile string) change.Deploy {
	c.t.Helper()
	options := compose.Options{WorkingDir: c.t.TempDir(), Env: map[string]string{}}
	for variable := range strings.FieldsSeq(vars) {
		name, value, _ := strings.Cut(variable, "=")
		options.Env[name] = value
	}
	if envFile != "" {
		if err := os.WriteFile(filepath.Join(options.WorkingDir, "db.env"), []byte(envFile), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	keys, rest, _ := strings.Cut(keys, "|")
	return c.load("services:\n  db: {image: 'app:1', "+keys+"}\n"+rest, options)
}

// passwordLapses commits a deploy, and returns the names of its lapses.
func (c *cluster) passwordLapses(d change.Deploy) string {
	c.t.Helper()
	plan, err := c.plan(d)
	if err != nil {
		c.t.Fatal(err)
	}
	c.commit(plan.Changes...)
	var names []string
	for _, l := range plan.Lapses() {
		if l.Loss != change.LossPassword || strings.Contains(fmt.Sprintf("%#v", l), "hunter") {
			c.t.Errorf("lapse %#v", l)
		}
		names = append(names, l.Name)
	}
	return strings.Join(names, " ")
}

func TestUnsetVariable(t *testing.T) {
	const set, optionalFile = "PASSWORD=hunter22 X=hunter22 URL=postgres://app:hunter22@db MODE=fast", "env_file: [{path: db.env, required: false}]"
	for _, test := range []struct{ keys, vars, envFile, laterFile, want string }{
		{keys: `environment: {PASSWORD: "${PASSWORD}"}`, want: "PASSWORD"},
		{keys: `environment: {PASSWORD: "${PASSWORD}"}`, vars: "PASSWORD=", want: "PASSWORD"},
		{keys: `environment: ["DB_PASS=${X:-example}"]`, want: "X"},
		{keys: `environment: [PASSWORD, MODE]`, want: "PASSWORD"},
		{keys: `environment: [URL]`, want: "URL"},
		{keys: `environment: {DSN: "postgres://app:${X}@${HOST:-db}"}`, want: "X"},
		{keys: `environment: {DSN: "postgres://app:${X:-example}@db"}`, want: "X"},
		{keys: `environment: {DSN: "${MODE:-slow}/$PASSWORD"}`, vars: "MODE=fast", want: "PASSWORD"},
		{keys: `command: [serve, "-x${PASSWORD}"]`, want: "PASSWORD"},
		{keys: `command: "redis-server --requirepass '${X}' --appendonly yes"`, want: "X"},
		{keys: `healthcheck: {test: "check ${PASSWORD}"}`, want: "PASSWORD"},
		{keys: `labels: {basicauth: "${X}"}`, want: "X"},
		{keys: `volumes: ["media:/m"]|volumes: {media: {driver_opts: {type: cifs, device: //nas/m, o: "username=a,password=${X}"}}}`, want: "X"},
		{keys: `secrets: [key]|secrets: {key: {environment: X}}`, vars: "X=", want: "X"},
		{keys: `configs: [ini]|configs: {ini: {content: "login ${PASSWORD}"}}`, want: "PASSWORD"},
		{keys: optionalFile, envFile: "PASSWORD=hunter22\nMODE=fast", want: "PASSWORD"},
		{keys: "env_file: db.env", envFile: "TOKEN=${X}", laterFile: "TOKEN=${X}", want: "X"},
		{keys: "env_file: db.env", envFile: "PASSWORD\nA=1", laterFile: "PASSWORD\nA=1", want: "PASSWORD"},
		{keys: "env_file: db.env", envFile: "PASSWORD=hunter22", laterFile: "# new\nPASSWORD=ab$hunter9", want: "PASSWORD"},

		{keys: `environment: {MODE: "${MODE}", TOKEN_TTL: "${X}"}, command: [serve, "${MODE:-slow}"]`},
		{keys: `environment: {PASSWORD: "${PASSWORD}"}`, vars: "PASSWORD=rotated"},
		{keys: `environment: {PASSWORD: "${PASSWORD:-${OTHER}}"}`, vars: "PASSWORD=rotated"},
		{keys: `environment: {DSN: "postgres://app:${PASSWORD}@${MODE:-db}"}`, vars: "PASSWORD=hunter22"},
		{keys: `command: "serve -x${TOKEN:-example} --mode ${MODE}"`, vars: "MODE=slow"},
		{keys: optionalFile, envFile: "MODE=fast"},
		{keys: optionalFile + `, environment: {PASSWORD: "${PASSWORD}"}`, vars: "PASSWORD=rotated"},
		{keys: "env_file: db.env", envFile: "PASSWORD=hunter22", laterFile: "MODE=fast"},
	} {
		c := newCluster(t, 1, 1)
		if got := c.passwordLapses(c.checkout(test.keys, set, test.envFile)); got != "" {
			t.Errorf("%s: the first deploy has the lapses %q", test.keys, got)
		}
		later := c.checkout(test.keys, test.vars, test.laterFile)
		if got := c.passwordLapses(later); got != test.want {
			t.Errorf("%s with %q: lapses %q, want %q", test.keys, test.vars, got, test.want)
		}
		if plan, err := c.plan(later); err != nil || len(plan.Changes)+len(plan.Lapses()) > 0 {
			t.Errorf("%s: the same deploy again changes or asks something: %v", test.keys, err)
		}
	}
}

func TestDollarSignCutsAPassword(t *testing.T) {
	c := newCluster(t, 1, 1)
	for i, step := range []struct{ line, want string }{
		{"PASSWORD=hunter22", ""}, {"PASSWORD='ab$hunter9'", ""}, {"PASSWORD=ab$hunter9", "PASSWORD"}, {"PASSWORD=ab$hunter9", ""},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, ".env"), []byte(step.line), 0o600); err != nil {
			t.Fatal(err)
		}
		env, warnings, err := compose.ProjectEnvironment(nil, dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		deploy := c.load(`services: {db: {image: app, environment: {PASSWORD: "${PASSWORD}"}}}`, compose.Options{WorkingDir: dir, Env: env, EnvWarnings: warnings})
		if got := c.passwordLapses(deploy); got != step.want {
			t.Errorf("deploy %d has the lapses %q, want %q", i+1, got, step.want)
		}
	}
}

func TestEmptiedSecret(t *testing.T) {
	const keys = "secrets: [key]|secrets: {key: {file: db.env}}"
	c := newCluster(t, 1, 1)
	for i, step := range []struct{ content, want string }{{"\n", ""}, {"hunter22", ""}, {"rotated", ""}, {"\n", "secret:shop_key"}, {"\n", ""}} {
		deploy := c.checkout(keys, "", step.content)
		if got := c.accepts(deploy); got != step.want {
			t.Errorf("deploy %d has the lapses %q, want %q", i+1, got, step.want)
		}
		c.storeEdit(deploy)
	}
}

// The service's own variables do not have the password, and no pattern knows the option.
func TestPlanHidesWhatCameFromAPassword(t *testing.T) {
	const keys = `healthcheck: {test: [CMD, check, "-x${ROOT_PASSWORD}"]}, command: "serve '-x${ROOT_PASSWORD}'", entrypoint: [run, "${MODE}"]`
	c := newCluster(t, 1, 1)
	c.do(c.checkout("init: false", "", ""))
	hidden := func(from, to string) []api.FieldChange {
		return []api.FieldChange{{Field: "command", From: from, To: to}, {Field: "healthcheck.test", From: from, To: to}}
	}
	for _, step := range []struct {
		keys, vars string
		want       []api.FieldChange
	}{
		{keys, "ROOT_PASSWORD=abc MODE=a", append(hidden("", api.Hidden), api.FieldChange{Field: "entrypoint", To: `["run" "a"]`})},
		{keys, "ROOT_PASSWORD=hunter22 MODE=a", hidden(api.Hidden, api.Hidden)},
		{"entrypoint: [run, a]", "", hidden(api.Hidden, "")},
	} {
		got := map[string]api.FieldChange{}
		for _, f := range c.do(c.checkout(step.keys, step.vars, "")).Services[0].Fields {
			got[f.Field] = f
		}
		want := map[string]api.FieldChange{}
		for _, f := range step.want {
			want[f.Field] = f
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.vars, diff)
		}
	}
	back := c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}})
	if text, _ := json.Marshal(back); strings.Contains(string(text), "hunter") {
		t.Errorf("the plan of the rollback has the password: %s", text)
	}

	if changes := passwords.Forget(c.snap()); len(changes) > 0 {
		t.Errorf("a deployed stack loses its marks")
	}
	c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
	c.commit(passwords.Forget(c.snap())...)
	if marks := passwords.Marks(c.snap(), "shop"); len(marks) > 0 {
		t.Errorf("a removed stack keeps %d marks", len(marks))
	}
}

// The service of a run has no stack, but has the command and the labels of its original.
func TestRunHidesThePasswordsOfItsStack(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.checkout(`command: "serve ${PASSWORD}", deploy: {labels: {note: "${PASSWORD}"}}`, "PASSWORD=hunter22", ""))
	c.do(change.Run{RunTaskRequest: &api.RunTaskRequest{Service: "shop_db"}})
	response := struct {
		Services []*api.Service
		Tasks    []*api.Task
	}{api.Sorted(c.snap().Services), api.Sorted(c.snap().Tasks)}
	passwords.HideIn(&response, c.snap())
	if text, _ := json.Marshal(response); len(response.Services) != 2 || strings.Contains(string(text), "hunter22") {
		t.Errorf("a viewer gets %s", text)
	}
}
