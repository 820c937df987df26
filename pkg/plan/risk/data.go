package risk

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// lostData is the data that only the lost machine has.
type lostData struct {
	*loss
	records   *volume.Records
	databases *database.State
	homes     *home.State
	copies    []*volume.Copy
}

func (l *loss) lostData() lostData {
	d := lostData{loss: l, records: volume.Read(l.Snapshot), databases: database.Read(l.Snapshot, nil), homes: home.Read(l.Snapshot)}
	if l.handsOver {
		return d
	}
	for _, c := range d.records.LostWith(l.node) {
		v := d.records.Get(c.Volume)
		if lost := cmp.Or(v.LastUsedOn(c.Node, c.Slot), v.Current(c.Slot)); lost != nil {
			d.copies = append(d.copies, lost)
		}
	}
	for _, v := range d.records.All() { // a node may leave with the volumes of global services, but they are data too
		for i := range v.Copies {
			if c := &v.Copies[i]; c.Slot == 0 && c.Node == l.node.ID && !c.Abandoned && !d.records.IsCache(v.Name) {
				d.copies = append(d.copies, c)
			}
		}
	}
	return d
}

// risksOf returns the data that a service loses. staysDown says whether the rehearsal has left it without a serving task.
func (d lostData) risksOf(svc *api.Service, staysDown bool) (risks []api.Risk) {
	add := func(data string, r *api.Risk) {
		r.Volume = data
		if !slices.ContainsFunc(risks, func(o api.Risk) bool { return o.Volume == data }) {
			risks = append(risks, *r)
		}
	}
	misplaced := d.misplacedOn(svc)
	if misplaced != nil && (!d.handsOver || !misplaced.InVolume) { // after a reboot, its task returns to an anonymous volume
		add(cmp.Or(misplaced.Path, misplaced.Mount.Target), lostMisplaced(svc, misplaced, staysDown))
	}
	for i := range svc.Spec.Task.Mounts {
		m := &svc.Spec.Task.Mounts[i]
		for _, c := range d.copies {
			if d.uses(svc, m, c) && !isInVain(m, misplaced) {
				add(c.Volume, d.lostCopy(svc, c, staysDown))
			}
		}
		if r := d.lostMemory(svc, m); r != nil {
			add(m.Source, r)
		}
		if d.servesFiles(m) {
			add(m.Source, d.lostFileServer(svc, m))
		}
	}
	for _, h := range d.homes.Written(svc) {
		if h.Node == d.node.ID && !d.handsOver && !h.IsAnonymous() && (misplaced == nil || misplaced.Mount.Source != h.Path) {
			add(h.Path, lostPath(svc, h.Path, staysDown))
		}
	}
	if !d.hit[svc.ID] || change.Completes(d.Snapshot, svc) {
		return risks
	}
	// The other data does not keep a task on its node. So even a reboot parts them, if the task moves.
	if d.handsOver && (staysDown || svc.Spec.Mode.Global()) {
		return risks
	}
	if path := database.NodePathOf(&svc.Spec); d.isOnlyIn(svc, path) && misplaced == nil {
		add(path, lostPath(svc, path, staysDown))
	}
	for _, path := range change.WritablePaths(&svc.Spec) { // for a loss, this is an open question; a reboot can still ask
		if d.handsOver && !home.IsOfSystem(path) && !slices.Contains(svc.SharedPaths, path) {
			add(path, riskOf(svc, api.RiskDataLoss, "moves to another node, which may lack its files in "+path, overrideFix(svc)))
		}
	}
	for _, t := range d.served[svc.ID] {
		if targets := string(t.Status.AnonymousData()); t.NodeID == d.node.ID && targets != "" {
			r := riskOf(svc, api.RiskDataLoss, "loses its data in the anonymous volume "+targets, overrideFix(svc))
			if r.StaysDown = staysDown && slices.ContainsFunc(d.homes.Written(svc), (*home.Home).IsAnonymous); r.StaysDown {
				r.Then = svc.Spec.Name + " is down, and its data in the anonymous volume " + targets + " is gone"
			}
			add(targets, r)
		}
	}
	return risks
}

