package api

import "encoding/json"

// StackRestore asks to restore all volumes of a stack from the backups of another stack's volumes.
type StackRestore struct {
	Into string `json:"into"` // the stack whose data is replaced
	From string `json:"from"` // the stack whose backups are read; it may be of another cluster
	// Except has the keys or names of the volumes to leave out.
	Except []string `json:"except,omitempty"`
}

// StackTransfer is what a Transfer does for a StackRestore.
type StackTransfer struct {
	StackRestore
	// Cluster is the ID of the cluster that has made the backups, if that is another one.
	Cluster string `json:"cluster,omitempty"`
	// LeftOut has the names of the volumes of both stacks that take no part.
	LeftOut []string `json:"leftOut,omitempty"`
	// Migrations are the services that run again once the data is in place.
	Migrations []string `json:"migrations,omitempty"`
}

// ServiceHold keeps all tasks of a service stopped while its stack gets other data. The hold then lasts until the
// service's dependencies are met, so the stack starts in the order of a first deploy.
type ServiceHold struct {
	Transfer string `json:"transfer"`         // ID
	Reason   string `json:"reason"`           // names the work: "the restore of stack staging from shop"
	Awaits   string `json:"awaits,omitempty"` // after the transfer: "staging_migrate to complete"
}

// ServiceHolds has the holds by the IDs of their services.
var ServiceHolds = RecordKind[ServiceHold]{Name: "service hold"}

// HoldOfService returns a service's hold, or nil. An unreadable record holds the service too.
func (s *Snapshot) HoldOfService(id ServiceID) *ServiceHold {
	if ServiceHolds.Encoded(s)[string(id)] == nil { // the usual case, without an allocation
		return nil
	}
	hold, err := ServiceHolds.Get(s, string(id))
	if err != nil {
		return &ServiceHold{Reason: err.Error()}
	}
	return hold
}

func restoresStack(request any) bool {
	transfer, is := request.(*TransferRequest)
	return is && transfer.Stack != nil
}

func storesStackRestore(c *Change) bool {
	if c.Record == nil {
		return false
	}
	if c.Record.Kind != Transfers.Name {
		return c.Record.Kind == ServiceHolds.Name
	}
	var t Transfer
	return json.Unmarshal(c.Record.Value, &t) == nil && t.Stack != nil
}
