package api

import (
	"fmt"
	"slices"
)

// Format is a version of the stored state: of log entries, Raft snapshots and backups. Each has the
// lowest format that supports its content. So older managers can read the state until the cluster
// uses a new feature.
type Format int

const (
	FormatFirst   Format = 1
	FormatFiles   Format = 2 // secrets and configs
	FormatRoutes  Format = 3 // host names, their settings, and the web page
	FormatAccess  Format = 4 // routes with access rules, which an older version would drop
	FormatRecords Format = 5 // records of features: see RecordKind; backup policies; address hooks
	FormatRules   Format = 6 // rules of the network, which an older version would drop
	FormatMirrors Format = 7 // mirrored volumes, whose tasks an older version would start on any copy
	FormatLists   Format = 8 // named lists of addresses and the rules that came with them, which an older version would drop
	FormatLogins  Format = 9 // a store's login for workers, in whose place an older version would send them the full one
	NewestFormat         = FormatLogins
)

// Format returns the lowest format that supports a change.
func (c *Change) Format() Format {
	format := FormatFirst
	if c.Record != nil {
		format = max(format, c.Record.Format)
	}
	for i := range additions {
		if a := &additions[i]; a.format > format && a.inChange(c) {
			format = a.format
		}
	}
	return format
}

// FormatOf returns the lowest format that supports all changes.
func FormatOf(changes []Change) Format {
	format := FormatFirst
	for i := range changes {
		format = max(format, changes[i].Format())
	}
	return format
}

// Format returns the lowest format that supports the state. The log may have entries of a higher one.
func (s *Snapshot) Format() Format {
	format := (&Change{Cluster: s.Cluster}).Format()
	for _, svc := range s.Services {
		format = max(format, (&Change{Service: svc}).Format())
	}
	for _, t := range s.Tasks {
		format = max(format, (&Change{Task: t}).Format())
	}
	for _, f := range s.Files {
		format = max(format, (&Change{File: f}).Format())
	}
	for _, r := range s.Records {
		format = max(format, (&Change{Record: r}).Format())
	}
	return format
}

// HasAccessRules reports whether a service has routes with access rules, or can roll back to such routes.
func (s *Snapshot) HasAccessRules() bool {
	for _, svc := range s.Services {
		if svc.Spec.HasAccessRules() || svc.Previous.HasAccessRules() || svc.Deployed.HasAccessRules() {
			return true
		}
	}
	return false
}

// HasNetRules reports whether the cluster has rules that a node without FeatureNetRules would ignore.
func (s *Snapshot) HasNetRules() bool {
	for _, svc := range s.Services {
		if svc.Spec.HasNetRules() {
			return true
		}
	}
	return len(s.recordIndex().byKind[BlockKind]) > 0 || s.HasListRules()
}

// HasListRules reports whether the cluster has lists or rules that a node without FeatureLists would ignore.
func (s *Snapshot) HasListRules() bool {
	for _, svc := range s.Services {
		if svc.Spec.HasListRules() {
			return true
		}
	}
	return len(s.recordIndex().byKind[ListKind]) > 0 || s.Cluster.hasNamedProxies()
}

// IgnoresRules reports whether the cluster has rules of the network that a node's version does not know.
func (s *Snapshot) IgnoresRules(node *NodeInfo) bool {
	if !node.Has(FeatureIsolation) && s.IsIsolated() {
		return true
	}
	return !node.Has(FeatureNetRules) && s.HasNetRules() || !node.Has(FeatureLists) && s.HasListRules()
}

// FormatWarning tells the user that changes end the way back to older versions of orch. It returns ""
// unless the changes raise the format of snap, which is the state before them. A cluster has no way back
// to a version older than its first one.
func FormatWarning(snap *Snapshot, changes []Change) string {
	format := FormatOf(changes)
	if format == FormatFirst || snap.Cluster != nil && format <= snap.Cluster.FounderFormat || format <= snap.Format() {
		return ""
	}
	for _, c := range changes {
		at := slices.IndexFunc(additions, func(a addition) bool { return a.format == format && a.inChange(&c) })
		if at < 0 {
			continue
		}
		cause := additions[at].name
		if c.Record != nil {
			cause = "a " + c.Record.Kind + " record"
		}
		return fmt.Sprintf("%s needs format %d of the cluster's state: versions of orch older than %s can no longer read the state, "+
			"even if you undo this change. To go back to such a version, you need a backup from before this change",
			cause, format, additions[at].since)
	}
	return ""
}

// NewerFormatError says that a later version of orch has written a log entry or a saved state.
type NewerFormatError struct {
	Format Format
}

func (e *NewerFormatError) Error() string {
	return fmt.Sprintf("a newer version of orch has stored the cluster's state in format %d, and this version reads only formats up to %d: "+
		"install the newer version on this machine, or restore a backup from before the newer features were used", e.Format, NewestFormat)
}
