package compose

import "github.com/orch-dev/orch/pkg/api"

// Request returns the request that deploys the project.
func (p *Project) Request() *api.DeployRequest {
	req := &api.DeployRequest{Stack: p.Stack, Services: p.Services, Files: p.Files, Pull: p.Pull, CreatePaths: p.CreatePaths}
	req.Vetted = !p.Unvetted
	req.Disabled, req.Mirrors = p.Disabled, p.Mirrors
	req.Variables = p.Variables
	req.Relabel = p.Relabel
	for _, n := range p.Networks {
		req.Networks = append(req.Networks, api.NetworkSpec(n))
	}
	for _, v := range p.Volumes {
		if v.External {
			req.ExternalVolumes = append(req.ExternalVolumes, v.Name)
		}
	}
	return req
}
