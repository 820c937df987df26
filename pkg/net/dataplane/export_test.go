package dataplane

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// UseSpec makes Open use the programs and maps of load, until restore is called.
func UseSpec(load func() (*ebpf.CollectionSpec, error)) (restore func()) {
	own := loadSpec
	loadSpec = load
	return func() { loadSpec = own }
}

// UsePossibleCPUs makes Open size the maps for a machine with so many possible CPUs, until restore is called.
func UsePossibleCPUs(possible uint32) (restore func()) {
	own := countCPUs
	countCPUs = func() (cpus, error) {
		c, err := own()
		return cpus{possible, c.online}, err
	}
	return func() { countCPUs = own }
}

// CPUs returns the numbers of this machine's CPUs.
func CPUs() (possible, online uint32, err error) {
	c, err := countCPUs()
	return c.possible, c.online, err
}

// LoadKeepingMarks returns the programs as they run before Linux 7.3.
func LoadKeepingMarks() (*ebpf.CollectionSpec, error) {
	spec, err := bpf.LoadOrch()
	if err != nil {
		return nil, err
	}
	return spec, spec.Variables[bpf.OrchVarKeepsMarks].Set(true)
}

// LoadOtherLayout returns the programs as another version might have them. Flows lack syn_at there, so their maps are
// converted. Endpoints lack their slot, so the programs of either version must wait for a plan after the other's.
func LoadOtherLayout() (*ebpf.CollectionSpec, error) {
	spec, err := bpf.LoadOrch()
	if err != nil {
		return nil, err
	}
	memberOf(spec.Maps[bpf.OrchMapFlows], "syn_at").Name = "other" // all maps of flows share the type
	memberOf(spec.Maps[bpf.OrchMapEndpoints], "slot").Name = "other"
	return spec, nil
}

// memberOf returns the type information of a member of a map's values.
func memberOf(m *ebpf.MapSpec, name string) *btf.Member {
	members := btf.UnderlyingType(m.Value).(*btf.Struct).Members
	return &members[slices.IndexFunc(members, func(member btf.Member) bool { return member.Name == name })]
}

// dropAll returns a program that drops every packet.
func dropAll() *ebpf.ProgramSpec {
	const shot = 2 // TC_ACT_SHOT of linux/pkt_cls.h
	return &ebpf.ProgramSpec{
		Name: "orch_drop", Type: ebpf.SchedCLS, License: "Dual BSD/GPL",
		Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, shot), asm.Return()},
	}
}

// CloseMergeDevice gives the merge device a filter that drops every packet.
func CloseMergeDevice() error {
	dev, err := findMergeDevice()
	if err != nil {
		return err
	}
	drop, err := ebpf.NewProgram(dropAll())
	if err != nil {
		return err
	}
	defer drop.Close()
	return pins.SetFilter(dev.Index, drop)
}

var sets atomic.Int32

