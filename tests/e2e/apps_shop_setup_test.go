package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/stores"
)

const production, staging = "https://shop.internal", "https://staging.internal"

// shopTeam has a clone of examples/shop, a cluster, and a bucket. The admin and the pipeline work on the lab's client.
type shopTeam struct {
	*app
	bucket   *stores.S3
	customer *http.Client
	releases int
	// passwords has DB_PASSWORD by environment.
	passwords map[string]string
}

func newShopTeam(t *testing.T) *shopTeam {
	t.Helper()
	need.FromConda(t, "Node.js", images.HasNodeJS())
	needMirrors(t)
	stores.Restic(t)
	label := "orch.e2e.shop=" + strconv.Itoa(os.Getpid())
	t.Cleanup(func() { removeLabelled(t, label) }) // after the lab
	a := newAppOn(t, lab.Options{Nodes: 4, Managers: 3, Datapath: lab.DatapathTC}, "shop", images.PostgreSQL, images.Redis)
	a.dir = filepath.Join(t.TempDir(), "shop")
	mustDo(t, os.CopyFS(a.dir, os.DirFS("../../examples/shop")))
	s := &shopTeam{app: a, passwords: map[string]string{"production": "it's-the-first", "staging": "of staging"}}
	s.bucket = stores.StartS3(t, stores.Place{Addr: lab.ClientAddr, In: a.InClient})
	s.useStandIns(t, label)

	a.env = append(a.env, "HOME="+t.TempDir(), "DOMAIN=internal")
	login := filepath.Join(t.TempDir(), "ada.orch")
	a.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", login)
	s.admin(t, "context", "create", "acme", "--from", login)
	return s
}

// useStandIns replaces the public images by this machine's programs, and makes the directory a repository.
func (s *shopTeam) useStandIns(t *testing.T, label string) {
	t.Helper()
	node := probeImage("nodejs")
	mustDo(t, images.NodeJS(t.Context(), docker.Client, node, s.dir, "LABEL "+label))
	s.edit(t, "Dockerfile", "node:22-slim", node)
	s.edit(t, "compose.yaml", "postgres:17", probeImage(string(images.PostgreSQL)))
	s.edit(t, "compose.yaml", "redis:7", probeImage(string(images.Redis)))
	s.shell(t, nil, "git init -q && git add . && git -c user.name=ada -c user.email=ada@example.com commit -qm 'Open the shop'")
}

// removeLabelled removes the images with a label, which built ones inherit. Children come first.
func removeLabelled(t *testing.T, label string) {
	ctx := context.Background()
	list, err := docker.ImageList(ctx, client.ImageListOptions{All: true, Filters: client.Filters{}.Add("label", label)})
	mustDo(t, err)
	for _, image := range list.Items {
		_, _ = docker.ImageRemove(ctx, image.ID, client.ImageRemoveOptions{Force: true, PruneChildren: true}) // it may have gone with its child
	}
}

// edit replaces what a pattern matches in a file.
func (s *shopTeam) edit(t *testing.T, name, pattern, with string) {
	t.Helper()
	file := filepath.Join(s.dir, name)
	text, err := os.ReadFile(file)
	mustDo(t, err)
	if !regexp.MustCompile(pattern).Match(text) {
		t.Fatalf("%s lacks %s", name, pattern)
	}
	mustDo(t, os.WriteFile(file, regexp.MustCompile(pattern).ReplaceAllLiteral(text, []byte(with)), 0o644))
}

// changeOneLine returns the next release's greeting.
func (s *shopTeam) changeOneLine(t *testing.T) string {
	t.Helper()
	s.releases++
	greeting := fmt.Sprintf("Welcome to release %d.", s.releases)
	s.edit(t, "web.js", `const greeting = .*`, fmt.Sprintf("const greeting = %q", greeting))
	return greeting
}

// onLaptop runs a program in the clone, and returns both its outputs.
func (s *shopTeam) onLaptop(t *testing.T, env []string, args ...string) (string, error) {
	var out strings.Builder
	cmd := exec.CommandContext(t.Context(), "env", append([]string{"-u", "ORCH_HOST"}, args...)...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.dir, slices.Concat(s.env, env), &out, &out
	err := s.Spawn(lab.ClientName, cmd)
	if err == nil {
		err = cmd.Wait()
	}
	return out.String(), err
}

func (s *shopTeam) shell(t *testing.T, env []string, script string, args ...string) string {
	t.Helper()
	out, err := s.onLaptop(t, env, append([]string{"sh", "-ec", script, "sh"}, args...)...)
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", script, args, err, out)
	}
	return out
}

// admin runs orch through the admin's context.
func (s *shopTeam) admin(t *testing.T, args ...string) string {
	t.Helper()
	return s.shell(t, nil, `orch "$@"`, args...)
}

// secretsOf returns the variables of an environment's pipeline, without its access.
func (s *shopTeam) secretsOf(environment string) []string {
	return []string{
		"DB_PASSWORD=" + s.passwords[environment], "DB_ADMIN_PASSWORD=the admin of " + environment, "S3_KEY_ID=" + stores.AccessKeyID, "S3_SECRET=" + stores.SecretAccessKey,
		"S3_URL=" + strings.TrimPrefix(s.bucket.Location("photos-of-"+environment).Repository, "s3:"),
	}
}

// pipeline runs ci.sh as the deployer of an environment.
func (s *shopTeam) pipeline(t *testing.T, environment string, flags ...string) string {
	t.Helper()
	env := append(s.secretsOf(environment), "ORCH_ACCESS="+filepath.Join(s.dir, "..", environment+".orch"))
	return s.shell(t, env, `sh ci.sh "$@"`, append([]string{environment}, flags...)...)
}

// callShop sends a request, and returns the body of a good answer.
func callShop(ctx context.Context, web *http.Client, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	res, err := web.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, url, res.Status, answer)
	}
	return string(answer), err
}

func (s *shopTeam) call(t *testing.T, method, url, body string) string {
	t.Helper()
	answer, err := callShop(t.Context(), s.customer, method, url, body)
	mustDo(t, err)
	return answer
}

// shopping returns a customer who orders, and then looks at the order. Each request has a connection of its own.
func shopping(web *http.Client, site string) nameClient {
	order := "1"
	return nameClient{leave: web.CloseIdleConnections, ask: func(ctx context.Context, n int) error {
		if n%2 == 1 {
			_, err := callShop(ctx, web, http.MethodGet, site+"/orders/"+order, "")
			return err
		}
		id, err := callShop(ctx, web, http.MethodPost, site+"/orders", "a teapot")
		if err == nil {
			order = id
		}
		return err
	}}
}

// shoppingPause separates two requests of a customer.
const shoppingPause = 100 * time.Millisecond

// startCustomers starts a customer of production on each of some nodes.
func (s *shopTeam) startCustomers(t *testing.T, nodes ...string) *askers {
	ctx, cancel := context.WithCancel(t.Context())
	k := &askers{byName: true, cancel: cancel}
	for _, node := range nodes {
		b := s.browser(t, node)
		b.from = b.from.lossless()
		k.workers.Go(func() {
			k.visit(ctx, shopping(b.http(false, false, k.countConnection), production), b.addr, shoppingPause)
		})
	}
	t.Cleanup(k.end)
	return k
}
