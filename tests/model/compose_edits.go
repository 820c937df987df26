package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// newFile draws the first version of a stack's file.
func (s *step) newFile(stack string) *composeFile {
	f := &composeFile{stack: stack, volumes: []composeVolume{{key: "data"}, {key: "uploads"}}}
	for _, p := range parts {
		if s.chance(map[part]int{partDB: 85, partMigrate: 15, partWeb: 90, partWorker: 30, partProxy: 10}[p]) {
			s.addService(f, p)
		}
	}
	for i := range f.volumes {
		if s.chance(75) {
			f.volumes[i].backup = s.drawPolicy()
		}
		if s.chance(30) {
			s.editVolume(f, &f.volumes[i])
		}
	}
	if s.chance(50) {
		s.editJobs(f)
	}
	f.removeFlaws()
	s.repair(f)
	s.drawMirrors(f, 50)
	return f
}

// edited returns the next version of a file.
func (s *step) edited(old *composeFile) *composeFile {
	f := old.clone()
	if s.chance(80) {
		f.removeFlaws()
	}
	for range 1 + s.IntN(3) {
		svc := &f.services[s.IntN(len(f.services))]
		switch n := s.IntN(100); {
		case n < 30:
			svc.release++
		case n < 65:
			s.editService(f, svc)
		case n < 69:
			svc.renamed++
		case n < 75:
			s.addService(f, oneOf(s, parts...))
		case n < 78 && len(f.services) > 1:
			dropped := svc.part
			f.services = slices.DeleteFunc(f.services, func(other composeService) bool { return other.part == dropped })
		case n < 83:
			s.addFlaw(svc)
		case n < 89:
			s.editVolume(f, &f.volumes[s.IntN(len(f.volumes))])
		case n < 95:
			s.editJobs(f)
		default:
			oneOf(s, func() { f.password++ }, func() { f.settings++ }, func() { f.encrypted = !f.encrypted })()
		}
	}
	s.repair(f)
	s.drawMirrors(f, 20)
	return f
}

// addService adds a part, unless the file has it.
func (s *step) addService(f *composeFile, p part) {
	if f.service(p) != nil {
		return
	}
	svc := composeService{part: p, release: 1, replicas: 1}
	switch p {
	case partDB:
		svc.volume, svc.singleton, svc.health = "data", s.chance(50), s.chance(40)
	case partMigrate:
		svc.command, svc.mode, svc.needs = "true", oneOf(s, "replicated-job", "replicated-job", "global-job"), partDB
	case partWeb:
		svc.replicas, svc.update = 1+s.IntN(3), s.drawUpdate("pause", "rollback", "continue")
		svc.port, svc.route = s.maybe(70, s.drawPort(f, p)), s.maybe(30, s.drawRoute(f))
		svc.canary, svc.needs = s.maybe(30, s.drawCanary()), oneOf(s, "", partDB, partMigrate)
	case partWorker:
		svc.volume, svc.singleton = s.maybe(40, "uploads"), s.chance(30)
	case partProxy:
	}
	for range s.IntN(4) {
		s.editService(f, &svc)
	}
	f.services = append(f.services, svc)
	slices.SortFunc(f.services, func(a, b composeService) int { return slices.Index(parts, a.part) - slices.Index(parts, b.part) })
}

// editService draws one key anew.
func (s *step) editService(f *composeFile, svc *composeService) {
	oneOf(s,
		func() { svc.setting++ },
		func() { svc.replicas = oneOf(s, 0, 1, 1, 2, 2, 3, 4) },
		func() { svc.replicas = oneOf(s, 1, 2, 3) },
		func() { svc.mode = s.maybe(40, "global") },
		func() { svc.singleton = !svc.singleton },
		func() { svc.placement = s.maybe(75, s.drawPlacement()) },
		func() { svc.memory = oneOf(s, "", "64M", "1G", "1500M") },
		func() {
			svc.restart = oneOf(s, "", "{condition: on-failure}", "{condition: none}", "{max_attempts: 2}", "{delay: 1s, max_attempts: 3, window: 1m}")
		},
		func() { svc.update = s.drawUpdate("pause", "rollback", "continue") },
		func() { svc.rollback = s.drawUpdate("pause", "continue") },
		func() { svc.canary = s.maybe(70, s.drawCanary()) },
		func() { svc.grace = oneOf(s, "", "1s", "20s") },
		func() { svc.health = !svc.health },
		func() {
			svc.needs = append([]part{""}, parts...)[s.IntN(slices.Index(parts, svc.part)+1)]
			svc.condition = s.maybe(50, string(api.DependencyHealthy))
		},
		func() { svc.port = s.maybe(75, s.drawPort(f, svc.part)) },
		func() { svc.route = s.maybe(70, s.drawRoute(f)) },
		func() { svc.network = oneOf(s, "", "back", "back", sharedNetwork) },
		func() { svc.dnsrr, svc.host = s.chance(30), s.chance(20) },
		func() { svc.secret = oneOf(s, "", "password", "password", sharedSecret) },
		func() { svc.config = oneOf(s, "", "settings", "settings", sharedConfig) },
		func() { svc.volume, svc.readOnly = oneOf(s, "", "uploads", "uploads", "data"), s.chance(30) },
		func() { svc.preStart = oneOf(s, "", "true", "sleep 3") },
		func() { svc.perReplica = oneOf(s, "", "true", "sleep 2") },
		func() {
			svc.postStart, svc.preStop = oneOf(s, "", "true", "sleep 2"), oneOf(s, "", "true", "sleep 30", "false")
		},
	)()
}

