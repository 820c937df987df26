package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// ampleSize is the size of a mirror with little data, if the disks have plenty of room. A full mirror stops its database.
const ampleSize = 10 << 30

// Offer returns the mirrors that a deploy of a stack would accept for some of its plain volumes, by name. snap may have
// imports that only that deploy will store.
func Offer(ctx context.Context, m *feature.Manager, snap *api.Snapshot, stack string, names []string) map[string]risk.MirrorOffer {
	if len(names) == 0 {
		return nil
	}
	able := find.ReadyNodes(snap, func(n *api.Node) bool { return n.Info.MayMirror() })
	answers := feature.AskNodes(ctx, m, callRoom, able, &api.VolumeNames{Names: names}, roomTimeout).Nodes
	addImports(ctx, m, answers, names, volume.Imports(snap))
	return offer(change.Input{Snapshot: snap, Now: m.Timestamp(), NewID: m.NewID}, stack, names, answers)
}

func offer(in change.Input, stack string, names []string, answers []api.Answer[room]) map[string]risk.MirrorOffer {
	offers, records, nodes := map[string]risk.MirrorOffer{}, volume.Read(in.Snapshot), roomsOf(answers)
	for i, name := range names {
		if err := tryMirror(in, stack, name); err != nil {
			offers[name] = risk.MirrorOffer{Refusal: err.Error()}
			continue
		}
		pair := bestPair(nodes, records, name)
		isSilentHome := func(a api.Answer[room]) bool {
			return a.Answer == nil && slices.Contains(plainHomes(records, name), a.Hostname)
		}
		if len(pair) < 2 || slices.ContainsFunc(answers, isSilentHome) {
			offers[name] = risk.MirrorOffer{Refusal: "a node has not told the size of its data and its disk. Try again"}
			continue
		}
		data, free := pair[0].Data[name], min(pair[0].Free, pair[1].Free)
		size, fits := chooseSize(data, free, len(names)-i)
		if !fits {
			offers[name] = risk.MirrorOffer{Refusal: fmt.Sprintf("its %s of data need %s on %s and on %s, and one of them has only %s free",
				overview.Bytes(data), overview.Bytes(size), pair[0].hostname, pair[1].hostname, overview.Bytes(max(free, 0)))}
			continue
		}
		offers[name] = risk.MirrorOffer{Size: size, Data: data}
		pair[0].Free -= size
		pair[1].Free -= size
	}
	return offers
}

// tryMirror returns the error of a deploy that only adds a mirror, apart from a lack of room. Too few managers are an
// error here, although a deploy only warns about them.
func tryMirror(in change.Input, stack, name string) error {
	if strings.Contains(name, "{{") {
		return errors.New("its name has a placeholder")
	}
	if managers := len(in.Snapshot.Managers()); managers < risk.MirrorManagers {
		return fmt.Errorf("a failover needs three managers, and the cluster has %d. With fewer, the loss of a manager can also hang the writes on another machine. "+
			"Add managers, and print this file again", managers)
	}
	_, err := change.Make(in, change.Func(func(p *change.Plan) error {
		if err := addMirror(p, stack, api.MirrorSpec{Volume: name, Size: api.MinMirrorSize}); err != nil {
			return err
		}
		return checkMirrors(p, []string{name})
	}))
	return err
}

// chooseSize returns the size for some bytes of data, on disks whose free bytes a number of new mirrors share. It
// aims at twice the data, and leaves room for images and logs. If nothing fits, it returns the least size.
func chooseSize(data, free int64, mirrors int) (size int64, fits bool) {
	const mib, gib = 1 << 20, 1 << 30
	least := (data+data/3)/mib*mib + api.MinMirrorSize // a fuller mirror would soon be a problem
	share := free / int64(mirrors)
	size = min(max(2*data+gib, min(ampleSize, share/3)), share*2/3, api.MaxMirrorSize)
	unit := int64(mib)
	if size >= gib {
		unit = gib
	}
	size = max(size/unit*unit, least)
	return size, size <= min(free, api.MaxMirrorSize)
}
