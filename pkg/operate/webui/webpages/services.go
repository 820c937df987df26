package webpages

import (
	"cmp"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// serviceRow is a service with its state and load.
type serviceRow struct {
	*api.ServiceEntry
	Replicas string
	Health   health
	Note     string
	Load     *api.Usage         // nil: unknown
	Versions []api.VersionUsage // while several run
	Trend    *chart             // nil: none
}

var standingHealth = map[overview.Standing]health{
	overview.Idle: idle, overview.Well: good, overview.Busy: busy, overview.Impaired: bad, overview.Broken: bad,
}

func (v *visit) serviceRow(s *api.ServiceEntry) *serviceRow {
	verdict := overview.Judge(s, &v.Cluster)
	row := &serviceRow{ServiceEntry: s, Replicas: overview.Replicas(s.Status), Health: standingHealth[verdict.Standing]}
	if verdict.HasProblem() || verdict.Standing == overview.Busy {
		row.Note = verdict.Why
	}
	if u := v.loads[s.ID]; u != nil && overview.Measured(&v.Cluster, u) {
		row.Load, row.Versions = &u.Usage, v.Usage.Details[u.ID].Versions
	}
	return row
}

func (v *visit) serviceTable(services []api.ServiceEntry, order string, limit int) table[*serviceRow] {
	rows := make([]*serviceRow, len(services))
	for i := range services {
		rows[i] = v.serviceRow(&services[i])
	}
	t := newTable(v.address, rows, order, limit, func(r *serviceRow) *api.Usage { return r.Load })
	trend := v.sparklines(api.KindService)
	for _, row := range t.Rows {
		row.Trend = trend(row.Spec.Name)
	}
	return t
}

// Stacks returns the names of the stacks, sorted.
func (v *visit) Stacks() []string {
	stacks := make(map[string]bool)
	for i := range v.Services {
		stacks[v.Services[i].Stack] = true
	}
	delete(stacks, "")
	return api.SortedKeys(stacks)
}

// servicesView lists the services, or those of a stack.
func servicesView(v *visit) (string, any, error) {
	stack := v.Get("stack")
	services := slices.DeleteFunc(slices.Clone(v.Services), func(s api.ServiceEntry) bool {
		return stack != "" && s.Stack != stack || !contains(v.Get("q"), s.Spec.Name, s.Spec.Task.Image)
	})
	return cmp.Or(stack, "Services"), v.serviceTable(services, "name", maxRows), nil
}

// Lengths of the lists in the view of one object.
const (
	ownEvents   = 12
	ownEnded    = 10
	ownReleases = 5
)

// service returns the service that the address names.
func (v *visit) service() (*api.ServiceEntry, error) {
	s := find(v.Services, func(s *api.ServiceEntry) bool { return s.Spec.Name == v.name || string(s.ID) == v.name })
	if s == nil {
		return nil, api.Errorf(api.CodeNotFound, "no service is called %q", v.name)
	}
	return s, nil
}

// serviceView shows one service.
func serviceView(v *visit) (string, any, error) {
	s, err := v.service()
	if err != nil {
		return "", nil, err
	}
	name := s.Spec.Name
	tasks, err := v.taskTables(&api.TasksRequest{Service: string(s.ID)})
	volumes, _ := v.volumes(func(e *api.VolumeEntry) bool { return slices.Contains(e.UsedBy, name) }) // the page is useful without them
	v.addSizes(volumes)
	routes, figures := v.routesOf(name), serviceFigures(&s.Spec)
	if len(routes) > 0 {
		figures = append([]figure{errorsFigure, medianFigure, p99Figure, requestsFigure}, figures...)
	}
	past := v.charts(api.KindService, name, []string{name}, figures)
	return name, struct {
		*serviceRow
		taskTables
		Routes       []api.RouteEntry
		Volumes      []volumeRow
		Releases     []*releaseRow
		Past         charts
		PastVersions []pastVersion
		Events       []api.ClusterEvent
		RollBackTo   string
	}{
		serviceRow: v.serviceRow(s), taskTables: tasks,
		Routes: routes, Volumes: volumes, Releases: v.releasesOf(s),
		Past: past, PastVersions: v.pastVersions(s, past.length),
		Events: overview.Latest(v.Events, ownEvents, func(e *api.ClusterEvent) bool {
			return e.Service == name || e.Kind == api.KindService && e.Name == name
		}),
		RollBackTo: rollbackTarget(&s.Service),
	}, err
}

// rollbackTarget says to what a service would be rolled back; "" if it cannot be.
func rollbackTarget(svc *api.Service) string {
	back := svc.RolledBackByUser(new(api.Snapshot), time.Time{}) // the state only decides which networks stay
	switch {
	case back == nil || svc.Editable() != nil:
		return ""
	case back.Update == svc.Update:
		return "its previous ports: " + cmp.Or(overview.Ports(back.Spec.Ports), "none")
	}
	return "its previous settings, with the image " + back.Spec.Task.Image
}

// serviceFigures returns the charts that every service has. Their limits are those of its running tasks together.
func serviceFigures(spec *api.ServiceSpec) []figure {
	cpu, memory, limits := cpuFigure, memoryFigure, spec.Task.Limits
	cpu.limit = func(p *api.Point) float64 { return p.Tasks * float64(limits.NanoCPUs) / 1e9 }
	memory.limit = func(p *api.Point) float64 { return p.Tasks * float64(limits.MemoryBytes) }
	return []figure{cpu, memory, tasksFigure, openFigure, newFigure, handshakeFigure}
}

// definitionView lists the settings of a service.
func definitionView(v *visit) (string, any, error) {
	s, err := v.service()
	if err != nil {
		return "", nil, err
	}
	return "Definition of " + s.Spec.Name, struct {
		Name     string
		Settings []change.Setting
	}{s.Spec.Name, change.Definition(v.hiddenFor06(&s.Spec))}, nil
}
