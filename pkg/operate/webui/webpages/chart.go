package webpages

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// span is a choice of how far back a view looks.
type span struct {
	Name   string // in the address
	length time.Duration
}

var spans = []span{{"10m", 10 * time.Minute}, {"1h", time.Hour}, {"24h", 24 * time.Hour}, {"7d", api.MaxHistory}}

// figure is something that charts show.
type figure struct {
	title string
	value func(*api.Point) float64
	text  func(float64) string
	least float64 // the lowest top of the scale, so that noise stays flat
	// weight is how much a point counts in the mean; 0: nothing was measured. Nil: all points count the same.
	weight func(*api.Point) float64
	limit  func(*api.Point) float64 // nil, or a result of 0: none
}

var (
	cpuFigure    = figure{title: "CPU cores", value: func(p *api.Point) float64 { return p.CPU }, text: cores, least: 0.05}
	memoryFigure = figure{title: "Memory", value: func(p *api.Point) float64 { return float64(p.Memory) },
		text: func(v float64) string { return overview.Bytes(int64(v)) }, least: 1 << 20}
	openFigure      = figure{title: "Open connections", value: func(p *api.Point) float64 { return float64(p.Connections) }, text: rate, least: 4}
	newFigure       = figure{title: "New connections/s", value: func(p *api.Point) float64 { return p.NewConnections }, text: rate, least: 1}
	handshakeFigure = timeFigure("Handshake", func(p *api.Point) time.Duration { return p.Handshake })
	tasksFigure     = figure{title: "Running tasks", value: func(p *api.Point) float64 { return p.Tasks }, text: rate, least: 1}
	diskFigure      = figure{title: "Fullest disk", value: func(p *api.Point) float64 { return p.Disk }, text: percent, least: 1}

	requestsFigure = figure{title: "Requests/s", value: func(p *api.Point) float64 { return p.Requests }, text: rate, least: 1}
	errorsFigure   = figure{title: "5xx responses", value: func(p *api.Point) float64 { return p.Errors }, text: overview.Percent, least: 0.05, weight: requestsFigure.value}
	medianFigure   = timeFigure("Response time, median", func(p *api.Point) time.Duration { return p.Median })
	p99Figure      = timeFigure("Response time, p99", func(p *api.Point) time.Duration { return p.P99 })
)

// timeFigure returns the figure of a duration that is 0 if nothing was measured.
func timeFigure(title string, value func(*api.Point) time.Duration) figure {
	return figure{
		title: title, value: func(p *api.Point) float64 { return float64(value(p)) },
		text: func(v float64) string { return millis(time.Duration(v)) }, least: float64(time.Millisecond),
		weight: func(p *api.Point) float64 { return min(1, float64(value(p))) },
	}
}

// charts is the past of a node or a service.
type charts struct {
	address
	Spans    []span
	Span     string
	From, To time.Time
	Charts   []chart
	Deploys  []api.ClusterEvent // the latest in the span, newest first
	Marks    string             // a path with a vertical line for each deploy in the span
	Note     string             // why there are none

	length time.Duration // of the span
}

// chart is a figure over time. Line and Area are paths in a box of 1000 by 100.
type chart struct {
	Title, Line, Area string
	Last              string // empty: nothing was measured lately
	Mean, Peak        string // empty: nothing was measured
	PeakAt            time.Time
	Limit, LimitLine  string // the latest limit, and its path; empty: none
}

// charts draws the past of an object, for the span that the address names. It marks the deploys of services.
func (v *visit) charts(kind api.Kind, name string, services []string, figures []figure) charts {
	chosen := cmp.Or(find(spans, func(s *span) bool { return s.Name == v.Get("span") }), &spans[1])
	c := charts{address: v.address, Spans: spans, Span: chosen.Name, length: chosen.length}
	history, err := lately(v, api.CallHistory, &api.HistoryRequest{Kind: kind, Names: []string{name}, Span: chosen.length}, slowAge)
	switch {
	case err != nil:
		c.Note = err.Error()
		return c
	case len(history.Series) == 0 || len(history.Series[0].Points) == 0:
		c.Note = "nothing was measured in this time"
		return c
	}
	axis := v.timeAxis(history, chosen.length)
	c.From, c.To = axis.from, axis.from.Add(axis.length)
	for _, f := range figures {
		c.Charts = append(c.Charts, f.draw(history.Series[0].Points, axis))
	}
	deploys := overview.Latest(v.Events, maxMarkedDeploys, func(e *api.ClusterEvent) bool {
		return !e.At.Before(axis.from) && isDeploy(e) && slices.Contains(services, e.Name)
	})
	for _, e := range deploys {
		c.Marks += fmt.Sprintf("M%.0f 0V100", axis.x(e.At))
	}
	c.Deploys = deploys[:min(len(deploys), maxNamedDeploys)]
	return c
}

