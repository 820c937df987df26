package risk

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The policy of new backups.
const (
	backupEvery = time.Hour
	backupKeep  = 14 * 24 * time.Hour
)

// MirrorOffer is the mirror that a deploy would accept for a plain volume.
type MirrorOffer struct {
	Size, Data int64 // in bytes
	// Refusal says why the volume cannot have a mirror. The other fields are then zero.
	Refusal string
}

// stackVolume is a volume with the services of one stack that mount it.
type stackVolume struct {
	mount   api.Mount
	users   []*api.Service
	writers []*api.Service // once for each writable mount
}

// volumesOf returns the volumes of a stack whose data is on a node, by name.
func volumesOf(snap *api.Snapshot, stack string) []*stackVolume {
	all, shared := map[string]*stackVolume{}, snap.SharedVolumes()
	for _, svc := range find.Services(snap, stack) {
		for _, m := range svc.Spec.Task.Mounts {
			if isTemporary(svc) || !m.NamedVolume() || m.IsCache() || shared.Has(&m, m.Source) {
				continue
			}
			v := cmp.Or(all[m.Source], &stackVolume{mount: m})
			all[m.Source], v.users = v, append(v.users, svc)
			if !m.ReadOnly {
				v.writers = append(v.writers, svc)
			}
		}
	}
	return api.Sorted(all)
}

func (v *stackVolume) accepts(kind api.RiskKind) bool {
	key := api.RiskKey{Kind: kind, Volume: v.mount.Source}
	return !slices.ContainsFunc(v.users, func(svc *api.Service) bool { return !accepts(svc, key) })
}

// server returns the only writer of the volume, or nil, and which database that is. A dump would lack the files of other
// writers, and those may not flush.
func (v *stackVolume) server() (*api.Service, database.Protection) {
	if len(v.writers) != 1 || v.writers[0].Spec.Mode.Job() {
		return nil, database.Protection{}
	}
	return v.writers[0], database.Recognize(&v.writers[0].Spec.Task).ProtectionOn(v.mount.Source)
}

// Unmirrored returns the volumes of a stack for which Override needs an offer.
func Unmirrored(snap *api.Snapshot, stack string) (names []string) {
	for _, v := range volumesOf(snap, stack) {
		if api.Mirrors.Encoded(snap)[v.mount.Source] == nil && isOwnData(v.mount) && !v.accepts(api.RiskDataLoss) {
			names = append(names, v.mount.Source)
		}
	}
	return names
}

// override writes the compose file of one stack.
type override struct {
	Input
	stack   string
	offers  map[string]MirrorOffer
	records *volume.Records
}

// Override returns a compose file that mends the risks of a stack, as far as a file can. It repeats what an earlier
// such file has set, so it can replace that file. The conversion and the report must be those of the stack.
func Override(in Input, stack string, converted Conversion, offers map[string]MirrorOffer, report *api.RiskReport) string {
	in.Snapshot = converted.Snapshot
	o := override{in, stack, offers, volume.Read(in.Snapshot)}
	file := yamlLines{
		"# Protects the stack " + stack + " against the loss of a machine. Save it as safe.yaml,",
		"# commit it, and deploy it after all your other files:",
		"#",
		"#   orch deploy -c YOUR_FILE -c safe.yaml " + shell.Word(stack),
		"",
	}
	for _, why := range converted.left {
		file.comment("This file cannot protect all data. %s.", why)
	}
	if services := o.services(); len(services) > 0 {
		file.nest("services", services)
	}
	var volumes yamlLines
	for _, v := range volumesOf(in.Snapshot, stack) {
		volumes = append(volumes, o.volume(v)...)
	}
	if volumes.hasKeys() {
		file.nest("volumes", volumes)
	} else {
		file = slices.Concat(file, volumes, yamlLines{"volumes: {}"})
	}
	return strings.Join(append(file, o.suggestions(report)...), "\n") + "\n"
}

// volume returns the entry of a volume, or only comments if no key would help.
func (o override) volume(v *stackVolume) (lines yamlLines) {
	name := v.mount.Source
	if !isOwnData(v.mount) {
		lines.comment("%s has a driver or driver_opts, so orch can neither mirror it nor back it up.", name)
		return lines
	}
	settings := slices.Concat(o.mirror(v), o.backup(v))
	if !settings.hasKeys() && !o.replacesFiles(name) {
		return settings
	}
	entry := o.origin(name)
	key, needsName := o.volumeKey(name)
	if needsName {
		entry.set("name", name)
	}
	if settings.hasKeys() {
		entry.nest("x-orch", append(o.doubts(v), settings...))
	} else {
		entry = append(entry, settings...)
	}
	lines.nest(key, entry)
	return lines
}

// doubts returns comments on data that may not be in a volume.
func (o override) doubts(v *stackVolume) (lines yamlLines) {
	if why := v.whyInVain(o.Snapshot); why != "" && o.records.Mirror(v.mount.Source) != nil {
		lines.comment("The mirror cannot take over: %s.", why)
	}
	if savesOnlySnapshots(v.users[0], &v.mount) {
		lines.comment("A backup has each write of %s. For a mirror to have them too, %s.", v.users[0].Spec.Name, logEachWrite)
	}
	if question := questionOnFiles(o.Snapshot, v.users[0], &v.mount); question != "" {
		lines.comment("orch cannot know %s.", question)
	}
	return lines
}

var notInKey = regexp.MustCompile(`[^\w.-]+`)

