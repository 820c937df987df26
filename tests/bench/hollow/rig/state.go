package rig

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// stackFile is each stack's compose file. It has a network of its own, and two host names.
const stackFile = `
x-update: &update {parallelism: $PARALLEL, monitor: 1ms}
x-app: &app
  image: app:$APP
  environment: {DATABASE_URL: "postgres://app@db:5432/app", CACHE_URL: "redis://cache:6379", MODE: production}
  deploy: {replicas: $REPLICAS, update_config: {<<: *update, order: $ORDER}}
services:
  web: {<<: *app, x-orch: {http: "stackname.example.com:8080"}}
  api: {<<: *app, x-orch: {http: "api.stackname.example.com:8080"}}
  worker: *app
  cache: {image: "cache:$BASE", deploy: {replicas: 2, update_config: *update}}
  db: {image: "db:$BASE", volumes: ["data:/data"], deploy: {update_config: *update}}
volumes: {data: {}}
`

// version fills in stackFile.
type version struct {
	app  int // the tag of web, api and worker
	base int // the tag of cache and db
	// atOnce stops and replaces all tasks at the same time, which is quick to plan. Otherwise one task of each service
	// is replaced at a time, and its successor starts first.
	atOnce bool
}

// replicas is the size of web, api and worker. It grows in the largest clusters, whose services would not fit into
// the data plane otherwise.
func (c Config) replicas() int {
	if c.Tasks > 20_000 {
		return 9
	}
	return 4
}

func (c Config) stackSize() int { return 3*c.replicas() + 3 }
func (c Config) stacks() int    { return c.Tasks / c.stackSize() }

// template is the deploy of a stack with the name "stackname", as JSON. Loading a compose file for each stack would
// take longer than the measurement.
type template string

func (c Config) template(ctx context.Context, v version) (template, error) {
	const stack = "stackname"
	parallel, order := "1", "start-first"
	if v.atOnce {
		parallel, order = "0", "stop-first"
	}
	text := strings.NewReplacer(
		"$REPLICAS", strconv.Itoa(c.replicas()), "$APP", strconv.Itoa(v.app), "$BASE", strconv.Itoa(v.base), "$PARALLEL", parallel, "$ORDER", order,
	).Replace(stackFile)
	project, err := compose.Load(ctx, stack, []compose.Source{{Name: "-", Content: []byte(text)}}, compose.Options{WorkingDir: "/"})
	if err != nil {
		return "", err
	}
	encoded, err := json.Marshal(api.DeployRequest{Stack: stack, Services: project.Services, Networks: []api.NetworkSpec{{Name: stack + "_default"}}})
	return template(encoded), err
}

// deploy returns the deploy of the stack with a number.
func (t template) deploy(number int) (change.Deploy, error) {
	req := new(api.DeployRequest)
	err := json.Unmarshal([]byte(strings.ReplaceAll(string(t), "stackname", fmt.Sprint("s", number))), req)
	return change.Deploy{DeployRequest: req}, err
}

// nextUpdate returns a rolling update of the three application services of a stack.
func (c *cluster) nextUpdate(ctx context.Context) (change.Deploy, error) {
	t, err := c.template(ctx, version{app: c.Updates + c.turn, base: c.Updates})
	if err != nil {
		return change.Deploy{}, err
	}
	return t.deploy(c.turn % c.stacks())
}

// lease is longer than the default, because all nodes share the machine's CPUs.
const lease = 10 * time.Second

func (c *cluster) addNodes(ctx context.Context) error {
	id := newID()
	authority, err := pki.NewAuthority(rand.Reader, id, time.Now().Add(-time.Hour))
	if err != nil {
		return err
	}
	stored, err := authority.Store()
	if err != nil {
		return err
	}
	changes := []api.Change{{Cluster: &api.Cluster{ID: id, Pool: api.DefaultPool, LeaseTimeout: lease, Authority: stored}}}
	for i := range c.Nodes {
		n := &api.Node{
			ID: api.NodeID(newID()), Hostname: fmt.Sprint("n", i), Role: api.RoleWorker, Availability: api.AvailabilityActive, State: api.NodeReady,
			Addr: netip.AddrFrom4([4]byte{172, 16, byte(i / 250), byte(1 + i%250)}), APIPort: firstPort, GossipPort: 7946,
			Info: api.NodeInfo{
				OS: "linux", Arch: "amd64", CPUs: 8, MemoryBytes: 32 << 30, EngineVersion: "28", OrchVersion: "1", LogDrivers: []string{"local"},
			}.WithProtocol(),
		}
		n.Info.Encryption = &api.Encryption{}
		if i < managers {
			n.Role, n.APIPort = api.RoleManager, uint16(firstPort+i)
		}
		c.nodes, changes = append(c.nodes, n.ID), append(changes, api.Change{Node: n})
	}
	return c.commit(ctx, changes)
}

