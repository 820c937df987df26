package mirrors

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// room is what a node has for mirrors, in bytes.
type room struct {
	Free, FreePlain int64            // for copies, and for plain volumes
	Data            map[string]int64 // in the volumes that the node has
}

var callRoom = api.UnaryCall[api.VolumeNames, room]{Path: api.MirrorRoomPath}

const (
	// roomTimeout is long, because a node visits each file of a volume.
	roomTimeout = 30 * time.Second
	// reserve stays free on a disk.
	reserve = 256 << 20
)

func (k *Keeper) room(ctx context.Context, req *api.VolumeNames) (*room, error) {
	free, err := k.Machine.Room()
	if err != nil {
		return nil, err
	}
	r := &room{Free: free, Data: map[string]int64{}}
	for _, name := range req.Names {
		dir, err := k.Engine.VolumePath(ctx, name)
		if err != nil { // the node does not have the volume
			continue
		}
		freePlain, _ := k.Machine.Free(filepath.Dir(filepath.Dir(dir))) // unknown counts as full
		r.FreePlain = freePlain - reserve
		used, err := k.Machine.Usage(ctx, dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		r.Data[name] = used
	}
	return r, nil
}

// preflight refuses mirrors that their data does not fit in, or that the nodes' disks have no room for.
func preflight(ctx context.Context, m *feature.Manager, req *api.DeployRequest) (warnings []string, _ error) {
	snap := m.Replica.Snapshot()
	records := volume.Read(snap)
	var needRoom []api.MirrorSpec
	plain := &api.VolumeNames{}
	for _, spec := range req.Mirrors {
		switch {
		case !records.IsMirrored(spec.Volume):
			plain.Names = append(plain.Names, spec.Volume)
			needRoom = append(needRoom, spec)
		case spec.Size == records.Mirror(spec.Volume).Size: // a growth that waits for room holds up no other deploy
		case spec.Size > volume.ActualSize(snap, records.Mirror(spec.Volume)):
			needRoom = append(needRoom, spec)
		}
	}
	if len(needRoom) == 0 {
		return nil, nil
	}
	able := find.ReadyNodes(snap, func(n *api.Node) bool { return n.Info.MayMirror() })
	answers := feature.AskNodes(ctx, m, callRoom, able, plain, roomTimeout).Nodes
	addImports(ctx, m, answers, plain.Names, change.Imports(snap, req.Services))
	return nil, api.Refuse(api.CodeConflict, judgeRoom(snap, needRoom, answers))
}

// addImports adds the files that the named volumes are about to get to their nodes' answers. These files fill a plain
// volume first, which takes room too. A node that cannot measure them counts as silent.
func addImports(ctx context.Context, m *feature.Manager, answers []api.Answer[room], names []string, imports []*api.VolumeImport) {
	for _, v := range imports {
		at := slices.IndexFunc(answers, func(a api.Answer[room]) bool { return a.Node == v.Node && a.Answer != nil })
		if at < 0 || !slices.Contains(names, v.Volume) {
			continue
		}
		size, err := feature.MeasureImport(ctx, m, v)
		if err != nil {
			answers[at].Answer = nil
			continue
		}
		answers[at].Answer.addImport(v.Volume, size.Bytes)
	}
}

func (r *room) addImport(name string, bytes int64) {
	if r.Data == nil {
		r.Data = map[string]int64{}
	}
	r.Data[name] = max(r.Data[name], bytes, 1) // the node has the data, however little
	r.Free -= bytes
}

// nodeRoom is a node's answer, less what the mirrors that were judged so far take.
type nodeRoom struct {
	room
	id       api.NodeID
	hostname string
}

func roomsOf(answers []api.Answer[room]) []*nodeRoom {
	var nodes []*nodeRoom
	for _, a := range answers {
		if a.Answer != nil {
			nodes = append(nodes, &nodeRoom{*a.Answer, a.Node, a.Hostname})
		}
	}
	return nodes
}

// bestPair returns up to two nodes for a mirror: those that have its data, or else those with the most room.
func bestPair(nodes []*nodeRoom, records *volume.Records, name string) []*nodeRoom {
	rank := func(n *nodeRoom) []int64 { return []int64{count(n.hasData(records, name)), n.Free} }
	slices.SortStableFunc(nodes, func(a, b *nodeRoom) int { return slices.Compare(rank(b), rank(a)) })
	return nodes[:min(len(nodes), 2)]
}

// judgeRoom takes each mirror's bytes from its best pair of nodes.
func judgeRoom(snap *api.Snapshot, specs []api.MirrorSpec, answers []api.Answer[room]) (problems []string) {
	records := volume.Read(snap)
	nodes := roomsOf(answers)
	for _, spec := range specs {
		name, need := spec.Volume, spec.Size
		if records.IsMirrored(name) {
			need -= volume.ActualSize(snap, records.Mirror(name))
		}
		var short []string
		for _, n := range bestPair(nodes, records, name) {
			if capacity := volume.MirrorCapacity(spec.Size); n.hasData(records, name) && n.Data[name] > capacity {
				problems = append(problems, fmt.Sprintf("volume %s has %s of data on %s, and a mirror of the size %s holds %s: raise size",
					name, overview.Bytes(n.Data[name]), n.hostname, overview.Bytes(spec.Size), overview.Bytes(capacity)))
			}
			if need > n.Free {
				short = append(short, n.hostname+" lacks "+overview.Bytes(need-n.Free))
				continue // the other mirrors are not to blame
			}
			n.Free -= need
		}
		if len(short) > 0 {
			problems = append(problems, fmt.Sprintf("volume %s needs %s more on the disks of two nodes, but %s: free some space, or lower size", name, overview.Bytes(need), strings.Join(short, " and ")))
		}
	}
	return problems
}

// hasData reports whether the node has a copy of a mirror, or current data of a plain volume.
func (n *nodeRoom) hasData(records *volume.Records, name string) bool {
	if records.IsMirrored(name) {
		m := records.Mirror(name)
		return n.id == m.Primary.Node || n.id == m.Second.Node
	}
	isOld := slices.ContainsFunc(records.Get(name).Copies, func(c volume.Copy) bool { return c.Node == n.id && c.Abandoned })
	return n.Data[name] > 0 && !isOld
}

// unmirror answers `orch volume unmirror`. It stops no task if the files would not fit into a plain volume.
func unmirror(ctx context.Context, m *feature.Manager, name string) error {
	snap := m.Replica.Snapshot()
	_, err := feature.Decide(ctx, m, func(snap *api.Snapshot) (*api.Empty, error) { // a repeated call may find the mirror gone
		_, err := volume.PlanEnding(snap, name, api.MirrorUnfold)
		return &api.Empty{}, err
	})
	if err != nil {
		return err
	}
	if err := checkRoomForPlain(ctx, m, snap, name); err != nil {
		return err
	}
	return m.EndMirror(ctx, name, api.MirrorUnfold)
}

// checkRoomForPlain asks a mirror's primary whether the files fit into a plain volume, unless the copying has begun.
func checkRoomForPlain(ctx context.Context, m *feature.Manager, snap *api.Snapshot, name string) error {
	records := volume.Read(snap)
	if !records.IsMirrored(name) || records.Phase(name) == volume.PhaseEnding {
		return nil
	}
	primary := snap.Nodes[records.Mirror(name).Primary.Node]
	if primary == nil { // EndMirror refuses
		return nil
	}
	r, err := rpc.Do(ctx, m.Peers.Node(primary), callRoom, &api.VolumeNames{Names: []string{name}})
	if err != nil {
		return api.Errorf(api.CodeConflict, "the mirror %s is not available on %s: %v", name, primary.Hostname, err)
	}
	if r.Data[name] > r.FreePlain {
		return api.Errorf(api.CodeConflict, "the files of %s need %s on %s, beside the mirror: free some space there", name, overview.Bytes(r.Data[name]), primary.Hostname)
	}
	return nil
}
