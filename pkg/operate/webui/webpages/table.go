package webpages

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// health is the colour of a state. The state's words always stand beside it.
type health string

const (
	good health = "good"
	busy health = "busy" // changing, or held back on purpose
	bad  health = "bad"
	idle health = "idle" // ended or unused
)

// maxRows is the length of a table until the visitor asks for all rows.
const maxRows = 100

// table is a list that visitors can sort.
type table[Row any] struct {
	address
	Rows   []Row
	Hidden int // rows beyond the limit
	order  string
}

// measures has what tables can be sorted by, besides the name.
var measures = map[string]func(*api.Usage) float64{
	"cpu":         func(u *api.Usage) float64 { return u.CPU },
	"memory":      func(u *api.Usage) float64 { return float64(u.Memory) },
	"connections": func(u *api.Usage) float64 { return float64(u.Connections) },
	"new":         func(u *api.Usage) float64 { return u.NewConnections },
	"requests":    func(u *api.Usage) float64 { return u.Requests },
	"errors":      func(u *api.Usage) float64 { return u.Errors },
	"median":      func(u *api.Usage) float64 { return float64(u.Median) },
	"p99":         func(u *api.Usage) float64 { return float64(u.P99) },
	"handshake":   func(u *api.Usage) float64 { return float64(u.Handshake) },
}

// newTable sorts rows by the address's sort parameter, or by order if there is none. The rows must
// arrive sorted by name. load returns nil for a row without figures.
func newTable[Row any](a address, rows []Row, order string, limit int, load func(Row) *api.Usage) table[Row] {
	t := table[Row]{address: a, Rows: rows, order: cmp.Or(a.Get("sort"), order)}
	if measure := measures[t.order]; measure != nil {
		value := func(r Row) float64 {
			if u := load(r); u != nil {
				return measure(u)
			}
			return -1
		}
		slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(value(b), value(a)) })
	}
	if a.Get("rows") != "all" && len(rows) > limit {
		t.Rows, t.Hidden = rows[:limit], len(rows)-limit
	}
	return t
}

// newList returns a table whose rows keep their order.
func newList[Row any](a address, rows []Row) table[Row] {
	return newTable(a, rows, "", maxRows, func(Row) *api.Usage { return nil })
}

// column is a heading that sorts its table.
type column struct {
	Label, Class, Link string
	Sorted             string // the value of aria-sort; empty: not by this column
}

// Column returns the heading for an order.
func (t table[Row]) Column(order, label, class string) column {
	c := column{Label: label, Class: class, Link: t.With("sort", order)}
	switch {
	case order == t.order && order == "name":
		c.Sorted = "ascending"
	case order == t.order:
		c.Sorted = "descending"
	}
	return c
}