// newPinDir returns a directory for pins that is removed after the test.
func newPinDir(t testing.TB) string {
	dir := fmt.Sprintf("/sys/fs/bpf/dps-%d-%d", os.Getpid(), sets.Add(1))
	t.Cleanup(func() {
		if err := pins.Purge(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// openSet loads programs until the test ends. It attaches none.
func openSet(t testing.TB, spec *ebpf.CollectionSpec) (*pins.Set, error) {
	set, err := pins.Open(newPinDir(t), spec)
	if err == nil {
		t.Cleanup(func() { set.Close() })
	}
	return set, err
}

// Programs returns the loaded programs by name.
func (d *Dataplane) Programs() map[string]*ebpf.Program {
	all := make(map[string]*ebpf.Program)
	for field, program := range reflect.ValueOf(*d.pins.Programs).Fields() {
		all[field.Tag.Get("ebpf")] = program.Interface().(*ebpf.Program)
	}
	return all
}

// BeginSweep begins the work of Run, and returns a function that finishes it.
func (d *Dataplane) BeginSweep() (rest func() (deleted int, err error), err error) {
	passes, err := d.passes()
	return func() (int, error) { return finish(passes) }, err
}

// IsEstablished reports whether a client's UDP flow is in the map that never evicts.
func (d *Dataplane) IsEstablished(client, dest netip.AddrPort) bool {
	key := bpf.OrchFlowKey{
		Client: be32(client.Addr()), Dest: be32(dest.Addr()),
		ClientPort: be16(client.Port()), DestPort: be16(dest.Port()), Proto: unix.IPPROTO_UDP,
	}
	return d.maps[bpf.OrchMapUdpFlows].Lookup(key, new(bpf.OrchFlow)) == nil
}

// HasLongTimeout reports whether a client's TCP flow has the timeout of an established connection.
func (d *Dataplane) HasLongTimeout(client, dest netip.AddrPort) bool {
	t := tracer{view: &view{state: d.ends(), maps: d.maps}, req: api.NetTraceRequest{Client: client}}
	t.p = packet{saddr: t.short(client.Addr()), sport: be16(client.Port()), dport: be16(dest.Port()), proto: unix.IPPROTO_TCP}
	f, _ := t.flow(t.short(dest.Addr()), dest.Addr())
	return f.Flags&bpf.OrchSeenSEEN_ESTABLISHED != 0
}

// SessionsOf counts the IPv4 sessions of a client.
func (d *Dataplane) SessionsOf(client netip.Addr) (count int, err error) {
	for _, name := range []string{bpf.OrchMapSessions, bpf.OrchMapBriefSessions, bpf.OrchMapUdpSessions, bpf.OrchMapUdpBriefSessions} {
		err = errors.Join(err, edit(d.maps[name], func(_ bpf.OrchSessionKey, v *bpf.OrchSession) bool {
			if v.Client == be32(client) {
				count++
			}
			return false
		}))
	}
	return count, err
}

// SwitchAttachments attaches the programs again, as Open does last.
func (d *Dataplane) SwitchAttachments() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.switchAttachments()
}

// Entries counts the entries of the maps by name, without the counters, and the tasks'
// interfaces. After the empty plan every count is zero.
func (d *Dataplane) Entries() (map[string]int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, err := d.read()
	if err != nil {
		return nil, err
	}
	count := map[string]int{
		"members": len(s.members), "endpoints": len(s.endpoints), "net_pairs": len(s.pairs),
		"frontends": len(s.frontends), "backends": len(s.backends), "tasks": len(d.attached),
	}
	for _, name := range append([]string{bpf.OrchMapFragments, bpf.OrchMapFragments6, bpf.OrchMapGaps, bpf.OrchMapWaiting}, remembering...) {
		var key, value []byte
		all := d.maps[name].Iterate()
		for count[name] = 0; all.Next(&key, &value); {
			count[name]++
		}
		err = errors.Join(err, all.Err())
	}
	tables, tablesErr := d.countTables()
	count["tables"] = tables
	return count, errors.Join(err, tablesErr)
}

// countTables counts the Maglev tables. Each lookup takes milliseconds before Linux 6.8, so
// it makes many at a time, and only for the ids that tests use.
func (d *Dataplane) countTables() (int, error) {
	const most = 600
	var count atomic.Int32
	var group errgroup.Group
	group.SetLimit(tableBatches)
	for id := range min(most, d.maps[bpf.OrchMapTables].MaxEntries()) {
		group.Go(func() error {
			var inner ebpf.MapID
			err := d.maps[bpf.OrchMapTables].Lookup(id, &inner)
			if errors.Is(err, ebpf.ErrKeyNotExist) {
				return nil
			}
			count.Add(1)
			return err
		})
	}
	err := group.Wait()
	return int(count.Load()), err
}

// ExpireRestraints makes the restraints in the kernel older than their life, as if the daemon had died.
func (d *Dataplane) ExpireRestraints() error {
	return edit(d.maps[bpf.OrchMapRestraints], func(_ uint32, r *bpf.OrchRestraint) bool {
		r.Until -= ticksOf(RestraintLife) + 1
		return true
	})
}

// AgeFragments makes the entries of IPv4 fragments a minute older.
func (d *Dataplane) AgeFragments() error {
	return edit(d.maps[bpf.OrchMapFragments], func(_ bpf.OrchFragmentKey, f *bpf.OrchFragment) bool {
		f.Seen -= 60
		return true
	})
}
