package dockerapi

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// pruneNetworks removes the engine's unused networks. A manager also removes the cluster's.
func (s *Server) pruneNetworks(w http.ResponseWriter, r *http.Request) error {
	filters, err := dialect.FiltersOf(r, "label", "label!", "until")
	if err != nil {
		return err
	}
	until := time.Now()
	for _, value := range filters["until"] {
		if until, err = parseUntil(value, time.Now()); err != nil {
			return err
		}
	}
	var report network.PruneReport
	if _, err := s.engine.call(r.Context(), http.MethodPost, s.engine.versioned(r, r.URL.Path), r.URL.Query(), &report); err != nil {
		return err
	}
	manager, err := s.swarm(r.Context())
	if err != nil {
		return dialect.Reply(w, http.StatusOK, report)
	}
	networks, err := s.clusterNetworks(r, dialect.Filters{"label": filters["label"]})
	if err != nil {
		return err
	}
	for _, n := range networks {
		spared := n.Ingress || n.Created.After(until) || len(filters["label!"]) > 0 && filters.Labels("label!", n.Labels)
		// The leader refuses a network that has got a service in the meantime.
		if !spared && !inUse(s.view(r.Context()), n.Name) && manager.RemoveNetwork(r.Context(), n.ID) == nil {
			report.NetworksDeleted = append(report.NetworksDeleted, n.Name)
		}
	}
	return dialect.Reply(w, http.StatusOK, report)
}

func inUse(view *api.Snapshot, name string) bool {
	return slices.ContainsFunc(api.Sorted(view.Services), func(svc *api.Service) bool { return slices.Contains(svc.Spec.Networks, name) })
}

// parseUntil reads an age, a date or a Unix time.
func parseUntil(value string, now time.Time) (time.Time, error) {
	if _, err := strconv.ParseFloat(value, 64); err == nil {
		return parseTimestamp(value)
	}
	if age, err := time.ParseDuration(value); err == nil {
		return now.Add(-age), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02Z07:00", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, value, now.Location()); err == nil {
			return at, nil
		}
	}
	return time.Time{}, api.Errorf(api.CodeInvalid, "invalid filter 'until=%s': give an age such as 24h, a date or a Unix time", value)
}
