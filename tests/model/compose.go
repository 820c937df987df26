package model

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// composeFile is one version of a stack's file. Throughout, a zero value leaves its key out.
type composeFile struct {
	stack    string
	services []composeService // in the order of parts
	jobs     []composeJob
	volumes  []composeVolume

	password, settings int  // the versions of the secret's and the config's content
	encrypted          bool // the network "back"
}

// part is what a service is for. It outlives the service's name.
type part string

const (
	partDB      part = "db"      // has the image db:N, and the volume "data"
	partMigrate part = "migrate" // runs to its end
	partWeb     part = "web"
	partWorker  part = "worker"
	partProxy   part = "proxy" // a sidecar of web
)

// parts are in an order in which each depends only on earlier ones.
var parts = []part{partDB, partMigrate, partWeb, partWorker, partProxy}

type composeService struct {
	part    part
	renamed int
	release int    // the image's tag
	flaw    string // another tag, such as tagCrash
	setting int    // a variable
	command string

	mode      string
	replicas  int
	singleton bool
	placement string
	memory    string
	restart   string
	update    string
	rollback  string
	canary    string
	grace     string
	health    bool
	needs     part
	condition string // of needs

	port       string
	route      string
	network    string // besides default
	dnsrr      bool
	host       bool // has the node's network
	secret     string
	config     string
	volume     string // at /data
	readOnly   bool
	alsoVolume string // at /more

	preStart, perReplica, postStart, preStop string // their commands
}

type composeJob struct {
	name     string
	release  int
	command  string
	cron     string // "": manual
	schedule string // further keys
	noManual bool
	timeout  string
	needs    part
	volume   string
}

type composeVolume struct {
	key    string
	name   string // outside the file
	many   bool   // writers
	backup backupPolicy
	mirror mirrorPolicy
}

type backupPolicy struct{ to, every, keep, dump, verify string }

// The names of what the operator creates by hand, and files call external.
const (
	sharedNetwork = "shared"
	sharedSecret  = "token"
	sharedConfig  = "motd"
)

func (f *composeFile) clone() *composeFile {
	c := *f
	c.services, c.jobs, c.volumes = slices.Clone(f.services), slices.Clone(f.jobs), slices.Clone(f.volumes)
	return &c
}

// service returns nil if the file lacks the part.
func (f *composeFile) service(p part) *composeService {
	if i := slices.IndexFunc(f.services, func(svc composeService) bool { return svc.part == p }); i >= 0 {
		return &f.services[i]
	}
	return nil
}

// volume returns nil if the file lacks the key.
func (f *composeFile) volume(key string) *composeVolume {
	if i := slices.IndexFunc(f.volumes, func(v composeVolume) bool { return v.key == key }); i >= 0 {
		return &f.volumes[i]
	}
	return nil
}

func (svc *composeService) name() string {
	return string(svc.part) + when(svc.renamed > 0, strconv.Itoa(svc.renamed+1))
}

func (svc *composeService) image() string {
	repository := "app"
	if svc.part == partDB {
		repository = "db"
	}
	if svc.flaw != "" {
		return repository + ":" + svc.flaw
	}
	return fmt.Sprint(repository, ":", svc.release)
}

// progressDeadline lets each update end within settleTime.
const progressDeadline = "45s"

// mayWait reports whether an update of the service may run into its deadline.
func (svc *composeService) mayWait() bool {
	return svc.health || svc.needs != "" || svc.preStart != "" || svc.volume != "" || svc.memory != "" || svc.part == partProxy
}

// secretPrefix begins the content of every secret, so that a check can look for leaks.
const secretPrefix = "s3cret-"

// passwordFile is named after its content, so commands that overlap do not disturb each other.
func (f *composeFile) passwordFile() string { return fmt.Sprint(f.stack, "-password-", f.password) }

// write writes the files that the compose file names, and returns its text.
func (f *composeFile) write() string {
	must(os.WriteFile(f.passwordFile(), []byte(secretPrefix+f.passwordFile()), 0o600))
	var services, jobs, volumes []string
	for _, svc := range f.services {
		services = append(services, svc.name(), f.serviceText(&svc))
	}
	for _, job := range f.jobs {
		jobs = append(jobs, job.name, f.jobText(&job))
	}
	body := strings.Join(append(services, jobs...), " ")
	for _, v := range f.volumes {
		volumes = append(volumes, v.key, when(strings.Contains(body, `"`+v.key+":/"), v.text()))
	}
	const external = "{external: true}"
	uses := func(key, name string) bool { return strings.Contains(body, key+": ["+name) }
	return section("services", services...) + section("jobs", jobs...) + section("volumes", volumes...) +
		section("networks",
			"back", when(uses("networks", "back"), "{"+when(f.encrypted, `driver_opts: {encrypted: ""}`)+"}"),
			sharedNetwork, when(uses("networks", sharedNetwork), external)) +
		section("secrets",
			"password", when(uses("secrets", "password"), mapping("file", f.passwordFile())),
			sharedSecret, when(uses("secrets", sharedSecret), external)) +
		section("configs",
			"settings", when(uses("configs", "settings"), mapping("content", fmt.Sprint("version-", f.settings))),
			sharedConfig, when(uses("configs", sharedConfig), external))
}