// addStacks deploys all stacks, and then updates all their services as often as the Config says.
func (c *cluster) addStacks(ctx context.Context) error {
	versions := []version{{}}
	for tag := 1; tag <= c.Updates; tag++ {
		versions = append(versions, version{app: tag, base: tag, atOnce: true})
	}
	if c.Updates > 0 { // the same tasks, with the rules of a fresh cluster
		versions = append(versions, version{app: c.Updates, base: c.Updates})
	}
	for _, v := range versions {
		if err := c.deployAll(ctx, v); err != nil {
			return err
		}
		if _, err := c.settle(ctx, c.reportsAtOnce); err != nil {
			return err
		}
		if err := c.checkRunning(v.app); err != nil {
			return err
		}
	}
	return nil
}

// deployAll stores a version of each stack. It plans each deploy without the other stacks and without tasks: so many
// rehearsals of the whole cluster would take minutes.
func (c *cluster) deployAll(ctx context.Context, v version) error {
	t, err := c.template(ctx, v)
	if err != nil {
		return err
	}
	snap := c.Replica.Snapshot()
	var changes []api.Change
	for i := range c.stacks() {
		deploy, err := t.deploy(i)
		if err != nil {
			return err
		}
		plan, err := c.Plan(ctx, c.onlyStack(snap, deploy.Stack), deploy)
		if err != nil {
			return fmt.Errorf("plan stack %s: %w", deploy.Stack, err)
		}
		for _, one := range plan.Changes {
			if one.Network != nil { // each plan has chosen the first number
				one.Network.Number = uint32(i + 1)
			}
			if one.Cluster == nil && !one.Service.IsDoor() { // left to the leader's next plan
				changes = append(changes, one)
			}
		}
	}
	return c.commit(ctx, changes)
}

// onlyStack returns a state with the managers, and with the services and the network of one stack.
func (c *cluster) onlyStack(snap *api.Snapshot, stack string) *api.Snapshot {
	var changes []api.Change
	for _, id := range c.nodes[:managers] {
		changes = append(changes, api.Change{Node: snap.Nodes[id]})
	}
	for _, svc := range snap.Services {
		if svc.Stack == stack {
			changes = append(changes, api.Change{Service: svc})
		}
	}
	for _, n := range snap.Networks {
		if n.Stack == stack {
			changes = append(changes, api.Change{Network: n})
		}
	}
	return (&api.Snapshot{Index: snap.Index, Cluster: snap.Cluster, Files: snap.Files}).With(changes)
}

// checkRunning returns an error unless all tasks run the images with this tag, and each node has a front door.
func (c *cluster) checkRunning(tag int) error {
	snap := c.Replica.Snapshot()
	got, want := 0, c.stacks()*c.stackSize()+c.Nodes
	for _, t := range snap.Tasks {
		isCurrent := strings.HasSuffix(t.Spec.Image, fmt.Sprint(":", tag)) || snap.Services[t.ServiceID].IsDoor()
		if isCurrent && t.Endpoint.State == api.EndpointReady {
			got++
		}
	}
	if got != want {
		return fmt.Errorf("%d of %d tasks are ready after %d updates", got, want, tag)
	}
	return nil
}

// commit stores changes in as few entries as the leader's loop would.
func (c *cluster) commit(ctx context.Context, changes []api.Change) error {
	const entrySize = 1 << 20
	for len(changes) > 0 {
		entry, n, err := store.EncodeUpTo(changes, entrySize)
		if err != nil {
			return err
		}
		if _, err := c.Replica.CommitEntry(ctx, entry); err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}
