package dockerview

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/api"
)

// ChangeEvent returns Swarm's event for a stored change, or nil if Swarm has none. before is nil for a new object.
func ChangeEvent(before *api.Change, c api.Change, at time.Time) *events.Message {
	if before == nil {
		before = &api.Change{}
	}
	var (
		kind        = events.Type(c.Ref().Kind)
		existed     = before.Ref() != api.Ref{}
		exists      = !c.Delete
		updated     bool
		description = attributes{}
	)
	switch {
	case c.Service != nil:
		description["name"] = c.Service.Spec.Name
		updated = existed && description.ofService(before.Service, c.Service)
	case c.Node != nil:
		description["name"] = c.Node.Hostname
		updated = existed && description.ofNode(before.Node, c.Node)
	case c.Network != nil:
		description["name"] = c.Network.Name
		existed, exists = existed && !before.Network.Removing, exists && !c.Network.Removing
		updated = existed && (before.Network.Internal != c.Network.Internal || before.Network.Encrypted != c.Network.Encrypted)
	case c.File != nil && !c.File.Class.Hidden():
		kind, description["name"] = events.Type(c.File.Class), c.File.Name
		updated = existed && !before.File.UpdatedAt.Equal(c.File.UpdatedAt)
	default:
		return nil
	}
	e := &events.Message{
		Type: kind, Actor: events.Actor{ID: c.Ref().ID, Attributes: description}, Scope: NetworkScope, Time: at.Unix(), TimeNano: at.UnixNano(),
	}
	switch {
	case exists && !existed:
		e.Action = events.ActionCreate
	case existed && !exists:
		e.Action = events.ActionRemove
	case updated:
		e.Action = events.ActionUpdate
	default:
		return nil
	}
	return e
}

// attributes describe the object of an event.
type attributes map[string]string

// compare adds NAME.old and NAME.new if the values differ. It leaves out an empty old value.
func (a attributes) compare(name, old, next string) {
	if old == next || next == "" {
		return
	}
	if a[name+".new"] = next; old != "" {
		a[name+".old"] = old
	}
}

// ofService adds the differences between two versions, and reports whether Docker's clients see a change.
func (a attributes) ofService(old, next *api.Service) bool {
	a.compare("image", old.Spec.Task.Image, next.Spec.Task.Image)
	if old.Spec.Mode == api.ModeReplicated && next.Spec.Mode == api.ModeReplicated {
		a.compare("replicas", strconv.Itoa(old.Spec.Replicas), strconv.Itoa(next.Spec.Replicas))
	}
	was, is := updateState(old.Update), updateState(next.Update)
	a.compare("updatestate", was, is)
	return was != is || old.VIP != next.VIP || !slices.Equal(old.Ports, next.Ports) ||
		!old.UpdatedAt.Equal(next.UpdatedAt) || !reflect.DeepEqual(old.Spec, next.Spec)
}

func updateState(u *api.UpdateStatus) string {
	if u == nil {
		return ""
	}
	return string(updateStates[u.State])
}

// ofNode is like ofService.
func (a attributes) ofNode(old, next *api.Node) bool {
	known := len(a)
	a.compare("availability", string(old.Availability), string(next.Availability))
	a.compare("role", string(old.Role), string(next.Role))
	a.compare("state", string(old.State), string(next.State))
	return len(a) > known || !maps.Equal(old.Labels, next.Labels)
}