// Values that keep a service from running.
const (
	nowhere       = "{constraints: [node.hostname==nowhere]}"
	tooMuchMemory = "100G"
	failing       = "false"
)

// addFlaw makes a mistake.
func (s *step) addFlaw(svc *composeService) {
	oneOf(s,
		func() { svc.flaw = tagCrash },
		func() { svc.flaw = oneOf(s, tagCrash, tagStubborn, tagMissing) },
		func() { svc.flaw, svc.health = tagSick, true },
		func() { *oneOf(s, &svc.preStart, &svc.perReplica, &svc.postStart) = failing },
		func() { oneOf(s, func() { svc.placement = nowhere }, func() { svc.memory = tooMuchMemory })() },
	)()
}

func (f *composeFile) removeFlaws() {
	for i := range f.services {
		svc := &f.services[i]
		svc.flaw = ""
		for _, value := range []*string{&svc.preStart, &svc.perReplica, &svc.postStart, &svc.placement, &svc.memory} {
			*value = when(*value != failing && *value != nowhere && *value != tooMuchMemory, *value)
		}
	}
}

func (s *step) drawPlacement() string {
	return oneOf(s, "{constraints: [node.hostname==n1]}", fmt.Sprintf("{constraints: [node.hostname==%v]}", pick(s, s.machines)),
		"{constraints: [node.hostname!=n2]}", "{constraints: [node.role==manager]}", "{max_replicas_per_node: 2}",
		"{preferences: [{spread: node.labels.zone}]}")
}

func (s *step) drawUpdate(actions ...string) string {
	return mapping("order", s.maybe(60, "start-first"), "parallelism", oneOf(s, "", "", "0", "2"), "delay", s.maybe(20, "2s"),
		"failure_action", s.maybe(60, oneOf(s, actions...)), "monitor", oneOf(s, "", "", "2s", "0s"), "max_failure_ratio", s.maybe(10, "0.5"))
}

func (s *step) drawCanary() string { return oneOf(s, "10%", "50%", "{share: 20%, wait: 5s}") }

// drawPort seldom takes a port that another service may have.
func (s *step) drawPort(f *composeFile, p part) string {
	own := 8000 + 100*slices.Index(stackNames, f.stack) + 10*slices.Index(parts, p) + s.IntN(2)
	published := oneOf(s, own, own, own, own, own, own, 9000)
	return oneOf(s, fmt.Sprintf(`"%d:80"`, published), fmt.Sprintf(`"%d:80"`, published), fmt.Sprintf(`"%d:80/udp"`, published), `"80"`,
		oneOf(s, fmt.Sprintf("{target: 80, published: %d, mode: host}", published), "{target: 80, mode: host}"))
}

func (s *step) drawRoute(f *composeFile) string {
	host := oneOf(s, f.stack, f.stack, f.stack, "www") + ".example.com"
	return mapping("host", host, "port", "80", "path", s.maybe(40, oneOf(s, "/api", "/admin")), "plain", s.maybe(70, "true"))
}

func (s *step) drawPolicy() backupPolicy {
	return backupPolicy{
		to: oneOf(s, "offsite", "offsite", "spare"), every: oneOf(s, "30s", "2m", "1h", "1d"), keep: oneOf(s, "", "2h", "1d"),
		dump: oneOf(s, "", "", "postgres", "{command: [dump], load: [load]}"), verify: s.maybe(15, "1d"),
	}
}

func (s *step) editVolume(f *composeFile, v *composeVolume) {
	oneOf(s,
		func() { v.backup = s.drawPolicy() },
		func() { v.backup = oneOf(s, s.drawPolicy(), backupPolicy{}) },
		func() { v.many = !v.many },
		func() { v.name = oneOf(s, "", "common_"+v.key, f.stack+"_"+v.key+"-{{.Task.Slot}}") },
	)()
}

