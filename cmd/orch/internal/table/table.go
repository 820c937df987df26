// Package table builds the list commands. A Table describes the columns; the flags --format, --quiet, --no-
// trunc and --filter choose what is printed.
package table

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/filter"
	"github.com/orch-dev/orch/cmd/orch/internal/fit"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
)

// Table describes a list: the columns of its table, which are also names for templates.
type Table[T any] struct {
	Columns []Column[T]
	ID      func(*T) string // what --quiet prints; nil: the first column's value
	Filters []filter.Key[T] // keys of --filter; without any there is no such flag
}

// Column is a column of a list's table, and a field of its templates.
type Column[T any] struct {
	Heading string
	Field   string // Docker's name for it in templates; "": none
	Value   func(*T) any
	Cell    func(*T) any // the table's cell, if it is not value
	Hidden  bool         // only in templates
	Fit     fit.Rule     // on narrow terminals
}

// ID is a value or a cell that is shown as Docker shows IDs: 12 characters, or all with --no-trunc.
type ID string

// NewListCommand returns a command that lists the entries that get returns.
func NewListCommand[T any](use, short string, args cobra.PositionalArgs, t Table[T], get func(cmd *cobra.Command, l *Flags, args []string) ([]T, error)) *cobra.Command {
	l := &Flags{}
	cmd := &cobra.Command{
		Use: use, Short: short, Args: args,
		RunE: func(cmd *cobra.Command, args []string) error {
			entries, err := get(cmd, l, args)
			if err != nil {
				return err
			}
			if entries, err = filter.Apply(l.Filters, t.Filters, entries); err != nil {
				return err
			}
			return Print(cmd.OutOrStdout(), l, t, entries)
		},
	}
	l.Define(cmd)
	cmd.Flag("format").Usage += t.dockerNames()
	cmd.Flags().BoolVar(&l.noTrunc, "no-trunc", false, "print full IDs and messages, also if the terminal is too narrow")
	if t.Filters != nil {
		filter.Define(cmd, &l.Filters, t.Filters, " (names and IDs by prefix)")
	}
	return cmd
}

// dockerNames ends the help of --format with an example, if the table has Docker's names for templates.
func (t Table[T]) dockerNames() string {
	var fields []string
	for _, c := range t.Columns {
		if c.Field != "" && len(fields) < 2 {
			fields = append(fields, "{{."+c.Field+"}}")
		}
	}
	if len(fields) == 0 {
		return ""
	}
	return " or those of docker, such as 'table " + strings.Join(fields, `\t`) + "'"
}

// Print prints entries as the flags say: as a table, as JSON, by a template, or only their IDs.
func Print[T any](out io.Writer, l *Flags, t Table[T], entries []T) error {
	switch {
	case l.Quiet:
		for i := range entries {
			if t.ID != nil {
				fmt.Fprintln(out, t.ID(&entries[i]))
			} else {
				fmt.Fprintln(out, l.shown(t.Columns[0].Value(&entries[i])))
			}
		}
		return nil
	case l.Format == "json":
		records := make([]any, len(entries))
		for i := range entries {
			records[i] = recordOf(l, t.Columns, &entries[i]).ForTypes()
		}
		return templates.PrintJSON(out, records)
	case l.Format != "table":
		records := lists.Map(entries, func(e *T) templates.Fields { return recordOf(l, t.Columns, e).Fields() })
		return templates.Print(out, l.Format, records, headingsOf(t.Columns))
	}
	width := 0
	if terminal.Is(out) && !l.noTrunc {
		_, width = terminal.Size(out)
	}
	return t.PrintWithin(out, l, entries, width)
}

// PrintWithin prints the table in lines of at most width characters, as far as its columns allow.
// A width of 0 means no limit.
func (t Table[T]) PrintWithin(out io.Writer, l *Flags, entries []T, width int) error {
	strips := t.strips(l, entries)
	if width > 0 {
		strips = fit.Table(strips, width)
	}
	rows := make([][]string, len(entries))
	for _, s := range strips {
		for i, cell := range s.Cells {
			rows[i] = append(rows[i], cell)
		}
	}
	return printRows(out, lists.Map(strips, func(s *fit.Column) string { return s.Heading }), rows)
}

// strips returns the columns of the table.
func (t Table[T]) strips(l *Flags, entries []T) (strips []fit.Column) {
	for _, c := range t.Columns {
		if c.Hidden {
			continue
		}
		value := c.Value
		if c.Cell != nil {
			value = c.Cell
		}
		texts := lists.Map(entries, func(e *T) string { return fmt.Sprint(l.shown(value(e))) })
		strips = append(strips, fit.Column{Heading: c.Heading, Cells: terminal.Cells(texts), Rule: c.Fit})
	}
	return strips
}

func headingsOf[T any](columns []Column[T]) map[string]any {
	headings := make(map[string]any)
	for _, c := range columns {
		if c.Field != "" {
			headings[c.Field] = c.Heading
		}
	}
	return headings
}

func printRows(out io.Writer, heading []string, rows [][]string) error {
	t := tabwriter.NewWriter(out, 0, 0, fit.Gap, ' ', 0)
	fmt.Fprintln(t, strings.Join(heading, "\t"))
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(terminal.Cells(row), "\t"))
	}
	return t.Flush()
}

// recordOf returns an entry of a list with the fields that Docker has for it.
func recordOf[T any](l *Flags, columns []Column[T], entry *T) templates.Record {
	r := templates.Record{Object: entry}
	for _, c := range columns {
		if c.Field != "" {
			r.Docker = append(r.Docker, templates.Named{Name: c.Field, Value: l.shown(c.Value(entry))})
		}
	}
	return r
}

// OfEach returns a function that lists what get returns for each argument, each entry once.
func OfEach[T any, ID comparable](get func(cmd *cobra.Command, arg string) ([]T, error), id func(*T) ID) func(*cobra.Command, *Flags, []string) ([]T, error) {
	return func(cmd *cobra.Command, _ *Flags, args []string) (all []T, err error) {
		known := make(map[ID]bool)
		for _, arg := range args {
			found, err := get(cmd, arg)
			if err != nil {
				return nil, err
			}
			for i := range found {
				if key := id(&found[i]); !known[key] {
					known[key] = true
					all = append(all, found[i])
				}
			}
		}
		return all, nil
	}
}
