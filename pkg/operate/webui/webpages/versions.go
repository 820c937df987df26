package webpages

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// maxPastVersions limits the versions in the view of a service.
const maxPastVersions = 10

// pastVersion has the responses of one version of a service during the charts' span.
type pastVersion struct {
	From, To            time.Time
	Current             bool
	Errors, Median, P99 chart
}

// pastVersions returns the latest versions that had requests, newest first.
func (v *visit) pastVersions(s *api.ServiceEntry, span time.Duration) (versions []pastVersion) {
	history, _ := lately(v, api.CallHistory, &api.HistoryRequest{Kind: api.KindService, Names: []string{s.Spec.Name}, Span: span, Versions: true}, slowAge)
	axis := v.timeAxis(history, span)
	for _, series := range slices.Backward(history.Series) {
		points := series.Points
		failed := errorsFigure.draw(points, axis)
		if failed.Mean == "" {
			continue
		}
		versions = append(versions, pastVersion{
			From: points[0].At, To: points[len(points)-1].At.Add(history.Step), Current: series.Version == s.SpecVersion,
			Errors: failed, Median: medianFigure.draw(points, axis), P99: p99Figure.draw(points, axis),
		})
		if len(versions) == maxPastVersions {
			break
		}
	}
	return versions
}
