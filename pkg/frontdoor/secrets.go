package frontdoor

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// streamRest is the shortest pause between two messages.
	streamRest = 10 * time.Millisecond
	// receiveTime is how long a node may take to receive a message.
	receiveTime = time.Minute
)

// secrets streams certificates and users to a node with a front door: first all, then what changes.
// It refuses once the node has no front door.
func (s server) secrets(ctx context.Context, _ *api.Empty, send func(*api.DoorSecrets) error) error {
	caller := rpc.CallerOf(ctx)
	if caller.Local || caller.Node == "" {
		return api.Errorf(api.CodeDenied, "only nodes get the secrets of the front door")
	}
	var sent *doorFiles
	for {
		snap := s.Replica.Snapshot()
		if !hasDoor(snap, caller.Node) {
			return api.Errorf(api.CodeDenied, "no front door runs on the calling node")
		}
		files := doorFilesOf(snap)
		if message := files.since(sent); message != nil {
			if err := send(message); err != nil {
				return err
			}
		}
		sent = files
		if err := s.awaitDoorChange(ctx, caller.Node, snap.Index); err != nil {
			return err
		}
	}
}

// hasDoor reports whether a node is meant to run a front door. One that is stopping goes on with the secrets that it has.
// The node's settings count at once, because a node that does not report can keep its task from ending.
func hasDoor(snap *api.Snapshot, node api.NodeID) bool {
	n := snap.Nodes[node]
	if n == nil || n.Availability == api.AvailabilityDrain || !network.Entrances(snap).Matches(n) {
		return false
	}
	for _, t := range snap.Tasks {
		isWanted := t.IsWanted() && !t.HasEnded()
		if t.Spec.Door && t.NodeID == node && isWanted {
			return true
		}
	}
	return false
}

// awaitDoorChange waits for a change after an index that may concern the secrets of a node's front door.
func (s server) awaitDoorChange(ctx context.Context, node api.NodeID, after api.Index) error {
	watch := s.Replica.Watch(after)
	for {
		deltas, err := watch.Next(ctx)
		if errors.Is(err, store.ErrTooOld) {
			return nil
		}
		if err != nil {
			return errors.Join(context.Cause(ctx), err)
		}
		concerns := slices.ContainsFunc(deltas, func(d store.Delta) bool { return concernsDoor(d, node) })
		if !wait.Sleep(ctx, streamRest) {
			return context.Cause(ctx)
		}
		if concerns {
			return nil
		}
	}
}

func concernsDoor(d store.Delta, node api.NodeID) bool {
	for i, c := range d.Changes {
		switch {
		case c.File != nil && c.File.Class != api.ClassConfig && c.File.Class != api.ClassRelease,
			c.Task != nil && c.Task.Spec.Door && c.Task.NodeID == node,
			c.Node != nil && c.Node.ID == node:
			return true
		case c.Service != nil:
			var before []api.HTTPRoute
			if d.Before[i] != nil {
				before = d.Before[i].Service.Spec.HTTP
			}
			if !reflect.DeepEqual(before, c.Service.Spec.HTTP) {
				return true
			}
		}
	}
	return false
}

// doorFiles has the files that front doors use, by host name or name of the secret.
type doorFiles struct {
	certificates, own, users map[string]*api.File
	resetKey                 []byte
}

// resetKey derives api.DoorSecrets.ResetKey from a secret that only managers know and that rarely changes.
func resetKey(c *api.Cluster) []byte {
	if c == nil || c.ManagerToken == "" {
		return nil
	}
	mac := hmac.New(sha256.New, []byte(c.ManagerToken))
	mac.Write([]byte("stateless reset of QUIC"))
	return mac.Sum(nil)
}

func doorFilesOf(snap *api.Snapshot) *doorFiles {
	files := &doorFiles{certificates: make(map[string]*api.File), own: make(map[string]*api.File), users: make(map[string]*api.File)}
	files.resetKey = resetKey(snap.Cluster)
	for _, f := range snap.Files {
		if f.Class == api.ClassCertificate {
			files.certificates[f.Name] = f
		}
	}
	secrets := snap.NewestSecrets()
	use := func(in map[string]*api.File, name string) {
		if f := secrets[name]; f != nil {
			in[name] = f
		}
	}
	for _, svc := range snap.Services {
		for i := range svc.Spec.HTTP {
			use(files.own, svc.Spec.HTTP[i].Certificate)
			use(files.users, svc.Spec.HTTP[i].Auth)
		}
	}
	return files
}

// since returns the message that follows the one with the files before: everything if that is nil, and
// nil if nothing has changed.
func (f *doorFiles) since(before *doorFiles) *api.DoorSecrets {
	message := &api.DoorSecrets{Update: before != nil}
	if before == nil {
		before = &doorFiles{}
	}
	if !bytes.Equal(before.resetKey, f.resetKey) {
		message.ResetKey = f.resetKey
	}
	content := func(f *api.File) []byte { return f.Data }
	message.Certificates = changedContent(before.certificates, f.certificates, func(f *api.File) []byte { return certs.Read(f).PEM })
	message.Interim = changedContent(before.certificates, f.certificates, func(f *api.File) []byte {
		if interim := certs.Read(f).Interim; interim != nil {
			return interim.PEM
		}
		return nil
	})
	message.OwnCertificates = changedContent(before.own, f.own, content)
	message.Users = changedContent(before.users, f.users, content)
	if message.Update && len(message.Certificates)+len(message.Interim)+len(message.OwnCertificates)+len(message.Users)+len(message.ResetKey) == 0 {
		return nil
	}
	return message
}

// changedContent returns the content of new and changed files, and nil for those that are gone or empty now.
func changedContent(before, now map[string]*api.File, content func(*api.File) []byte) map[string][]byte {
	changed := make(map[string][]byte)
	for name, f := range now {
		old := before[name]
		if old != nil && old.ID == f.ID && old.Meta.Modified == f.Meta.Modified {
			continue
		}
		var was []byte
		if old != nil {
			was = content(old)
		}
		if data := content(f); !bytes.Equal(data, was) {
			changed[name] = data
		}
	}
	for name := range before {
		if now[name] == nil {
			changed[name] = nil
		}
	}
	return changed
}
