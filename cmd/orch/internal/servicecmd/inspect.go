package servicecmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/httpcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/inspect"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

func prettyService(s *api.ServiceEntry) inspect.Page {
	spec := &s.Spec
	p := inspect.NewPage(string(s.ID), spec.Name)
	p.Labels(spec.Labels)
	p.Add(0, "Stack", s.Stack)
	p.Add(0, "Created at", s.CreatedAt)
	p.Add(0, "Updated at", s.UpdatedAt)
	p.Add(0, "Service mode", templates.Titled(string(spec.Mode)))
	p.Add(0, "Replicas", overview.Replicas(s.Status))
	p.Add(0, "Note", overview.OneLine(s.Status.Reason))
	if u := s.Update; u != nil {
		p.Add(0, "Update status", "")
		p.Add(1, "State", string(u.State))
		p.Add(1, "Started", u.StartedAt)
		p.Add(1, "Completed", u.EndedAt)
		p.Add(1, "Message", overview.OneLine(u.Message))
		if u.Verdict != nil && u.Verdict.Why != u.Message {
			p.Add(1, "Warning", u.Verdict.Why)
		}
	}
	addPlacement(&p, &spec.Placement)
	addRules(&p, "Update config", spec.Update)
	addRules(&p, "Rollback config", spec.Rollback)
	if spec.Canary != nil {
		p.Add(0, "Canary", spec.Canary.String())
	}
	AddContainer(&p, &spec.Task)
	AddResources(&p, &spec.Task)
	p.Add(0, "Networks", strings.Join(spec.Networks, ", "))
	p.Add(0, "Endpoint mode", string(cmp.Or(spec.EndpointMode, api.EndpointVIP)))
	if s.VIP.IsValid() {
		p.Add(0, "Virtual IP", s.VIP)
	}
	p.Add(0, "Ports", overview.Ports(s.Ports))
	p.All(0, "HTTP routes", httpcmd.DescribeRoutes(spec))
	p.All(0, "Backups", lists.Map(spec.Backups, func(b *api.BackupPolicy) string { return b.Volume + ": " + b.String() }))
	return p
}

func addPlacement(p *inspect.Page, on *api.Placement) {
	p.Add(0, "Placement", "")
	p.Add(1, "Constraints", lists.Join(on.Constraints, (*api.Constraint).String))
	p.Add(1, "Spread over", strings.Join(on.Preferences, ", "))
	p.Add(1, "Max replicas per node", on.MaxReplicasPerNode)
}

func addRules(p *inspect.Page, name string, u api.UpdateConfig) {
	p.Add(0, name, "")
	p.Add(1, "Parallelism", fmt.Sprint(u.Parallelism))
	p.Add(1, "Delay", u.Delay)
	p.Add(1, "On failure", string(cmp.Or(u.FailureAction, api.FailurePause)))
	p.Add(1, "Monitoring period", u.Monitor)
	p.Add(1, "Max failure ratio", fmt.Sprint(u.MaxFailureRatio))
	p.Add(1, "Order", string(u.Order))
}

func AddContainer(p *inspect.Page, t *api.TaskSpec) {
	p.Add(0, "Container", "")
	p.Add(1, "Image", t.Image)
	p.Add(1, "Entrypoint", strings.Join(t.Entrypoint, " "))
	p.Add(1, "Args", strings.Join(t.Command, " "))
	p.Add(1, "Working directory", t.WorkingDir)
	p.Add(1, "User", t.User)
	p.All(1, "Env", t.Env)
	var mounts []string
	for _, m := range t.Mounts {
		text := fmt.Sprintf("%s %s at %s", m.Type, m.Source, m.Target)
		if m.ReadOnly {
			text += ", read-only"
		}
		mounts = append(mounts, strings.Replace(text, "  ", " ", 1))
	}
	p.All(1, "Mounts", mounts)
	p.All(1, "Secrets and configs", lists.Map(t.Files, func(f *api.FileRef) string { return fmt.Sprintf("%s %s at %s", f.Class, f.Name, f.Place()) }))
	if h := t.Health; h != nil {
		p.Add(1, "Health check", strings.Join(h.Test, " "))
	}
}

func AddResources(p *inspect.Page, t *api.TaskSpec) {
	p.Add(0, "Resources", "")
	for _, r := range []struct {
		name string
		api.Resources
	}{{"Reservations", t.Reservations}, {"Limits", t.Limits}} {
		p.Add(1, r.name, "")
		if r.NanoCPUs > 0 {
			p.Add(2, "CPUs", float64(r.NanoCPUs)/1e9)
		}
		p.Add(2, "Memory", humanize.Size(r.MemoryBytes))
		p.Add(2, "PIDs", r.Pids)
	}
}
