package reconcile

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// deliveryTime is how long a rotation lasts after a user's renewal. The end of the rotation closes the connection that
// carries the new certificate, and the user could not ask again.
const deliveryTime = 5 * time.Second

// endRotation drops the old authority once all nodes and users have a certificate from the new
// one. After the deadline it waits only for nodes that are ready.
func endRotation(snap *api.Snapshot, now time.Time) []api.Change {
	rotation := snap.Cluster.Rotation
	if rotation == nil {
		return nil
	}
	if rotation.Urgency != nil {
		return endUrgentRotation(snap, now)
	}
	if now.Sub(rotation.UserRenewedAt).Abs() < deliveryTime {
		return nil
	}
	waits := now.Before(rotation.Until)
	if waits && len(snap.Cluster.UnrenewedUsers()) > 0 {
		return nil
	}
	for _, n := range snap.Unrenewed() {
		if waits || n.State == api.NodeReady {
			return nil
		}
	}
	return []api.Change{{Cluster: snap.Cluster.Rotated()}}
}

// RotationDeadlines returns the times at which a rotation may end without a change of the state. Some may be past.
func RotationDeadlines(cluster *api.Cluster) []time.Time {
	rotation := cluster.Rotation
	if rotation == nil {
		return nil
	}
	times := []time.Time{rotation.Until, rotation.UserRenewedAt.Add(deliveryTime)}
	if rotation.Urgency != nil {
		times = append(times, rotation.Urgency.WorkersUntil)
	}
	return times
}

// endUrgentRotation waits for the managers that are ready. It waits for a limited time for the admin, and for the
// other nodes that are ready or have answered. The time of these nodes begins when the ready managers have renewed,
// because an external authority may not answer before.
func endUrgentRotation(snap *api.Snapshot, now time.Time) []api.Change {
	rotation := *snap.Cluster.Rotation
	urgency := *rotation.Urgency
	isAbsent := func(n *api.Node) bool { return n.State != api.NodeReady && !slices.Contains(urgency.Answered, n.ID) }
	isReadyManager := func(n *api.Node) bool { return n.State == api.NodeReady && n.Role == api.RoleManager }
	awaited := slices.DeleteFunc(snap.Unrenewed(), isAbsent)
	switch {
	case slices.ContainsFunc(awaited, isReadyManager):
		return nil
	case len(awaited) > 0 && urgency.WorkersUntil.IsZero():
		urgency.WorkersUntil = now.Add(api.UrgentWorkersWait)
		rotation.Urgency = &urgency
		next := *snap.Cluster
		next.Rotation = &rotation
		return []api.Change{{Cluster: &next}}
	case len(awaited) > 0 && now.Before(urgency.WorkersUntil):
		return nil
	case snap.Cluster.User(urgency.Admin) != nil && now.Before(rotation.Until):
		return nil
	}
	return []api.Change{{Cluster: snap.Cluster.Rotated()}}
}
