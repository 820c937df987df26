package images

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/tests/images/public"
)

// mariadbRecipe returns the service of the manual that sets its passwords at each start.
func mariadbRecipe(t *testing.T) *api.TaskSpec {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/secrets.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("```yaml\n([^`]*image: mariadb[^`]*)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the page has no recipe for MariaDB")
	}
	options := compose.Options{WorkingDir: "/", Env: map[string]string{"DB_PASSWORD": "first-password", "DB_ADMIN_PASSWORD": "another-password"}}
	project, err := compose.Load(t.Context(), "shop", []compose.Source{{Name: "-", Content: block[1]}}, options)
	if err != nil {
		t.Fatal(err)
	}
	return &project.Services[0].Task
}

func TestPasswordRecipeIsRecognized(t *testing.T) {
	spec := mariadbRecipe(t)
	want := database.Protection{Dump: api.DumpMySQL, FlushesCommits: true}
	if got := database.Recognize(spec).ProtectionOn("shop_db"); got != want {
		t.Errorf("the protection is %+v, want %+v", got, want)
	}
	if !database.MaySetPasswords(spec) {
		t.Error("a new password would be refused")
	}
}

// The second container has the files of the first, as staging has after a copy.
func TestPasswordRecipe(t *testing.T) {
	spec, e := mariadbRecipe(t), newTestEngine(t, MariaDB)
	for _, password := range []string{"of production", `a "b' \n $c #d; é*\`} {
		_, _ = e.run("rm", "-fv", e.name) // there is none at first
		run := []string{
			"run", "-d", "--name", e.name, "--network", "none", "-v", e.name + ":" + public.MariaDB.DataDir,
			"-e", "MARIADB_ROOT_PASSWORD=root " + password, "-e", "MARIADB_PASSWORD=" + password,
		}
		for _, variable := range spec.Env {
			run = append(run, "-e", variable)
		}
		e.must(slices.Concat(run, []string{e.name}, spec.Command)...)
		for _, login := range []struct{ variable, options, want string }{
			{"MARIADB_ROOT_PASSWORD", "-h 127.0.0.1 -u root", "root@%"},
			{"MARIADB_ROOT_PASSWORD", "-u root", "root@localhost"},
			{"MARIADB_PASSWORD", "-h 127.0.0.1 -u shop", "shop@%"},
		} {
			if got := e.await(`MYSQL_PWD="$` + login.variable + `" mariadb -NBe 'SELECT CURRENT_USER()' ` + login.options); got != login.want {
				t.Errorf("the login is %q, want %q", got, login.want)
			}
		}
		for _, wrong := range []string{"--password=", "--password=root of production"} {
			if _, err := e.run("exec", e.name, "mariadb", "-u", "root", wrong, "-e", "DO 1"); (err == nil) != (wrong == "--password=root "+password) {
				t.Errorf("the local root with %s: %v", wrong, err)
			}
		}
	}
}
