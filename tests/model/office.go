package model

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// The stack office has data and guards that an ordinary mistake would lose. It exists for one step. The operator knows
// from the files and the containers what each mistake costs, and orch must ask for exactly that.

const (
	officeStack = "office"
	officeDB    = "office_db"
	officeWeb   = "office_web"
	officeQueue = "office_queue" // has two replicas, each with its own volume
	officeHost  = "office.internal"

	officeVariable  = "OFFICE_DB_PASSWORD"
	officeVariables = "office.env"
	officeStaff     = "staff:$2y$05$3tF5BHTpHJh2MmomIGdAnOkI73Dk/NCiNSkneU8/8AOAMgB/Y04Te\n"
)

// makeMistakes ends some days.
var makeMistakes = operation{name: "ordinary mistakes", solo: true, run: runOffice}

var officeNotOpened = blindSpot("mistakes-not-at-rest", lossIsAsked,
	"The mistakes in the stack `office` are left out unless all nodes work, and that stack runs and is at rest.")

// protection is a part of the stack's file for production. Its value is the loss that a deploy without it must name.
type protection string

const (
	withBackups  protection = "backups:office_data"
	withAllow    protection = "allow:" + officeWeb
	withLogin    protection = "login:" + officeHost
	withLoopback protection = "host_ip:" + officeDB
	withInternal protection = "internal:office_back"
)

var allProtections = []protection{withBackups, withAllow, withLogin, withLoopback, withInternal}

// officeFile is a version of the stack's file.
type officeFile struct {
	forgotten     []protection
	data, uploads string // the keys of the volumes of db and web
	replicas      int    // of web
	release, key  int    // the versions of web's image and of its secret
	noVariables   bool   // the deploy lacks the file with the password
}

func (f officeFile) has(p protection, text string) string {
	return when(!slices.Contains(f.forgotten, p), text)
}

func (f officeFile) keyFile() string { return fmt.Sprint("office-key-", f.key) }

// write writes the files that the compose file names, and returns its text.
func (f officeFile) write() string {
	must(os.WriteFile(f.keyFile(), []byte(secretPrefix+f.keyFile()), 0o600))
	must(os.WriteFile("office-staff", []byte(officeStaff), 0o600))
	must(os.WriteFile(officeVariables, []byte(officeVariable+"="+secretPrefix+"of-the-database\n"), 0o600))
	db := mapping("image", "'db:1'", "networks", "[back]", "volumes", list(quoted(f.data+":"+databaseDir)),
		"environment", mapping("POSTGRES_PASSWORD", quoted("${"+officeVariable+":-example}")),
		"ports", list(quoted(f.has(withLoopback, "127.0.0.1:")+"7101:5432")))
	web := mapping("image", fmt.Sprintf("'app:%d'", f.release), "networks", "[back, default]", "volumes", list(quoted(f.uploads+":/data")),
		"secrets", "[key]", "deploy", mapping("replicas", fmt.Sprint(f.replicas)),
		"ports", list(mapping("published", "7100", "target", "80", "x-orch", f.has(withAllow, "{allow: [192.0.2.7]}"))),
		"x-orch", mapping("http", mapping("host", officeHost, "port", "80", "auth", f.has(withLogin, "staff"))))
	const queue = "{image: 'app:1', volumes: ['work:/data'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}"
	return section("services", "db", db, "web", web, "queue", queue) +
		section("volumes", f.data, "{"+f.has(withBackups, "x-orch: {backup: {to: offsite, every: 1d}}")+"}", f.uploads, "{}",
			"work", "{name: 'office_work-{{.Task.Slot}}'}") +
		section("networks", "back", "{"+f.has(withInternal, "internal: true")+"}") +
		section("secrets", "key", mapping("file", f.keyFile()), "staff", f.has(withLogin, "{file: office-staff}"))
}

// office is the step of the stack.
type office struct {
	*step
	file officeFile // the right one
	// confirms decides whether the operator goes on with a mistake that orch has refused.
	confirms func() bool
}

func (s *step) newOffice(confirms func() bool) *office {
	return &office{s, officeFile{data: "data", uploads: "uploads", replicas: 1, release: 1, key: 1}, confirms}
}

// runOffice deploys the stack, and makes some of the mistakes.
func runOffice(s *step) {
	s.gatherNodes()
	o := s.newOffice(func() bool { return s.chance(70) })
	defer removeOffice(s)
	if !o.open() {
		s.excuse(officeNotOpened, s.typed)
		return
	}
	for _, i := range s.Perm(len(mistakes))[:3] {
		if !o.rests() {
			s.excuse(officeNotOpened, s.typed)
			return
		}
		mistakes[i].make(o)
	}
}

// open reports whether the stack runs. Its first deploy asks nothing.
func (o *office) open() bool {
	if !o.rests() {
		return false
	}
	if o.repositoryOf("offsite") == nil {
		o.createStore("offsite")
	}
	c := o.attempt(o.deployCommand(o.file))
	if len(c.asksFor()) > 0 {
		o.violate(askedOnce, "the first deploy of a stack is refused: %s", c.stderr)
	}
	return c.succeeded()
}

// rests waits until all nodes work, and the stack is at rest. Other stacks may stay broken.
func (o *office) rests() bool {
	isBusy := func(svc *api.Service) bool {
		isShort := len(o.running(svc.Spec.Name)) != svc.Spec.Replicas
		return svc.Stack == officeStack && (svc.Update.Running() || isShort || slices.ContainsFunc(find.Tasks(o.state, svc.ID), o.isUnfinished))
	}
	return o.within(restTime, func() bool {
		return !o.hasFault() && !o.hasLaggard() && !slices.ContainsFunc(api.Sorted(o.state.Services), isBusy)
	})
}

func removeOffice(s *step) {
	if s.serviceWhere(func(svc *api.Service) bool { return svc.Stack == officeStack }) != nil {
		s.orch("stack rm %s", officeStack)
	}
}

func watchOffice(*world) watcher { return watcher{mend: removeOffice} }

func (o *office) line(format string, args ...any) *command {
	return &command{door: o.anyDoor(), args: strings.Fields(fmt.Sprintf(format, args...))}
}

func (o *office) deployCommand(f officeFile, flags ...string) *command {
	c := o.line("deploy -c - %s %s %s", when(!f.noVariables, "--env-file "+officeVariables), strings.Join(flags, " "), officeStack)
	c.stdin = f.write()
	return c
}