func (f *composeFile) serviceText(svc *composeService) string {
	networkMode := when(svc.host, "host")
	if svc.part == partProxy {
		networkMode = quoted("service:" + f.service(partWeb).name())
	}
	hook := func(command string) string { return mapping("command", quoted(command)) }
	initStep := when(svc.perReplica != "", mapping("command", quoted(svc.perReplica), "per_replica", "true"))
	counted := !strings.HasPrefix(svc.mode, "global") && svc.part != partProxy
	return mapping(
		"image", quoted(svc.image()),
		"command", quoted(svc.command),
		"environment", when(svc.setting > 0, list(fmt.Sprint("SETTING=", svc.setting))),
		"volumes", list(mountText(svc.volume, svc.readOnly), when(svc.alsoVolume != "", quoted(svc.alsoVolume+":/more"))),
		"ports", list(svc.port),
		"network_mode", networkMode,
		"networks", when(svc.network != "", list(svc.network, "default")),
		"secrets", list(svc.secret),
		"configs", list(svc.config),
		"healthcheck", when(svc.health, "{test: [CMD, check]}"),
		"depends_on", f.dependencyText(svc.needs, svc.condition),
		"stop_grace_period", svc.grace,
		"pre_start", list(hook(svc.preStart), initStep),
		"post_start", list(hook(svc.postStart)),
		"pre_stop", list(hook(svc.preStop)),
		"deploy", mapping(
			"mode", svc.mode,
			"replicas", when(counted && svc.replicas != 1, strconv.Itoa(svc.replicas)),
			"endpoint_mode", when(svc.dnsrr, "dnsrr"),
			"placement", svc.placement,
			"resources", mapping("reservations", mapping("memory", svc.memory)),
			"restart_policy", svc.restart,
			"update_config", svc.update,
			"rollback_config", svc.rollback),
		"x-orch", mapping("singleton", when(svc.singleton, "true"), "canary", svc.canary, "http", svc.route,
			"progress_deadline", when(svc.mayWait(), progressDeadline)))
}

func (f *composeFile) jobText(job *composeJob) string {
	triggers := "{manual: true}"
	if job.cron != "" {
		triggers = fmt.Sprintf("{schedule: [{cron: %q%s}]%s}", job.cron, when(job.schedule != "", ", "+job.schedule), when(job.noManual, ", manual: false"))
	}
	return mapping(
		"image", fmt.Sprintf(`"app:%d"`, job.release),
		"command", quoted(job.command),
		"triggers", triggers,
		"volumes", list(mountText(job.volume, false)),
		"depends_on", f.dependencyText(job.needs, ""),
		"x-orch", mapping("timeout", job.timeout))
}

func (f *composeFile) dependencyText(needs part, condition string) string {
	switch other := f.service(needs); {
	case other == nil:
		return ""
	case condition == "":
		return list(other.name())
	default:
		return mapping(other.name(), mapping("condition", condition))
	}
}

func mountText(volume string, readOnly bool) string {
	return when(volume != "", quoted(volume+":/data"+when(readOnly, ":ro")))
}

func (v *composeVolume) text() string {
	p := v.backup
	backup := when(p.to != "", mapping("to", p.to, "every", p.every, "keep", p.keep, "verify", p.verify, "dump", p.dump))
	extension := mapping(append(v.mirror.keys(), "writers", when(v.many, "many"), "backup", backup)...)
	if text := mapping("name", quoted(v.name), "x-orch", extension); text != "" {
		return text
	}
	return "{}"
}

// The following functions write YAML. Each leaves out what is empty.

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func quoted(text string) string { return when(text != "", strconv.Quote(text)) }

func list(items ...string) string {
	items = slices.DeleteFunc(items, func(item string) bool { return item == "" })
	return when(len(items) > 0, "["+strings.Join(items, ", ")+"]")
}

// mapping takes keys and values in turn.
func mapping(pairs ...string) string {
	lines := entries(pairs)
	return when(len(lines) > 0, "{"+strings.Join(lines, ", ")+"}")
}

// section is a mapping at the top of the file.
func section(name string, pairs ...string) string {
	lines := entries(pairs)
	return when(len(lines) > 0, name+":\n  "+strings.Join(lines, "\n  ")+"\n")
}

func entries(pairs []string) (lines []string) {
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			lines = append(lines, pair[0]+": "+pair[1])
		}
	}
	return lines
}
