package webpages

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// The measures of the map, in pixels.
const (
	boxWidth, boxHeight = 176, 26
	columnStep, rowStep = 244, 40
	gap, mapMargin      = columnStep - boxWidth, 16
	longestLabel        = 22 // characters
	lastColumn          = 4
	// mostOutside is the number of destinations outside the cluster that one service gets boxes for.
	mostOutside = 8
)

// callMap draws who calls whom, from left to right. Each stack has rows of its own, with its own boxes for the outside.
type callMap struct {
	Err           error
	Width, Height int
	Boxes         []*box
	Arrows        []*arrow // the refused ones last, on top
	// Avoided has the ejected replicas of the services in the map, and the bad paths between nodes.
	Avoided []api.Problem
}

type box struct {
	Name    string // empty: the clients
	Service bool
	Refused bool   // it is outside the cluster, and all calls to it are refused
	Ejected string // says which replicas of the service are ejected
	X, Y    int
	stack   string
	column  int
	callers []*box
}

// Label fits into the box. It keeps the end of a DNS name, and of a service's name after its stack.
func (b *box) Label() string {
	if len(b.Name) > longestLabel {
		return "…" + b.Name[len(b.Name)-longestLabel+1:]
	}
	return cmp.Or(b.Name, "clients outside")
}

type arrow struct {
	From, To *box
	Refused  bool
	Ports    []string
}

// Path leads from the caller's right side to the callee's left. It passes other columns between their rows, so that
// it never seems to come from another box.
func (a *arrow) Path() string {
	x1, y1, x2, y2, lane := a.From.X+boxWidth, a.From.Y+boxHeight/2, a.To.X, a.To.Y+boxHeight/2, a.From.Y+boxHeight+5
	if a.Refused { // beside an allowed call
		y1, y2, lane = y1+6, y2+6, lane+4
	}
	curve := func(fromX, fromY, toX, toY int) string {
		return fmt.Sprintf("C%d %d %d %d %d %d", (fromX+toX)/2, fromY, (fromX+toX)/2, toY, toX, toY)
	}
	switch start := fmt.Sprintf("M%d %d", x1, y1); {
	case a.To.column == a.From.column+1:
		return start + curve(x1, y1, x2, y2)
	case a.To.column > a.From.column:
		return start + curve(x1, y1, x1+gap, lane) + fmt.Sprint("H", x2-gap) + curve(x2-gap, lane, x2, y2)
	default: // back, as in a cycle
		return start + fmt.Sprintf("C%d %d %d %d %d %dH%dC%d %d %d %d %d %d", x1+gap/4, y1, x1+gap/4, lane, x1, lane, x2, x2-gap/2, lane, x2-gap/2, y2, x2, y2)
	}
}

// callMap joins the remembered calls, the tracked flows and the routes.
func (v *visit) callMap(t talks) callMap {
	remembered, err := lately(v, api.CallNetCalls, &api.StackRequest{}, slowAge)
	services, unknown := lately(v, api.CallServices, &api.ServicesRequest{}, slowAge)
	if unknown != nil { // each service would be drawn as a destination outside
		return callMap{Err: unknown}
	}
	calls := api.WithoutLookups(remembered.Calls)
	for _, p := range t.Pairs {
		calls = append(calls, api.NetCall{From: p.From, To: api.Target{Host: p.To, Ports: api.PortRange{First: p.Port, Last: p.Port, Protocol: p.Protocol}}})
	}
	stacks, only := make(map[string]string), v.Get("service")
	for i := range services.Services {
		s := &services.Services[i]
		if stacks[s.Spec.Name] = s.Stack; only != "" {
			stacks[s.Spec.Name] = ""
		}
	}
	calls = slices.DeleteFunc(withRoutes(calls, services.Services), func(c api.NetCall) bool { return only != "" && only != c.From && only != c.To.Host })
	m := drawCalls(calls, stacks, only != "")
	m.Err = err
	m.markAvoided(v.Found, only)
	return m
}

