package volume

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A node may have the copy of a mirror that the cluster's state does not know, as after a restore of that state. The
// node then turns the copy into a plain volume with the name VOLUME_mirror-DATE.
const (
	retiredMark = "_mirror-"
	retiredDate = "20060102-150405"
)

// plainMark is in the name of the plain data from which a mirror was made: VOLUME_plain-DATE.
const plainMark = "_plain-"

// RetiredSuffix follows a volume's name in that of a copy that was last written at this time.
func RetiredSuffix(written time.Time) string { return retiredMark + written.UTC().Format(retiredDate) }

// RetiredCopy is such a plain volume.
type RetiredCopy struct {
	Name string
	Node *api.Node
	At   time.Time // of the last write, by the node's clock. Version 0.4 took the time at which it retired the copy
}

// Retired returns the retired copies of a volume's mirrors that no task has used, oldest first.
func (r *Records) Retired(name string) (all []RetiredCopy) {
	if r.retired == nil {
		r.retired = r.findRetired()
	}
	return r.retired[name]
}

// retiredSince returns the newest of some retired copies, or nil if that was written before a generation began.
func retiredSince(all []RetiredCopy, generation uint64) *RetiredCopy {
	if len(all) == 0 {
		return nil
	}
	newest := slices.MaxFunc(all, compareRetired)
	if numberAt(newest.At.Add(time.Second)) <= generation { // its name has whole seconds
		return nil
	}
	return &newest
}

// setAsideFrom returns the plain data that mirrors have set aside on the node of a copy whose mirror is not made. If the
// mirror was made after the time of the state, that copy is only a mount point.
func (r *Records) setAsideFrom(c *Copy) (all []RetiredCopy) {
	n := r.snap.Nodes[c.Node]
	if n == nil || r.mirrors[c.Volume] == nil {
		return nil
	}
	for _, name := range n.Info.Volumes {
		if of, at, isPlain := cutDate(name, plainMark); isPlain && of == c.Volume {
			all = append(all, RetiredCopy{name, n, at})
		}
	}
	return all
}

func compareRetired(a, b RetiredCopy) int { return a.At.Compare(b.At) }

// awaitsRetired reports whether a volume has retired copies, and no copy that a task has used or a user has given up.
func (r *Records) awaitsRetired(v *Volume) bool {
	return len(v.Copies) == 0 && len(r.Retired(v.Name)) > 0
}

func (r *Records) findRetired() map[string][]RetiredCopy {
	retired := map[string][]RetiredCopy{}
	for name, nodes := range r.listings() {
		of, at, isRetired := cutDate(name, retiredMark)
		isPlain := false
		if !isRetired {
			of, at, isPlain = cutDate(name, plainMark)
		}
		for _, id := range nodes {
			if isRetired || isPlain && r.hasOnlyMountPoint(of, r.snap.Nodes[id]) {
				retired[of] = append(retired[of], RetiredCopy{name, r.snap.Nodes[id], at})
			}
		}
	}
	for _, all := range retired {
		slices.SortStableFunc(all, compareRetired)
	}
	return retired
}

// cutDate splits VOLUME+mark+DATE. It returns false for any other name.
func cutDate(name, mark string) (volume string, at time.Time, ok bool) {
	i := strings.LastIndex(name, mark)
	if i < 0 {
		return "", time.Time{}, false
	}
	at, err := time.Parse(retiredDate, name[i+len(mark):])
	return name[:i], at, err == nil
}

// hasOnlyMountPoint reports whether a node's volume may be all that is left of a mirror that a restored state does not
// know. The data from which that mirror was made is then better than an empty start.
func (r *Records) hasOnlyMountPoint(name string, n *api.Node) bool {
	v := r.Get(name)
	isUnknown := r.isRestored() && len(v.Copies) == 0 && !r.IsMirrored(name)
	return isUnknown && n.Info.HasVolume(name) && v.stampOn(n).Number == 0
}
