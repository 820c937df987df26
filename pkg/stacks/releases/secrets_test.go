package releases

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

const keyGoesBack = "service shop_web gets an earlier content of the secret key, which may have been revoked. " +
	"To roll back everything else, give --keep-secrets to `orch stack rollback` or `orch service rollback`"

// release deploys shop_web with an image and a password.
func (c *cluster) release(image, password string) {
	c.t.Helper()
	c.do(withFile(deploy(service("web", image)), api.ClassSecret, "key", password))
}

// afterRollback carries a rollback out, and returns the image and the password of shop_web, and the lapses.
func (c *cluster) afterRollback(edit change.Edit) string {
	c.t.Helper()
	lapses := c.do(edit).Lapses()
	words := append([]string{c.snap().ServiceByName("shop_web").Spec.Task.Image}, c.contents("shop_web")...)
	for _, l := range lapses {
		words = append(words, string(l.Loss)+":"+l.Name)
	}
	return strings.Join(words, " ")
}

// rollbacks return the edits of both commands.
var rollbacks = map[string]func(c *cluster, keepSecrets bool) change.Edit{
	"stack": func(c *cluster, keepSecrets bool) change.Edit {
		return must(planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", KeepSecrets: keepSecrets})).Deploy
	},
	"service": func(_ *cluster, keepSecrets bool) change.Edit {
		return change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_web", Action: api.SteerRollback, KeepSecrets: keepSecrets}}
	},
}

func TestRollbackOfASecret(t *testing.T) {
	for _, test := range []struct {
		name, image, password string // of the second release
		keepSecrets           bool
		want                  string
	}{
		{"rotated", "web:2", "new", false, "web:1 old secret:key"},
		{"kept", "web:2", "new", true, "web:1 new"},
		{"same", "web:2", "old", false, "web:1 old"},
		{"failed", "bad", "new", false, "web:1 old"},
		{"failed, and kept", "bad", "new", true, "web:1 new"},
	} {
		for command, rollback := range rollbacks {
			c := newCluster(t)
			c.release("web:1", "old")
			c.release(test.image, test.password)
			equal(t, test.name+", "+command, test.want, c.afterRollback(rollback(c, test.keepSecrets)))
			if test.keepSecrets {
				equal(t, "the newest version, which routes use", "new", string(c.snap().FileByName(api.ClassSecret, "key").Data))
			}
		}
	}
}

// A failed release excuses only the return to what ran before it.
func TestRollbackPastARotation(t *testing.T) {
	c := newCluster(t)
	c.release("web:1", "old")
	c.release("web:2", "new")
	c.release("bad", "new")
	back := must(planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: 1}))
	equal(t, "the rollback", "web:1 old secret:key", c.afterRollback(back.Deploy))
}

// An external secret is rotated by another name at the same path.
func TestRollbackOfARenamedSecret(t *testing.T) {
	for command, rollback := range rollbacks {
		for keepSecrets, want := range map[bool]string{false: "web:1 web:1 secret:key.web2", true: "web:1 web:2"} {
			c := newCluster(t)
			for _, image := range []string{"web:1", "web:2"} {
				name := "key." + strings.ReplaceAll(image, ":", "")
				c.commit(api.Change{File: change.NewFile(api.FileSpec{Class: api.ClassSecret, Name: name, Data: []byte(image)}, "", c.newID, c.now)})
				d := withFile(deploy(service("web", image)), api.ClassSecret, name, "")
				d.Files[0].External, d.Services[0].Task.Files[0].Target = true, "/key"
				c.do(d)
			}
			equal(t, command, want, c.afterRollback(rollback(c, keepSecrets)))
		}
	}
}

func TestKeepSecretsLeavesNothingToRollBack(t *testing.T) {
	c := newCluster(t)
	c.release("web:1", "old")
	c.release("web:1", "new")
	if _, err := c.plan(rollbacks["service"](c, true)); err == nil || !strings.Contains(err.Error(), "has changed only secrets") {
		t.Errorf("the rollback: %v", err)
	}
}

// Each variable keeps or gets back its own secret.
func TestRollbackOfSecretVariables(t *testing.T) {
	for command, rollback := range rollbacks {
		for keepSecrets, want := range map[bool]string{false: "web:1 same web:1 secret:key", true: "web:1 same web:2"} {
			c := newCluster(t)
			for _, image := range []string{"web:1", "web:2"} {
				d := withFile(withFile(deploy(service("web", image)), api.ClassSecret, "other", "same"), api.ClassSecret, "key", image)
				for i, ref := range d.Services[0].Task.Files {
					d.Services[0].Task.Files[i] = api.FileRef{Class: ref.Class, Name: ref.Name, Variable: strings.ToUpper(ref.Name)}
				}
				c.do(d)
			}
			equal(t, command, want, c.afterRollback(rollback(c, keepSecrets)))
		}
	}
}