// editJobs adds, replaces or drops a job.
func (s *step) editJobs(f *composeFile) {
	name, had := oneOf(s, "report", "report", "cleanup"), len(f.jobs)
	f.jobs = slices.DeleteFunc(f.jobs, func(job composeJob) bool { return job.name == name })
	if len(f.jobs) < had && s.chance(25) {
		return
	}
	f.jobs = append(f.jobs, composeJob{
		name: name, release: 1 + s.IntN(2), command: oneOf(s, "true", "true", "sleep 5", "sleep 70", failing),
		cron:     oneOf(s, "", "* * * * *", "* * * * *", "*/2 * * * *", "@hourly", "30 2 * * *"),
		schedule: oneOf(s, "", "", "concurrency: queue", "missed_fires: skip", "timezone: Europe/Paris"),
		timeout:  s.maybe(20, "30s"), needs: oneOf(s, "", "", partDB), volume: s.maybe(15, oneOf(s, "uploads", "data")),
		noManual: s.chance(15),
	})
}

// repair removes what a deploy would refuse for certain.
func (s *step) repair(f *composeFile) {
	if web := f.service(partWeb); web == nil || web.host {
		f.services = slices.DeleteFunc(f.services, func(svc composeService) bool { return svc.part == partProxy })
	}
	if len(f.services) == 0 {
		s.addService(f, partWeb)
	}
	routes := map[string]bool{}
	for i := range f.services {
		svc := &f.services[i]
		f.repairService(svc)
		s.dropAbsent(svc)
		site, _, _ := strings.Cut(strings.TrimSuffix(svc.route, "}"), ", plain")
		svc.route, routes[site] = when(!routes[site], svc.route), true
	}
	for i := range f.volumes {
		v := &f.volumes[i]
		if (api.RecordKind[struct{}]{Name: "backup store"}).Encoded(s.state)[v.backup.to] == nil {
			v.backup = backupPolicy{}
		}
		v.backup.dump = when(v.key == "data" && f.writersOf(v.key) == 1 && f.service(partDB) != nil, v.backup.dump)
	}
}

func (f *composeFile) repairService(svc *composeService) {
	switch svc.part {
	case partDB:
		svc.volume, svc.readOnly = "data", false
	case partMigrate:
		svc.mode = cmp.Or(strings.TrimSuffix(svc.mode, "-job"), "replicated") + "-job"
		svc.singleton, svc.health, svc.port, svc.route, svc.canary, svc.update, svc.rollback = false, false, "", "", "", "", ""
		svc.preStart, svc.postStart, svc.preStop, svc.restart = "", "", "", when(svc.restart != "", "{condition: on-failure, max_attempts: 2}")
	case partProxy:
		svc.mode, svc.singleton, svc.host, svc.needs, svc.preStart = "", false, false, "", ""
	case partWeb, partWorker:
	}
	if svc.host || svc.part == partProxy {
		svc.port, svc.route, svc.network, svc.dnsrr, svc.canary = "", "", "", false, ""
	}
	if svc.singleton {
		svc.mode, svc.replicas = "", min(svc.replicas, 1)
	}
	hostPort := strings.Contains(svc.port, "host")
	svc.dnsrr = svc.dnsrr && (svc.port == "" || hostPort)
	writesAlone := svc.volume != "" && !svc.readOnly && !f.volume(svc.volume).many
	hasSidecar := svc.part == partWeb && f.service(partProxy) != nil
	svc.canary = when(!svc.singleton && !svc.dnsrr && !hostPort && !writesAlone && !hasSidecar, svc.canary)
	switch other := f.service(svc.needs); {
	case svc.needs == partMigrate:
		svc.condition = string(api.DependencyCompleted)
	case other == nil || !other.health || svc.condition == string(api.DependencyCompleted):
		svc.condition = ""
	}
}

// dropAbsent removes the uses of external objects that the cluster lacks.
func (s *step) dropAbsent(svc *composeService) {
	exists := map[string]bool{"back": true, "password": true, "settings": true}
	for _, n := range s.state.Networks {
		exists[n.Name] = true
	}
	for _, file := range s.state.Files {
		exists[file.Name] = true
	}
	for _, name := range []*string{&svc.network, &svc.secret, &svc.config} {
		*name = when(exists[*name], *name)
	}
}

// writersOf counts the services and jobs that may write to a volume.
func (f *composeFile) writersOf(key string) (n int) {
	for _, svc := range f.services {
		if svc.volume == key && !svc.readOnly {
			n++
		}
	}
	for _, job := range f.jobs {
		if job.volume == key {
			n++
		}
	}
	return n
}
