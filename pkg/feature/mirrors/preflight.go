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
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/find"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/volume"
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
	free, err := k.Machine.Free(filepath.Dir(k.Host.StateDir))
	r := &room{Free: free - reserve, Data: map[string]int64{}}
	for _, name := range req.Names {
		dir, missing := k.Engine.VolumePath(ctx, name)
		if missing != nil {
			continue
		}
		used, failed := k.Machine.Usage(ctx, dir)
		plain, _ := k.Machine.Free(filepath.Dir(filepath.Dir(dir)))
		if r.FreePlain = plain - reserve; failed == nil {
			r.Data[name] = used
		} else if !errors.Is(failed, fs.ErrNotExist) {
			err = failed
		}
	}
	return r, err
}

// preflight refuses mirrors that their data does not fit in, or that the nodes' disks have no room for.
func preflight(ctx context.Context, m *feature.Manager, req *api.DeployRequest) error {
	snap := m.Replica.Snapshot()
	records, names := volume.Read(snap), &api.VolumeNames{}
	larger := slices.DeleteFunc(slices.Clone(req.Mirrors), func(spec api.MirrorSpec) bool {
		old := records.Mirror(spec.Volume)
		if old == nil || !old.Made {
			names.Names = append(names.Names, spec.Volume)
		}
		return old != nil && old.Made && spec.Size <= old.Size
	})
	if len(larger) == 0 {
		return nil
	}
	able := find.ReadyNodes(snap, func(n *api.Node) bool { return n.Info.MayMirror() })
	return api.Refuse(api.CodeConflict, judgeRoom(records, larger, feature.AskNodes(ctx, m, callRoom, able, names, roomTimeout).Nodes))
}

// judgeRoom takes each mirror's bytes from the nodes that have its data, or else from those with the most room.
func judgeRoom(records *volume.Records, specs []api.MirrorSpec, answers []api.Answer[room]) (problems []string) {
	answers = slices.DeleteFunc(answers, func(a api.Answer[room]) bool { return a.Answer == nil })
	for _, spec := range specs {
		old, need := records.Mirror(spec.Volume), spec.Size
		has := func(a api.Answer[room]) bool {
			isOld := func(c volume.Copy) bool { return c.Node == a.Node && c.Abandoned }
			return a.Answer.Data[spec.Volume] > 0 && !slices.ContainsFunc(records.Get(spec.Volume).Copies, isOld)
		}
		if old != nil && old.Made {
			need, has = spec.Size-old.Size, func(a api.Answer[room]) bool { return a.Node == old.Primary.Node || a.Node == old.Second.Node }
		}
		slices.SortStableFunc(answers, func(a, b api.Answer[room]) int {
			return slices.Compare([]int64{count(has(b)), b.Answer.Free}, []int64{count(has(a)), a.Answer.Free})
		})
		var short []string
		for _, a := range answers[:min(len(answers), 2)] {
			if data := a.Answer.Data[spec.Volume]; has(a) && data > volume.MirrorCapacity(spec.Size) {
				problems = append(problems, fmt.Sprintf("volume %s has %s of data on %s, and a mirror of the size %s holds %s: raise size",
					spec.Volume, overview.Bytes(data), a.Hostname, overview.Bytes(spec.Size), overview.Bytes(volume.MirrorCapacity(spec.Size))))
			}
			if a.Answer.Free -= need; a.Answer.Free < 0 {
				short = append(short, a.Hostname+" lacks "+overview.Bytes(-a.Answer.Free))
			}
		}
		if len(short) > 0 {
			problems = append(problems, fmt.Sprintf("volume %s needs %s more on the disks of two nodes, but %s: free some space, or lower size", spec.Volume, overview.Bytes(need), strings.Join(short, " and ")))
		}
	}
	return problems
}

// unmirror answers `orch volume unmirror`. It stops no task if the files would not fit into a plain volume.
func unmirror(ctx context.Context, m *feature.Manager, name string) error {
	snap := m.Replica.Snapshot()
	_, err := feature.Decide(ctx, m, func(snap *api.Snapshot) (*api.Empty, error) { // a repeated call may find the mirror gone
		_, err := volume.PlanEnding(snap, name, api.MirrorUnfold)
		return &api.Empty{}, err
	})
	if old := volume.Read(snap).Mirror(name); err == nil && old != nil && old.Made && old.Ending == "" && snap.Nodes[old.Primary.Node] != nil {
		var r *room
		if r, err = rpc.Do(ctx, m.Peers.Node(snap.Nodes[old.Primary.Node]), callRoom, &api.VolumeNames{Names: []string{name}}); err != nil {
			err = api.Errorf(api.CodeConflict, "the mirror %s is not available on %s: %v", name, old.Primary.Hostname, err)
		} else if r.Data[name] > r.FreePlain {
			err = api.Errorf(api.CodeConflict, "the files of %s need %s on %s, beside the mirror: free some space there", name, overview.Bytes(r.Data[name]), old.Primary.Hostname)
		}
	}
	if err != nil {
		return err
	}
	return m.EndMirror(ctx, name, api.MirrorUnfold)
}