// lostPath describes the loss of a node's directory.
func lostPath(svc *api.Service, path string, staysDown bool) *api.Risk {
	r := riskOf(svc, api.RiskDataLoss, "loses its data in the node's path "+path, overrideFix(svc))
	if r.StaysDown = staysDown; staysDown {
		r.Then = svc.Spec.Name + " is down, and its data in the node's path " + path + " is gone"
	}
	return r
}

// isOnlyIn reports whether a database's path is the node's own, and no named volume with a row of its own.
func (d lostData) isOnlyIn(svc *api.Service, path string) bool {
	if path == "" || slices.Contains(svc.SharedPaths, path) {
		return false
	}
	data, _ := database.RecognizeService(&svc.Spec).Files()
	return !slices.ContainsFunc(d.copies, func(c *volume.Copy) bool { return d.uses(svc, data.Mount, c) })
}

// misplacedOn returns the service's misplaced database on the lost machine, or nil.
func (d lostData) misplacedOn(svc *api.Service) *database.Misplaced {
	for _, m := range d.databases.MisplacedOf(svc) {
		if m.Node == d.node.ID {
			return m
		}
	}
	return nil
}

// lostMisplaced describes the loss of a database that its volume's mirror and backups lack.
func lostMisplaced(svc *api.Service, m *database.Misplaced, staysDown bool) *api.Risk {
	gone := "loses its database"
	if staysDown {
		gone = "is down, and its database is gone"
	}
	r := riskOf(svc, api.RiskDataLoss, gone+": that is "+m.Where(), m.Fix()+": see `orch doctor`")
	r.StaysDown = staysDown
	return r
}

// uses reports whether a service's mount is a copy, in a slot that the service has. A service that is scaled to
// zero still has its first slot.
func (d lostData) uses(svc *api.Service, m *api.Mount, c *volume.Copy) bool {
	if !m.NamedVolume() || volume.TaskOf(svc, c.Slot, d.node.ID).Fill(m.Source, d.node) != c.Volume {
		return false
	}
	if c.Slot == 0 { // an old task may stay on a node that a paused update excludes
		return d.hit[svc.ID] || find.Suits(&svc.Spec.Placement, d.node)
	}
	isElsewhere := func(o volume.Copy) bool {
		return o.Slot == c.Slot && o.Node != c.Node && !o.Abandoned && slices.Contains(o.Services, svc.ID)
	}
	hasOwnCopy := !d.records.IsMirrored(c.Volume) && slices.ContainsFunc(d.records.Get(c.Volume).Copies, isElsewhere)
	return c.Slot <= max(svc.Spec.Replicas, 1) && !hasOwnCopy
}

// lostCopy describes the loss of a volume's only current copy.
func (d lostData) lostCopy(svc *api.Service, c *volume.Copy, staysDown bool) *api.Risk {
	gone, restored := "loses data", "needs a restore"
	if staysDown {
		gone, restored = "is down, and its data is gone", "is down until a restore"
	}
	var then string
	b := d.records.BackupOf(c)
	switch {
	case b == nil:
		then = fmt.Sprintf("%s: no backup of %s", gone, c.Volume)
	case slices.ContainsFunc(d.Stores, func(s Store) bool { return s.Name == b.Store && s.Node == d.node.ID }):
		then = fmt.Sprintf("%s: the backups of %s are on the same machine", gone, c.Volume)
	case b.IsEmpty(), b.HadNoFiles() && !b.At.Equal(c.Base): // a restored dump has filled the volume
		then = restored + ", but " + withoutFiles(d.Input, b)
	default:
		then = fmt.Sprintf("%s, which loses the last %s of %s", restored, overview.Duration(d.Now.Sub(b.At)), c.Volume)
	}
	r := riskOf(svc, api.RiskDataLoss, then, d.plainVolumeFix(svc, b != nil))
	r.StaysDown = staysDown
	if m := d.records.Mirror(c.Volume); m != nil {
		r.Fix, r.Passing = d.mirrorFix(m)
	}
	return r
}

