package figures

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
)

// Program is one run of a benchmark.
type Program struct {
	Name string // of its blocks in the pages; as a rule, that of the program's directory
	// Write is the root of the repository whose pages get the figures. If it is empty, they are only printed.
	Write string
	// Partial says that the flags leave out a measurement.
	Partial bool
}

// WriteFlag adds the flag for Program.Write.
func WriteFlag(flags *flag.FlagSet, dir *string) {
	flags.StringVar(dir, "write", "", "write the figures into the pages of the repository in this `directory`")
}

// Run calls measure, and then writes the report's blocks into the pages if p asks for that. It changes no page
// after a failed, partial or disturbed run, and returns the reason.
func (p Program) Run(ctx context.Context, out io.Writer, measure func(*Report) error) error {
	return p.run(ctx, out, watchOthers, measure)
}

func (p Program) run(ctx context.Context, out io.Writer, watch func() (stop func() error), measure func(*Report) error) error {
	machine, err := ThisMachine()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s: %v\n", p.Name, machine)
	r := &Report{Writer: out, Machine: machine}
	if p.Write == "" {
		return measure(r)
	}
	if p.Partial {
		return errors.New("-write needs a complete run, but other flags leave out a measurement")
	}
	if _, err := readPages(p.Write); err != nil { // before the long wait
		return err
	}
	stop := watch()
	err = measure(r)
	busy := stop()
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	pages, err := fillPages(p.Write, p.Name, r.blocks)
	if err := errors.Join(err, r.refusal, busy); err != nil {
		return fmt.Errorf("the pages are not written: %w", err)
	}
	return writePages(out, p.Write, pages)
}

// Report collects the figures of a run. Text that is written to a Report goes only to the terminal.
type Report struct {
	io.Writer
	Machine Machine

	blocks  map[string]string // by name
	refusal error
}

// Block is like Print, and also keeps the text for the block of this name.
func (r *Report) Block(name, method string, tables ...Table) {
	r.Print(method, tables...)
	r.keep(name, "\n"+r.format(method, tables))
}

// Print prints tables with a line on their method and the machine, only to the terminal. It suits what no page may
// have: targets, comparisons with earlier versions, and figures that another block has.
func (r *Report) Print(method string, tables ...Table) {
	fmt.Fprint(r, r.format(method, tables))
}

func (r *Report) format(method string, tables []Table) string {
	var text strings.Builder
	for _, t := range tables {
		fmt.Fprintf(&text, "\n%v", t)
	}
	fmt.Fprintf(&text, "\n*%s; %s.*\n\n", method, r.Machine.Short())
	return text.String()
}

// Inline is like Block, for a few words inside a sentence or a cell.
func (r *Report) Inline(name, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintf(r, "%s: %s\n", name, text)
	r.keep(name, text)
}

func (r *Report) keep(name, text string) {
	if r.blocks == nil {
		r.blocks = map[string]string{}
	}
	r.blocks[name] = text
}

// Refuse keeps the figures out of the pages.
func (r *Report) Refuse(reason string) { r.refusal = errors.Join(r.refusal, errors.New(reason)) }