func (o override) mirror(v *stackVolume) (lines yamlLines) {
	name := v.mount.Source
	server, product := v.server()
	offer, isOffered := o.offers[name]
	refusal := cmp.Or(v.whyInVain(o.Snapshot), offer.Refusal)
	spec := api.MirrorSpec{Size: offer.Size, SelfFlush: product.FlushesCommits}
	switch m := o.records.Mirror(name); {
	case m != nil && m.Stack != o.stack:
		lines.comment("%s has its mirror from the stack %s.", name, m.Stack)
		return lines
	case m != nil:
		spec = m.MirrorSpec
		lines.comment("The volume has this mirror already.")
	case !isOffered:
		lines.comment("%s gets no mirror, because its risk is accepted.", name)
		return lines
	case refusal != "":
		lines.comment("%s gets no mirror: %s.", name, refusal)
		return lines
	default:
		lines.comment("A second node has a copy, and takes over. The tasks stop once, while %s are copied.", overview.Bytes(offer.Data))
	}
	lines = append(lines, "copies: 2")
	lines.comment("Both nodes reserve this much. The size can grow later, but not shrink.")
	lines = append(lines, "size: "+sizeText(spec.Size))
	switch {
	case spec.SelfFlush && product.FlushesCommits:
		lines.comment("%s flushes each commit, which then waits for both disks. A failover loses about a second of other writes.", server.Spec.Name)
	case spec.SelfFlush:
		lines.comment("A failover loses about a second of the writes that were not flushed.")
	default:
		lines.comment("A failover loses nothing. Each write waits for both disks, so many small files are slow: unpacking WordPress takes 40 s or more. " +
			"With flush: self it takes about 1 s, but a failover loses about a second of the writes that were not flushed.")
		return append(lines, "flush: always")
	}
	return append(lines, "flush: self")
}

func sizeText(bytes int64) string {
	if bytes%(1<<30) == 0 {
		return fmt.Sprintf("%dg", bytes>>30)
	}
	return fmt.Sprintf("%dm", bytes>>20)
}

func (o override) backup(v *stackVolume) (lines yamlLines) {
	name := v.mount.Source
	server, product := v.server()
	policy := api.BackupPolicy{Volume: name, Store: o.bestStore(v), Every: backupEvery, Keep: backupKeep}
	if product.Dump != "" {
		policy.Dump = &api.Dump{Kind: product.Dump}
	}
	switch present, owner := o.policyOf(name); {
	case present != nil:
		policy.Store = present.Store
		if owner != o.stack || !reflect.DeepEqual(*present, policy) {
			lines.comment("%s has backups from a file of the stack %s: %s. Keep those keys.", name, owner, present)
			return lines
		}
	case v.accepts(api.RiskNoBackup):
		lines.comment("%s gets no backups, because that risk is accepted.", name)
		return lines
	case v.isMissed(o.Snapshot):
		lines.comment("%s gets no backups, because the database is not in it.", name)
		return lines
	case policy.Store == "":
		lines.comment("%s gets no backups, because there is no store for it. Run %s, and print this file again.", name, createStore)
		return lines
	}
	var keys yamlLines
	keys.set("to", policy.Store)
	keys.comment("A restore loses up to this much.")
	keys = append(keys, "every: "+api.FormatPeriod(policy.Every))
	keys.comment("The store holds the data once, and all changes of this time.")
	keys = append(keys, "keep: "+api.FormatPeriod(policy.Keep))
	if policy.Dump == nil {
		lines.comment("Backups undo mistakes, and outlive all machines. Tasks may pause while changed files are read.")
	} else {
		lines.comment("Backups undo mistakes, and outlive all machines.")
		keys.comment("Each dump reads the whole database, which goes on serving.")
		keys.set("dump", string(policy.Dump.Kind))
		keys.set("service", keyOf(server))
	}
	lines.nest("backup", keys)
	return lines
}

// keyOf returns the name of a service in its compose file.
func keyOf(svc *api.Service) string { return strings.TrimPrefix(svc.Spec.Name, svc.Stack+"_") }

// policyOf returns the backup policy of a mount's source, and the stack that has set it. The policy may be nil.
func (o override) policyOf(source string) (_ *api.BackupPolicy, stack string) {
	for _, svc := range slices.Concat(find.Services(o.Snapshot, o.stack), find.Services(o.Snapshot, "")) {
		if i := slices.IndexFunc(svc.Spec.Backups, func(p api.BackupPolicy) bool { return p.Volume == source }); i >= 0 {
			return &svc.Spec.Backups[i], svc.Stack
		}
	}
	return nil, ""
}

// bestStore returns the first store outside the cluster, or else the first one. It returns "" if there is none. A
// store's own volume cannot be backed up into that store.
func (o override) bestStore(v *stackVolume) string {
	stores := slices.DeleteFunc(slices.Clone(o.Stores), func(s Store) bool {
		return slices.ContainsFunc(v.users, func(svc *api.Service) bool { return svc.Spec.Name == s.Service })
	})
	if len(stores) == 0 {
		return ""
	}
	outside := slices.IndexFunc(stores, func(s Store) bool { return s.Node == "" && !s.Unsure })
	return stores[max(outside, 0)].Name
}

// suggestions returns comments with second replicas. Only the user knows whether a program may run twice.
func (o override) suggestions(report *api.RiskReport) (lines yamlLines) {
	var services, suggested yamlLines
	for _, r := range overview.OpenRisks(report) {
		if svc := o.Snapshot.ServiceByName(r.Service); svc != nil && r.Fix == secondReplica {
			services.nest(keyOf(svc), yamlLines{"deploy: {replicas: 2}"})
		}
	}
	if len(services) == 0 {
		return nil
	}
	suggested.nest("services", services)
	lines = append(lines, "")
	lines.comment("A second replica keeps a service up, and needs as much memory as the first. Add it only if the program may run twice, and keeps no sessions in its memory:")
	lines = append(lines, "#")
	for _, line := range suggested {
		lines = append(lines, "# "+line)
	}
	return lines
}