// withoutFiles describes a last backup whose volume had no files.
func withoutFiles(in Input, b *api.VolumeBackup) string {
	text := "the last backup of " + b.Volume + " is empty"
	if b.Dump != "" {
		text = b.Volume + " is empty, so its dump cannot be restored until the volume is mounted at the data directory"
	}
	if earlier := volume.LastWithFiles(in.Snapshot, b); earlier != nil {
		text += "; the last backup with files is " + overview.Duration(in.Now.Sub(earlier.At)) + " old"
	}
	return text
}

// mirrorFix says how a mirror gets a second current copy, and whether that only takes time.
func (d lostData) mirrorFix(m *api.Mirror) (fix string, passing bool) {
	switch second := d.Snapshot.Nodes[cmp.Or(m.Next, m.Second.Node)]; {
	case d.node.State != api.NodeReady:
		return "bring " + d.node.Hostname + " back", false
	case second == nil, second.ID == d.node.ID, len(m.Faults) > 0, volume.InDoubt(d.Snapshot, m):
		return "its mirror has one current copy: see `orch doctor`", false
	case second.State != api.NodeReady:
		return "wait for " + second.Hostname + ", which has the second copy", false
	default:
		return fmt.Sprintf("wait for the copy on %s (%d%%)", second.Hostname, volume.StatusOf(d.Snapshot, m).Filled), true
	}
}

// overrideFix says how a service's volumes get protection.
func overrideFix(svc *api.Service) string {
	if svc.Stack == "" {
		return "deploy it from a compose file, with x-orch.copies and backup"
	}
	return "`orch risks " + svc.Stack + " --compose`"
}

// servesFiles reports whether the lost machine is the file server of a volume.
func (d lostData) servesFiles(m *api.Mount) bool {
	host := fileServerOf(m)
	return host != "" && IsCalled(d.node, host)
}

// lostFileServer describes a volume that the planners take for safe, because every node can mount it.
func (d lostData) lostFileServer(svc *api.Service, m *api.Mount) *api.Risk {
	const fix = "a file server outside the cluster, or a mirrored volume"
	why := "the file server of " + m.Source + " is on that machine"
	if d.handsOver {
		return staysDown(svc, why, fix)
	}
	r := riskOf(svc, api.RiskDataLoss, "is down, and its data is gone: "+why, fix)
	r.StaysDown = true
	return r
}

// fileServerOf returns the host of a volume on NFS or CIFS, or "".
func fileServerOf(m *api.Mount) string {
	if !api.OnFileServer(m.Driver, m.DriverOptions) {
		return ""
	}
	for option := range strings.SplitSeq(m.DriverOptions["o"], ",") {
		if addr, is := strings.CutPrefix(option, "addr="); is {
			return addr
		}
	}
	host, _, _ := strings.Cut(strings.TrimPrefix(m.DriverOptions["device"], "//"), "/") // //HOST/SHARE or HOST:/PATH
	return strings.TrimSuffix(host, ":")
}

// IsCalled reports whether a host is a node's name or address.
func IsCalled(n *api.Node, host string) bool {
	return strings.EqualFold(host, n.Hostname) || host == n.Addr.String()
}

func (l *loss) lostStores() (risks []api.Risk) {
	for _, s := range l.Stores {
		if s.Node == l.node.ID && !l.handsOver {
			risks = append(risks, api.Risk{
				RiskKey: api.RiskKey{Kind: api.RiskStoreLoss, Store: s.Name},
				Then:    "the backups in the store " + s.Name + " are gone", Fix: "a store outside the cluster",
			})
		}
	}
	return risks
}
