package api

import "slices"

// Addition is something that users can write, and that the release before this one would silently drop. It is refused
// until all nodes are upgraded. Once it is stored, the state has NewestFormat, and older nodes are refused.
type Addition struct {
	// Name is what users write, for messages: "`x-orch.example`".
	Name string

	// These functions report whether something uses the addition. Each may be nil.
	Spec    func(*ServiceSpec) bool // also gets a spec with only the Task of a stored task
	Request func(request any) bool  // for the rest of a request, which is a pointer to one of this package's types
	Stored  func(*Change) bool      // for objects other than services and tasks
}

// Additions has a row for each key and flag that is new in this release. Each release empties the table.
// TestEveryNewFieldHasARow finds the fields that lack a row.
//
// The table guards only daemons. Front doors and the processes of mirrors outlive an upgrade.
var Additions = []Addition{
	{Name: "`--keep-secrets`", Request: keepsSecrets},
	{Name: "a secret as a variable (`x-orch.env`)", Spec: hasSecretVariable, Request: addsSecretVariable},
	{Name: "`--from-stack`", Request: restoresStack, Stored: storesStackRestore},
	{
		Name: "`--atomic`",
		Request: func(request any) bool {
			deploy, is := request.(*DeployRequest)
			return is && deploy.Atomic
		},
		Stored: func(c *Change) bool {
			return c.File != nil && c.File.Class == ClassRelease && c.File.Labels[LabelAtomic] != ""
		},
	},
	{
		// It may be stored: 0.6.0 answers every client, and so loses nothing with the setting.
		Name: "`--metrics-allow`",
		Request: func(request any) bool {
			update, is := request.(*UpdateClusterRequest)
			return is && update.MetricsAllow != nil
		},
	},
	{
		// It may be stored: 0.6.0 ignores the setting's record, and the other nodes then stop encrypting for that node.
		Name: "`--encryption`",
		Request: func(request any) bool {
			update, is := request.(*UpdateClusterRequest)
			return is && update.Encryption != nil
		},
	},
	{
		// It may be stored: 0.6.0 ignores the name's record, and keeps it for the next upgrade.
		Name: "a cluster's `--name`",
		Request: func(request any) bool {
			update, is := request.(*UpdateClusterRequest)
			return is && update.Name != nil
		},
	},
	{
		Name: "`orch node rm --drain`",
		Request: func(request any) bool {
			switch r := request.(type) {
			case *RemoveNodeRequest:
				return r.Leave || r.DryRun
			case *UpdateNodeRequest:
				return r.Retire
			case *PlanRequest:
				return slices.ContainsFunc(r.UpdateNodes, func(u UpdateNodeRequest) bool { return u.Retire })
			}
			return false
		},
	},
	{
		// A leader of 0.6.0 would start the tasks on the empty volume.
		Name:   "the copy of a service's files into its new volume",
		Stored: func(c *Change) bool { return c.Record != nil && c.Record.Kind == VolumeImports.Name },
	},
}

// AdditionsIn returns the names of the additions that a request uses.
func AdditionsIn[Req any](req *Req) []string {
	return additionsWhere(func(a *Addition) bool { return a.inRequest(req) })
}

// AdditionsStoredBy returns the names of the additions that changes would store.
func AdditionsStoredBy(changes []Change) []string {
	return additionsWhere(func(a *Addition) bool {
		return slices.ContainsFunc(changes, func(c Change) bool { return !c.Delete && a.inChange(&c) })
	})
}

// additions returns the names of the additions that the state has.
func (s *Snapshot) additions() []string {
	if len(Additions) == 0 {
		return nil
	}
	return AdditionsStoredBy(s.objects())
}

// objects returns the changes that would put each object of the state, in no order.
func (s *Snapshot) objects() (all []Change) {
	if s.Cluster != nil {
		all = append(all, Change{Cluster: s.Cluster})
	}
	for _, n := range s.Nodes {
		all = append(all, Change{Node: n})
	}
	for _, n := range s.Networks {
		all = append(all, Change{Network: n})
	}
	for _, svc := range s.Services {
		all = append(all, Change{Service: svc})
	}
	for _, t := range s.Tasks {
		all = append(all, Change{Task: t})
	}
	for _, f := range s.Files {
		all = append(all, Change{File: f})
	}
	for _, r := range s.Records {
		all = append(all, Change{Record: r})
	}
	return all
}

func additionsWhere(isUsed func(*Addition) bool) (names []string) {
	for i := range Additions {
		if a := &Additions[i]; isUsed(a) {
			names = append(names, a.Name)
		}
	}
	return names
}

// inSpec reports whether a spec, which may be nil, has the addition.
func (a *Addition) inSpec(s *ServiceSpec) bool { return s != nil && a.Spec != nil && a.Spec(s) }

func (a *Addition) inRequest(req any) bool {
	switch r := req.(type) {
	case *PlanRequest: // a plan is refused like its request
		inDeploy := r.Deploy != nil && a.inRequest(r.Deploy)
		inService := r.SetService != nil && a.inRequest(r.SetService)
		return inDeploy || inService || (a.Request != nil && a.Request(req))
	case *DeployRequest:
		if slices.ContainsFunc(r.Services, func(s ServiceSpec) bool { return a.inSpec(&s) }) {
			return true
		}
	case *SetServiceRequest:
		if a.inSpec(&r.Spec) {
			return true
		}
	}
	return a.Request != nil && a.Request(req)
}

// inChange reports whether an object has the addition. A service also has what a rollback can bring back.
func (a *Addition) inChange(c *Change) bool {
	switch {
	case c.Service != nil:
		return a.inSpec(&c.Service.Spec) || a.inSpec(c.Service.Previous) || a.inSpec(c.Service.Deployed)
	case c.Task != nil:
		return a.inSpec(&ServiceSpec{Task: c.Task.Spec})
	}
	return a.Stored != nil && a.Stored(c)
}
