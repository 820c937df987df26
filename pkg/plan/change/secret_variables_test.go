package change_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

const passwordAsVariable = "secrets: [{source: key, x-orch: {env: PASSWORD}}]|secrets: {key: {file: db.env}}"

func TestNewValueUpdatesTheService(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.checkout(passwordAsVariable, "", "hunter22"))
	before := c.snap().ServiceByName("shop_db").Spec
	plan := c.do(c.checkout(passwordAsVariable, "", "hunter33"))
	after := c.snap().ServiceByName("shop_db")
	shown, err := json.Marshal([]any{plan, after, api.Sorted(c.snap().Tasks)})
	if err != nil || strings.Contains(string(shown), "hunter") || !strings.Contains(string(shown), "secrets[$PASSWORD].content") {
		t.Errorf("the plan, the service and its tasks: %v\n%s", err, shown)
	}
	if before.SameTasks(&after.Spec) {
		t.Error("the tasks stay")
	}
}

func TestEditsOfASecretVariable(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.checkout(passwordAsVariable, "", "hunter22"))
	c.commit(api.Change{File: change.NewFile(api.FileSpec{Class: api.ClassSecret, Name: "binary", Data: []byte{0}}, "", c.newID, c.now)})
	add := func(ref api.FileRef) []api.FileRef { return []api.FileRef{ref} }
	for want, req := range map[string]api.UpdateRequest{
		"comes from the secret shop_key":  {AddEnv: []string{"PASSWORD=x"}},
		"is also in the environment":      {AddEnv: []string{"PASSWORD"}},
		"NUL byte":                        {AddFiles: add(api.FileRef{Class: api.ClassSecret, Name: "binary", Variable: "PASSWORD"})},
		"which has no target, owner or m": {AddFiles: add(api.FileRef{Class: api.ClassSecret, Name: "shop_key", Variable: "A", Target: "/a"})},
	} {
		req.Service = "shop_db"
		if _, err := c.plan(change.Update{UpdateRequest: &req}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	c.do(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_db", AddFiles: add(api.FileRef{Class: api.ClassSecret, Name: "shop_key", Variable: "OTHER"})}})
	if got := strings.Join(c.snap().ServiceByName("shop_db").Spec.Task.SecretVariables(), " "); got != "PASSWORD OTHER" {
		t.Errorf("after an update, the variables are %q", got)
	}
}

// A password is not emptied unasked, also while it moves between the environment and a secret.
func TestEmptiedSecretVariable(t *testing.T) {
	const plain, optional = `environment: {PASSWORD: "${PASSWORD}"}`, "env_file: [{path: none.env, required: false}], "
	for _, test := range []struct{ first, later, content, want string }{
		{passwordAsVariable, passwordAsVariable, "\n", "secret:shop_key"},
		{plain, passwordAsVariable, "\n", "secret:shop_key"},
		{passwordAsVariable, plain, "", "password:PASSWORD"},
		{plain, optional + passwordAsVariable, "hunter22", ""},
		{optional + passwordAsVariable, optional + passwordAsVariable, "rotated", ""},
	} {
		c := newCluster(t, 1, 1)
		c.do(c.checkout(test.first, "PASSWORD=hunter22", "hunter22"))
		if got := c.accepts(c.checkout(test.later, "", test.content)); got != test.want {
			t.Errorf("from %s to %s: lapses %q, want %q", test.first, test.later, got, test.want)
		}
	}
}
