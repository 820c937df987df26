package metrics

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// The kernel and other processes go on counting while the daemon is away. But only the cluster's state has the
// names for their series, and a worker that starts without a leader gets none. So the names are kept in a file.

// labels has what the series of a node need from the cluster's state. Two versions share its file during an upgrade:
// only add fields.
type labels struct {
	Nodes    []namedNode           // by ID
	Services []string              // sorted
	Tasks    map[api.TaskID]string // the services of this node's tasks, also of ended ones
	Clients  []netip.Prefix        // see network.MetricsClients
}

type namedNode struct {
	ID          api.NodeID
	Hostname    string
	Role        api.Role
	Addr        netip.Addr
	MetricsAddr string
}

func labelsIn(state *api.Snapshot, self api.NodeID) *labels {
	l := &labels{Tasks: make(map[api.TaskID]string), Clients: network.MetricsClients(state)}
	for _, n := range api.Sorted(state.Nodes) {
		l.Nodes = append(l.Nodes, namedNode{n.ID, n.Hostname, n.Role, n.Addr, n.Info.MetricsAddr})
	}
	for _, svc := range state.Services {
		l.Services = append(l.Services, svc.Spec.Name)
	}
	slices.Sort(l.Services)
	for _, t := range state.Tasks {
		if t.NodeID == self {
			l.Tasks[t.ID] = t.ServiceName
		}
	}
	return l
}

// state returns the node's view, or else what a manager has stored. It returns nil if there is neither.
func (s Sources) state() *api.Snapshot {
	if view := s.View(); view != nil {
		return view
	}
	if manager := s.Manager(); manager != nil {
		if stored := manager.Snapshot(); len(stored.Nodes) > 0 {
			return stored
		}
	}
	return nil
}

// labels returns the present labels, or else those of the previous daemon. It returns nil if there are none.
func (s Sources) labels() *labels {
	if state := s.state(); state != nil {
		return labelsIn(state, s.Node)
	}
	text, err := os.ReadFile(s.LabelsFile)
	if err != nil {
		return nil
	}
	var kept labels
	if json.Unmarshal(text, &kept) != nil {
		return nil // the first view replaces the file
	}
	return &kept
}

// hostnames returns the name of a node, and the names of all nodes by address.
func (l *labels) hostnames(self api.NodeID) (own string, byAddr map[netip.Addr]string) {
	own, byAddr = string(self), make(map[netip.Addr]string)
	for _, n := range l.Nodes {
		byAddr[n.Addr] = n.Hostname
		if n.ID == self {
			own = n.Hostname
		}
	}
	return own, byAddr
}

// labelsRest is the shortest time between two looks at the view.
const labelsRest = time.Second

// KeepLabels writes the labels to Sources.LabelsFile whenever they change, until ctx ends. follow returns the view, and
// a channel that is closed at its next change.
func (s Sources) KeepLabels(ctx context.Context, follow func() (*api.Snapshot, <-chan struct{}), log *slog.Logger) {
	var saved []byte
	var isFailing bool
	for {
		view, changed := follow()
		if view != nil {
			text, err := json.Marshal(labelsIn(view, s.Node))
			if err == nil && !bytes.Equal(text, saved) {
				err = atomicfile.Write(s.LabelsFile, text, atomicfile.Options{})
			}
			if err == nil {
				saved = text
			} else if !isFailing {
				log.Warn("cannot keep the labels of metrics: some series would pause after a restart without a leader", "err", err)
			}
			isFailing = err != nil
			wait.Sleep(ctx, labelsRest)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