// Limits of the deploys that charts mark, and that their legend names.
const maxMarkedDeploys, maxNamedDeploys = 200, 5

// isDeploy reports whether an event is the start of a service's version.
func isDeploy(e *api.ClusterEvent) bool {
	return e.Kind == api.KindService && slices.Contains([]string{label.EventCreated, label.EventUpdated, string(api.RollbackRunning)}, e.What)
}

// sparklines draws the last minutes of CPU of all objects of a kind, by name.
func (v *visit) sparklines(kind api.Kind) func(name string) *chart {
	history, _ := lately(v, api.CallHistory, &api.HistoryRequest{Kind: kind, Span: spans[0].length}, slowAge)
	axis := v.timeAxis(history, spans[0].length)
	return func(name string) *chart {
		series := find(history.Series, func(s *api.Series) bool { return s.Name == name })
		if series == nil {
			return nil
		}
		c := cpuFigure.draw(series.Points, axis)
		return &c
	}
}

// timeAxis places points from left to right.
type timeAxis struct {
	from         time.Time
	length, step time.Duration
}

// timeAxis returns the axis that ends now, by the manager's clock if that is known.
func (v *visit) timeAxis(history *api.History, length time.Duration) timeAxis {
	now := v.Usage.At
	if now.IsZero() {
		now = time.Now()
	}
	return timeAxis{now.Truncate(history.Step).Add(-length), length, history.Step}
}

func (a timeAxis) x(t time.Time) float64 {
	return min(1000, max(0, 1000*float64(t.Sub(a.from))/float64(a.length)))
}

// draw draws a figure. The line has gaps where nothing was measured.
func (f figure) draw(points []api.Point, axis timeAxis) chart {
	c, weight := chart{Title: f.title}, f.weight
	if weight == nil {
		weight = func(*api.Point) float64 { return 1 }
	}
	points = slices.DeleteFunc(slices.Clone(points), func(p api.Point) bool { return weight(&p) == 0 })
	if len(points) == 0 {
		return c
	}
	var sum, weights, peak, highestLimit float64
	for i := range points {
		p := &points[i]
		sum, weights = sum+weight(p)*f.value(p), weights+weight(p)
		if f.value(p) >= peak {
			peak, c.PeakAt = f.value(p), p.At
		}
		if f.limit != nil && f.limit(p) > 0 {
			highestLimit, c.Limit = max(highestLimit, f.limit(p)), f.text(f.limit(p))
		}
	}
	c.Mean, c.Peak = f.text(sum/weights), f.text(peak)
	if last := &points[len(points)-1]; axis.from.Add(axis.length).Sub(last.At) <= 2*axis.step {
		c.Last = f.text(f.value(last))
	}
	top := max(peak, highestLimit, f.least)
	c.Line, c.Area = axis.paths(points, f.value, top)
	if highestLimit > 0 {
		c.LimitLine, _ = axis.paths(points, f.limit, top)
	}
	return c
}

// paths returns the line through the values of points, and the area below it, on a scale from 0 to top.
func (a timeAxis) paths(points []api.Point, value func(*api.Point) float64, top float64) (line, area string) {
	var lines, areas strings.Builder
	for len(points) > 0 {
		n := 1
		for n < len(points) && points[n].At.Sub(points[n-1].At) <= 2*a.step {
			n++
		}
		var path strings.Builder
		for i := range points[:n] {
			fmt.Fprintf(&path, "%.0f %.1f ", a.x(points[i].At), 98-92*value(&points[i])/top)
		}
		fmt.Fprintf(&lines, "M%sh0", &path) // a single point is a dot
		fmt.Fprintf(&areas, "M%.0f 100 %sV100Z", a.x(points[0].At), &path)
		points = points[n:]
	}
	return lines.String(), areas.String()
}
