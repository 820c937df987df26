package api

// clusterNames has one record. It is no field of Cluster, because a manager of 0.6.0 keeps a record, and passes it on.
var clusterNames = RecordKind[clusterName]{Name: "cluster name", Shared: true}

const clusterNameID = "own"

type clusterName struct {
	Name string `json:"name"`
}

// ClusterName returns what compose files call the cluster, besides its ID. It is empty until an admin gives one.
func (s *Snapshot) ClusterName() string {
	stored, _ := clusterNames.Get(s, clusterNameID) // without a name, those files are refused
	if stored == nil {
		return ""
	}
	return stored.Name
}

// PlanClusterName returns the changes that give the cluster a name. An empty one removes it.
func (s *Snapshot) PlanClusterName(name string) ([]Change, error) {
	if name == "" {
		return clusterNames.Delete(s, clusterNameID), nil
	}
	if err := ValidateName("cluster", name); err != nil {
		return nil, err
	}
	return clusterNames.Put(s, clusterNameID, &clusterName{Name: name})
}
