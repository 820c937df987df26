package api

import "slices"

// A shared volume ties no task to a node, and the cluster keeps no record of its copies. So a worker's report does not
// make a volume shared against the word of the node with the data.

// SharedVolumes are the volumes and drivers with the same content on every node, as reported.
type SharedVolumes struct {
	Nodes map[string][]NodeID // nodes that list a volume, by name
	// drivers has the shared drivers, each with the names of the volumes that are local nevertheless.
	drivers map[string]map[string]bool
}

// SharedVolumes collects the nodes' reports. A volume does not count as shared if a node has one of
// that name for itself, because its data would be left behind.
func (s *Snapshot) SharedVolumes() SharedVolumes {
	shared := SharedVolumes{Nodes: map[string][]NodeID{}, drivers: map[string]map[string]bool{}}
	for _, n := range s.Nodes {
		for _, volume := range n.Info.SharedVolumes {
			shared.Nodes[volume] = append(shared.Nodes[volume], n.ID)
		}
		for _, driver := range n.Info.SharedDrivers {
			name := DriverName(driver)
			isPlugin := name != "" && name != "local"
			if _, known := shared.drivers[name]; isPlugin && !known {
				shared.drivers[name] = s.localDespite(name)
			}
		}
	}
	if len(shared.Nodes) == 0 {
		return shared
	}
	for _, n := range s.Nodes {
		for _, volume := range n.Info.Volumes {
			delete(shared.Nodes, volume)
		}
	}
	for _, c := range s.localCopies() {
		mayOverrule := func(id NodeID) bool { return id == c.Node || s.Nodes[id].Role == RoleManager }
		if !slices.ContainsFunc(shared.Nodes[c.Volume], mayOverrule) {
			delete(shared.Nodes, c.Volume)
		}
	}
	return shared
}

// localCopies returns the copies that their nodes have listed as local, and that tasks still wait for.
func (s *Snapshot) localCopies() []VolumeCopy {
	if s.Cluster == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Cluster.Volumes), func(c VolumeCopy) bool { return !c.Reported || c.Abandoned })
}

// localDespite returns the volumes that stay local although a node calls a plug-in shared. If no manager says so too,
// these are the volumes of removed nodes, and of the nodes that have the plug-in and do not call it shared.
func (s *Snapshot) localDespite(driver string) map[string]bool {
	isDriver := func(name string) bool { return DriverName(name) == driver }
	disagrees := func(n *Node) bool {
		return slices.ContainsFunc(n.Info.VolumeDrivers, isDriver) && !slices.ContainsFunc(n.Info.SharedDrivers, isDriver)
	}
	local := map[string]bool{}
	for _, n := range s.Nodes {
		if n.Role == RoleManager && slices.ContainsFunc(n.Info.SharedDrivers, isDriver) {
			return nil
		}
		if disagrees(n) {
			for _, volume := range n.Info.Volumes {
				local[volume] = true
			}
		}
	}
	for _, c := range s.localCopies() {
		if n := s.Nodes[c.Node]; n == nil || disagrees(n) {
			local[c.Volume] = true
		}
	}
	return local
}

// Has reports whether m's volume has the same content on every node. Name is its name with
// placeholders filled in.
func (s SharedVolumes) Has(m *Mount, name string) bool {
	if m.Shared || len(s.Nodes[name]) > 0 {
		return true
	}
	local, isSharedDriver := s.drivers[DriverName(m.Driver)]
	return isSharedDriver && !local[name]
}
