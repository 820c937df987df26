package dataplane

import (
	"encoding/json"
	"maps"
	"os"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

// The maps outlive the daemon, but only the plan says which service a frontend belongs to. A daemon that starts without
// a leader gets no plan. So the names are kept in Config.NamesFile.

// serviceNames has the services of frontends.
type serviceNames map[bpf.OrchFrontend6Key]string

// namedFrontend is an entry of the file. Two versions share the file during an upgrade: only add fields.
type namedFrontend struct {
	api.FrontendKey
	Service string
}

// loadNames returns the previous daemon's names, or nil. The first plan replaces a file that is missing or damaged.
func loadNames(path string) serviceNames {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	var list []namedFrontend
	if json.Unmarshal(text, &list) != nil {
		return nil
	}
	names := make(serviceNames, len(list))
	for _, f := range list {
		names[frontendKey(f.FrontendKey)] = f.Service
	}
	return names
}

// nameFrontends takes the names from a plan. Traffic does not depend on the file, so a full disk is no error.
func (d *Dataplane) nameFrontends(plan *api.NetworkPlan) {
	names := make(serviceNames, len(plan.Frontends))
	for _, f := range plan.Frontends {
		names[frontendKey(f.FrontendKey)] = f.Service
	}
	isSaved := d.services != nil && maps.Equal(names, d.services)
	d.services = names
	if isSaved || d.cfg.NamesFile == "" {
		return
	}
	if saveNames(d.cfg.NamesFile, plan) != nil {
		_ = os.Remove(d.cfg.NamesFile) // no names are better than wrong ones
	}
}

func saveNames(path string, plan *api.NetworkPlan) error {
	list := make([]namedFrontend, len(plan.Frontends))
	for i, f := range plan.Frontends {
		list[i] = namedFrontend{f.FrontendKey, f.Service}
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text, atomicfile.Options{})
}
