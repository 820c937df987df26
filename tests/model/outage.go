package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Each day ends with an outage whose damage lasts while the operator works. The stack site exists for that step.

// endureOutage needs the cluster for itself: its checks look at the stack's containers, and allow no other cause.
var endureOutage = operation{name: "work during an outage", solo: true, run: runOutage}

var siteDoesNotStart = blindSpot("outage-not-begun", fixShips,
	"The outage is left out if the day has left no leader, or a cluster in which the stack `site` does not start.")

const (
	siteStack = "site"
	siteDB    = siteStack + "_db"
	siteWeb   = siteStack + "_web"
	siteMail  = siteStack + "_mail"
)

// layout says what keeps a replica of web from running on any node.
type layout string

const (
	anywhere       layout = "nothing"
	onePerNode     layout = "max_replicas_per_node"
	portOnNode     layout = "a host port"
	volumePerSlot  layout = "a volume for each slot"
	twoTasksOnNode layout = "reservations" // of CPUs, which no other stack reserves
)

// siteFile is a version of the stack's file. web depends on db, and mail on nothing.
type siteFile struct {
	db, web, mail string // the images' tags
	replicas      int    // of web
	port          int
	layout        layout
	order         api.UpdateOrder
	condition     string
	delay         string // between web's batches
}

func (f *siteFile) text() string {
	reserve := when(f.layout == twoTasksOnNode, "{reservations: {cpus: '0.8'}}")
	db := mapping("image", quoted("db:"+f.db), "volumes", "['data:/data']", "healthcheck", "{test: [CMD, check]}",
		"deploy", mapping("resources", reserve))
	port := mapping("published", fmt.Sprint(f.port), "target", "80", "mode", when(f.layout == portOnNode, "host"))
	web := mapping("image", quoted("app:"+f.web), "ports", list(port),
		"volumes", when(f.layout == volumePerSlot, "['rows:/data']"),
		"depends_on", mapping("db", mapping("condition", f.condition)),
		"deploy", mapping("replicas", fmt.Sprint(f.replicas), "resources", reserve,
			"placement", when(f.layout == onePerNode, "{max_replicas_per_node: 1}"),
			"update_config", mapping("order", string(f.order), "delay", f.delay)))
	return section("services", "db", db, "web", web, "mail", mapping("image", quoted("app:"+f.mail))) +
		section("volumes", "data", "{}", "rows", when(f.layout == volumePerSlot, "{name: 'site_rows{{.Task.Slot}}'}"))
}

// site is the stack during its outage.
type site struct {
	*step
	file     siteFile
	releases int // tags that were drawn
	dead     *machine
}

// siteWatch is what the containers of the stack need to know.
type siteWatch struct {
	crashing string            // an image that has worked before, and now exits soon after each start
	needsDB  bool              // web exits while no db runs
	banned   map[string]string // why an image must not start, by "SERVICE IMAGE"
}

func watchOutages(w *world) watcher {
	return watcher{started: w.siteStarted, mend: removeSite}
}

func (w *world) siteStarted(c *container) {
	name, image := c.task.ServiceName, c.task.Spec.Image
	if why := w.outage.banned[name+" "+image]; why != "" {
		w.violate(rollbackHolds, "%v starts with %s, %s", c, image, why)
	}
	c.later(300*time.Millisecond, func() {
		crashes := name == siteDB && image == w.outage.crashing
		lacksDB := name == siteWeb && w.outage.needsDB && !w.dbServes()
		if crashes || lacksDB {
			c.exit(exitFailed)
		}
	})
}

func runOutage(s *step) {
	layout := oneOf(s, anywhere, anywhere, onePerNode, portOnNode, volumePerSlot, twoTasksOnNode, twoTasksOnNode)
	st := s.openSite(layout)
	defer st.close()
	if targetRecords.Encoded(s.state)[ops] == nil { // for the verdicts
		s.orch("notify add %s https://hooks.invalid/%[1]s --deploys", ops)
	}
	if !st.start() {
		s.excuse(siteDoesNotStart, siteStack)
		return
	}
	damages := []func(){st.loseNode, st.loseNode, st.loseNode, st.overfill, st.breakDB, st.pauseUpdate, st.failUpdate}
	for range oneOf(s, 1, 1, 2) {
		oneOf(s, damages...)()
	}
	for range 3 {
		if s.ctx.Err() == nil {
			oneOf(s, st.acts()...)()
		}
	}
}