// markAvoided shows what the balancers avoid. With only, it leaves out the other services that have no box.
func (m *callMap) markAvoided(problems []api.Problem, only string) {
	for _, p := range problems {
		at := slices.IndexFunc(m.Boxes, func(b *box) bool { return b.Service && b.Name == p.Name })
		switch {
		case p.Code == api.ProblemReplicaEjected && at >= 0:
			m.Boxes[at].Ejected = p.Why
			m.Avoided = append(m.Avoided, p)
		case p.Code == api.ProblemReplicaEjected && (only == "" || only == p.Name), p.Code == api.ProblemPathBroken:
			m.Avoided = append(m.Avoided, p)
		}
	}
}

// drawCalls makes one arrow for each pair and verdict. stacks has the stack of each service. Without all, a service's
// many outside destinations are summed up.
func drawCalls(calls []api.NetCall, stacks map[string]string, all bool) (m callMap) {
	boxes, outside := make(map[[2]string]*box), make(map[string]int)
	type link struct {
		from, to *box
		refused  bool
	}
	arrows := make(map[link]*arrow)
	boxOf := func(name, partner string) *box {
		stack, service := stacks[name]
		if !service {
			stack = stacks[partner]
		}
		key := [2]string{stack, name}
		if boxes[key] == nil {
			boxes[key] = &box{Name: name, Service: service, Refused: !service, stack: stack}
			m.Boxes = append(m.Boxes, boxes[key])
		}
		return boxes[key]
	}
	slices.SortStableFunc(calls, func(a, b api.NetCall) int { return cmp.Compare(b.Refused, a.Refused) }) // refusals get boxes first
	for _, c := range calls {
		host, refused := c.To.Host, c.Refused != ""
		if _, service := stacks[host]; !service && boxes[[2]string{stacks[c.From], host}] == nil {
			if outside[c.From]++; host == "" || outside[c.From] > mostOutside && !all {
				host = "other destinations"
			}
		}
		from, to := boxOf(c.From, host), boxOf(host, c.From)
		from.Refused, to.Refused = false, to.Refused && refused
		a := arrows[link{from, to, refused}]
		if a == nil {
			a = &arrow{From: from, To: to, Refused: refused}
			arrows[link{from, to, refused}] = a
			m.Arrows = append(m.Arrows, a)
			to.callers = append(to.callers, from)
		}
		ports := cmp.Or(strings.TrimPrefix(api.Target{Ports: c.To.Ports}.String(), ":"), "any port")
		if !slices.Contains(a.Ports, ports) {
			a.Ports = append(a.Ports, ports)
		}
	}
	slices.Reverse(m.Arrows)
	slices.SortFunc(m.Boxes, func(a, b *box) int { return cmp.Or(cmp.Compare(a.stack, b.stack), cmp.Compare(a.Name, b.Name)) })
	m.place()
	return m
}

// findColumn puts a box right of its callers. A caller on the path to the box closes a cycle, and does not count.
func (b *box) findColumn(done map[*box]bool) {
	if _, visited := done[b]; visited {
		return
	}
	done[b], b.column = false, min(len(b.Name), 1) // the first column is for clients
	for _, caller := range b.callers {
		if caller.findColumn(done); done[caller] {
			b.column = min(max(b.column, caller.column+1), lastColumn)
		}
	}
	done[b] = true
}

// place gives each box a row, in the order of its callers' rows.
func (m *callMap) place() {
	done, first := make(map[*box]bool), lastColumn
	for _, b := range slices.Backward(m.Boxes) {
		b.findColumn(done)
		first = min(first, b.column)
	}
	height := func(b *box) (y int) { // boxes without callers come last
		for _, caller := range b.callers {
			y += caller.Y / len(b.callers)
		}
		return cmp.Or(y, m.Height+rowStep*len(m.Boxes))
	}
	for rest := m.Boxes; len(rest) > 0; {
		stack, top := rest[0].stack, m.Height+mapMargin
		var columns [lastColumn + 1][]*box
		for ; len(rest) > 0 && rest[0].stack == stack; rest = rest[1:] {
			columns[rest[0].column] = append(columns[rest[0].column], rest[0])
		}
		for _, column := range columns {
			slices.SortStableFunc(column, func(a, b *box) int { return height(a) - height(b) })
			for row, b := range column {
				b.X, b.Y = gap/2+(b.column-first)*columnStep, top+row*rowStep
				m.Width, m.Height = max(m.Width, b.X+boxWidth+gap/2), max(m.Height, b.Y+rowStep)
			}
		}
	}
}
