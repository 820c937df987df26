package compose

import (
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestSetUpScripts(t *testing.T) {
	const (
		db     = "db: {image: i, restart: unless-stopped}, "
		bareDB = "db: {image: i}, "
		setup  = "setup: {image: i}"
	)
	spec := func(c api.RestartCondition) api.ServiceSpec {
		return api.ServiceSpec{Name: "s_setup", Restart: api.RestartPolicy{Condition: c}}
	}
	deployed := func(c api.RestartCondition) []api.Service { return []api.Service{{Stack: "s", Spec: spec(c)}} }
	byHand := []api.Service{{Stack: "s", Spec: spec(api.RestartAny), Deployed: new(spec(api.RestartOnFailure))}}
	for name, tt := range map[string]struct {
		services string
		deployed []api.Service
		want     api.RestartCondition
		isSaid   bool
	}{
		"new":                           {services: db + setup, want: api.RestartOnFailure, isSaid: true},
		"beside a disabled service":     {services: "db: {image: i, restart: always, profiles: [p]}, " + setup, want: api.RestartOnFailure, isSaid: true},
		"with a disabled health check":  {services: db + "setup: {image: i, healthcheck: {disable: true}}", want: api.RestartOnFailure, isSaid: true},
		"awaited to start":              {services: db + setup + ", web: {image: i, depends_on: [setup]}", want: api.RestartOnFailure, isSaid: true},
		"no service has restart":        {services: bareDB + setup, want: api.RestartAny},
		"with restart":                  {services: db + "setup: {image: i, restart: always}", want: api.RestartAny},
		"with deploy":                   {services: db + "setup: {image: i, deploy: {replicas: 1}}", want: api.RestartAny},
		"with a port":                   {services: db + "setup: {image: i, ports: ['80']}", want: api.RestartAny},
		"with expose":                   {services: db + "setup: {image: i, expose: ['80']}", want: api.RestartAny},
		"with a route":                  {services: db + "setup: {image: i, x-orch: {http: {host: a.example.com, port: 80}}}", want: api.RestartAny},
		"with a health check":           {services: db + "setup: {image: i, healthcheck: {test: 'true'}}", want: api.RestartAny},
		"awaited to be healthy":         {services: db + setup + ", web: {image: i, depends_on: {setup: {condition: service_healthy}}}", want: api.RestartAny},
		"awaited to complete":           {services: db + setup + ", web: {image: i, depends_on: {setup: {condition: service_completed_successfully}}}", want: api.RestartNone},
		"deployed by 0.6.0":             {services: db + setup, deployed: deployed(api.RestartAny), want: api.RestartAny},
		"deployed again":                {services: db + setup, deployed: deployed(api.RestartOnFailure), want: api.RestartOnFailure},
		"the others lose their restart": {services: bareDB + setup, deployed: deployed(api.RestartOnFailure), want: api.RestartOnFailure},
		"it gets a constraint": {
			services: db + "setup: {image: i, deploy: {placement: {constraints: [node.role==manager]}}}", deployed: deployed(api.RestartOnFailure), want: api.RestartOnFailure,
		},
		"it gets a restart": {services: db + "setup: {image: i, restart: always}", deployed: deployed(api.RestartOnFailure), want: api.RestartAny},
		"changed by hand":   {services: db + setup, deployed: byHand, want: api.RestartOnFailure},
	} {
		t.Run(name, func(t *testing.T) {
			options := Options{WorkingDir: "/srv", Deployed: func() ([]api.Service, error) { return tt.deployed, nil }}
			project, err := Load(t.Context(), "s", []Source{{Name: "compose.yaml", Content: []byte("services: {" + tt.services + "}")}}, options)
			if err != nil {
				t.Fatal(err)
			}
			at := slices.IndexFunc(project.Services, func(s api.ServiceSpec) bool { return s.Alias == "setup" })
			got, isSaid := project.Services[at].Restart.Condition, slices.Contains(project.SetUpScripts, "s_setup")
			if got != tt.want || isSaid != tt.isSaid {
				t.Errorf("condition %s, said %v; want %s, %v", got, isSaid, tt.want, tt.isSaid)
			}
		})
	}
}
