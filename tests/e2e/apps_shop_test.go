package e2e

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
)

// TestAppShop takes examples/shop through a month, as its README says. It runs alone, because it measures.
func TestAppShop(t *testing.T) {
	onlyWithApps(t)
	s := newShopTeam(t)
	s.stage(t, "opening", s.open)
	s.stage(t, "releases", s.releaseOften)
	s.stage(t, "last night's error", s.findError)
	s.stage(t, "password", s.changePassword)
	s.stage(t, "staging", s.fillStaging)
	s.stage(t, "retirement", s.retireMachine)
}

func (s *shopTeam) open(t *testing.T) {
	s.admin(t, append([]string{"volume", "store", "create", "-q", "offsite"}, s.bucket.Args("offsite")...)...)
	for environment, stack := range map[string]string{"production": "shop", "staging": "staging"} {
		s.admin(t, "user", "add", "ci-"+environment, "--role", "deployer", "--stack", stack, "--output", filepath.Join(s.dir, "..", environment+".orch"),
			"--grant", "store=offsite", "--grant", "image="+probeRepository)
	}
	env := append(s.secretsOf("production"), "ORCH_ACCESS="+filepath.Join(s.dir, "..", "production.orch"))
	if out, err := s.onLaptop(t, env, "sh", "ci.sh", "production"); err == nil || !strings.Contains(out, "acme") {
		t.Fatalf("a deploy to a cluster without the project's name: %v\n%s", err, out)
	}
	s.admin(t, "cluster", "update", "--name", "acme")
	t.Log(s.pipeline(t, "production"))
	s.awaitMirrors(t, "n1", "shop_db")
	s.awaitMirrors(t, "n1", "shop_queue")
	s.customer = s.browser(t, "n1").http(false, false, func() {})
	s.awaitPage(t, production, "Welcome to the shop")
	s.orderAndAwaitShipment(t, production)

	s.call(t, http.MethodPut, production+"/orders/1/photo", "a teapot's picture")
	if got := s.call(t, http.MethodGet, production+"/orders/1/photo", ""); got != "a teapot's picture" || s.bucket.Objects()["photos-of-production/1"] == nil {
		t.Errorf("the photo is %q, or not in the bucket", got)
	}
	s.bucket.SetFull(true)
	if _, err := callShop(t.Context(), s.customer, http.MethodPut, production+"/orders/1/photo", "another"); err == nil {
		t.Error("a full bucket has taken a photo")
	}
	s.bucket.SetFull(false)
}

func (s *shopTeam) awaitPage(t *testing.T, site, greeting string) {
	t.Helper()
	await(t, patience, site+" greets", func() error {
		page, err := callShop(t.Context(), s.customer, http.MethodGet, site+"/", "")
		if err == nil && !strings.Contains(page, greeting) {
			err = errors.New("it lacks " + greeting)
		}
		return err
	})
}

// orderAndAwaitShipment returns a new order, after a WebSocket has told that the worker has shipped it.
func (s *shopTeam) orderAndAwaitShipment(t *testing.T, site string) (order string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	socket, _, err := websocket.Dial(ctx, site+"/live", &websocket.DialOptions{HTTPClient: s.customer})
	mustDo(t, err)
	defer socket.CloseNow()
	order = s.call(t, http.MethodPost, site+"/orders", "a lamp")
	for {
		_, shipped, err := socket.Read(ctx)
		mustDo(t, err)
		if string(shipped) == order {
			return order
		}
	}
}

// findError looks for the failed upload of the first release.
func (s *shopTeam) findError(t *testing.T) {
	says(t, s.admin(t, "service", "logs", "--since", "24h", "--grep", "error in", "shop_web"), []string{"PUT /orders/1/photo: the bucket answers 507"})
	paths := s.admin(t, "http", "paths", "--since", "24h", "shop.internal")
	t.Log(paths)
	if rows := strings.Split(paths, "\n"); len(rows) < 2 || !strings.Contains(rows[1], "/photo") {
		t.Error("the path that has failed is not the first")
	}
	if refused := s.admin(t, "events", "--since", "24h", "--until", "0s", "--filter", "type=audit", "--filter", "event=refused"); strings.Contains(refused, "ci-production") {
		t.Errorf("the pipeline's deploys have left refusals:\n%s", refused)
	}
}

func (s *shopTeam) changePassword(t *testing.T) {
	start, customers, old := time.Now(), s.startCustomers(t, "n1", "n2"), s.passwords["production"]
	s.passwords["production"] = `the "second" $one`
	t.Log(s.pipeline(t, "production"))
	s.orderAndAwaitShipment(t, production)
	says(t, s.admin(t, "job", "run", "shop_nightly"), []string{"dropped the role"})
	s.orderAndAwaitShipment(t, production)
	customers.end()
	customers.noFailures(t, "a new password", start)

	for password, works := range map[string]bool{old: false, s.passwords["production"]: true} {
		out, err := s.onLaptop(t, nil, "orch", "exec", "-e", "DB_PASSWORD="+password, "shop_worker", "node", "--input-type=module", "-e",
			"import { asShop } from './database.js'; await asShop().query('SELECT 1')")
		if (err == nil) != works || !works && !strings.Contains(out, "password authentication failed") {
			t.Errorf("a login with %s: %v\n%s", password, err, out)
		}
	}
}

func (s *shopTeam) fillStaging(t *testing.T) {
	s.pipeline(t, "staging")
	yesterdays := s.orderAndAwaitShipment(t, production)
	s.admin(t, "volume", "backup", "shop_db")
	yesterday := time.Now().Add(time.Second).Truncate(time.Second)
	time.Sleep(time.Until(yesterday.Add(time.Second)))
	todays := s.orderAndAwaitShipment(t, production)
	s.admin(t, "volume", "backup", "shop_db")

	start, customers, before := time.Now(), s.startCustomers(t, "n1"), s.admin(t, "stack", "ps", "-q", "shop")
	t.Log(s.admin(t, "volume", "restore", "--stack", "staging", "--from-stack", "shop", "--at", yesterday.Format(time.RFC3339), "--except", "queue", "--yes"))
	customers.end()
	customers.noFailures(t, "production during the copy", start)
	if after := s.admin(t, "stack", "ps", "-q", "shop"); after != before {
		t.Errorf("production's tasks have changed from\n%s\nto\n%s", before, after)
	}
	s.call(t, http.MethodGet, staging+"/orders/"+yesterdays, "")
	if order, err := callShop(t.Context(), s.customer, http.MethodGet, staging+"/orders/"+todays, ""); err == nil {
		t.Errorf("staging has today's order %s", order)
	}
	s.orderAndAwaitShipment(t, staging)
}

// retireMachine retires the manager with staging's database, or else any.
func (s *shopTeam) retireMachine(t *testing.T) {
	node := nodesOf(s.mustServe(t, "staging_db"))[0]
	if node == "n1" || node == "n4" { // the test talks to n1, and n4 is a worker
		node = "n2"
	}
	order := s.orderAndAwaitShipment(t, production)
	t.Log(s.admin(t, "node", "rm", "--drain", "--yes", node))
	if list := s.admin(t, "node", "ls", "--format", "{{.hostname}} {{.role}}"); strings.Contains(list, node) || strings.Count(list, "manager") != 3 {
		t.Errorf("after the retirement of %s, the nodes are:\n%s", node, list)
	}
	for _, site := range []string{production, staging} {
		await(t, patience, site+" has its orders", func() error {
			_, err := callShop(t.Context(), s.customer, http.MethodGet, site+"/orders/1", "")
			return err
		})
	}
	s.call(t, http.MethodGet, production+"/orders/"+order, "")
}