// gatherNodes gives the cluster three working nodes.
func (s *step) gatherNodes() {
	s.mendMembers()
	for range 3 - len(s.machines) {
		s.join(s.addMachine(), api.RoleWorker)
	}
	s.addCapacity()
	s.within(restTime, func() bool { return s.unsettledMembers() == "" && !s.hasFault() })
}

// openSite gathers the nodes, and writes the first file.
func (s *step) openSite(l layout) *site {
	s.gatherNodes()
	st := &site{step: s}
	tag := st.nextTag()
	st.file = siteFile{db: tag, web: tag, mail: tag, replicas: len(s.machines), port: 7000, layout: l}
	st.file.order = oneOf(s, api.StopFirst, api.StartFirst)
	st.file.condition = oneOf(s, "service_started", "service_healthy")
	if l == twoTasksOnNode {
		st.file.replicas = 2*len(s.machines) - 1
	}
	s.outage = siteWatch{banned: map[string]string{}}
	return st
}

// start deploys two releases, so that a rollback has a target.
func (st *site) start() bool {
	if st.hasFault() || !st.execute(st.deployCommand()).succeeded() {
		return false
	}
	st.file.web = st.nextTag()
	st.file.mail = st.file.web
	return st.execute(st.deployCommand()).succeeded()
}

func (st *site) close() {
	st.outage = siteWatch{}
	if st.dead != nil {
		st.say("# %v has power again", st.dead)
		st.dead.powerOn()
		st.within(time.Minute, func() bool { return !st.hasFault() })
	}
	removeSite(st.step)
}

func removeSite(s *step) {
	if s.serviceWhere(func(svc *api.Service) bool { return svc.Stack == siteStack }) != nil {
		s.orch("stack rm %s", siteStack)
	}
}

// nextTag returns a tag that no image of the day has had.
func (st *site) nextTag() string {
	st.releases++
	return fmt.Sprint(100 + st.releases)
}

func (st *site) deployCommand(flags ...string) *command {
	args := strings.Fields("deploy -c - " + strings.Join(flags, " ") + " " + siteStack)
	return &command{door: st.anyDoor(), args: args, stdin: st.file.text(), givesUp: true}
}

// loseNode cuts the power of a machine that the quorum can spare. The database's machine is a rarer choice.
func (st *site) loseNode() {
	spared := st.machinesWhere(func(m *machine) bool { return !m.manages() || len(st.state.Managers()) >= 3 })
	m := pick(st.step, spared)
	if st.hosts(m, siteDB) {
		m = pick(st.step, spared)
	}
	if st.dead == nil && m != nil {
		st.lose(m)
	}
}

func (st *site) lose(m *machine) {
	st.say("# %v loses its power, until the outage ends", m)
	st.dead = m
	m.powerOff()
	st.sleep(st.ctx, lossTime)
}

func (st *site) hosts(m *machine, service string) bool {
	return slices.ContainsFunc(st.running(service), func(c *container) bool { return c.machine == m })
}

// overfill asks for more replicas than most layouts have room for.
func (st *site) overfill() {
	st.file.replicas += 2
	st.orch("service scale --detach %s=%d", siteWeb, st.file.replicas)
	st.sleep(st.ctx, 10*time.Second)
}

func (st *site) breakDB() { st.crashLoop(st.chance(40)) }

// crashLoop lets the database crash again and again, without a change of its service.
func (st *site) crashLoop(webToo bool) {
	doomed := st.running(siteDB)
	if webToo {
		doomed = append(doomed, st.running(siteWeb)...)
	}
	st.outage.crashing, st.outage.needsDB = "db:"+st.file.db, webToo
	st.say("# %s keeps crashing; web exits without it: %t", st.outage.crashing, webToo)
	for _, c := range doomed {
		c.exit(exitFailed)
	}
	st.sleep(st.ctx, 30*time.Second)
}

// pauseUpdate leaves an update of web paused by a user.
func (st *site) pauseUpdate() {
	st.file.web, st.file.delay = st.nextTag(), "8s"
	st.execute(st.deployCommand("--detach"))
	st.sleep(st.ctx, 4*time.Second)
	st.orch("service pause %s", siteWeb)
	st.sleep(st.ctx, 5*time.Second)
}

// failUpdate leaves an update of web paused by its failure. The file keeps the good image.
func (st *site) failUpdate() {
	st.orch("service update --detach --image app:%s %s", tagCrash, siteWeb)
	st.sleep(st.ctx, 20*time.Second)
}
