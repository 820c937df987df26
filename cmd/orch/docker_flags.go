package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// refusal is the value of a flag that Docker has and orch cannot have: why.
type refusal string

func (refusal) Type() string       { return "bool" } // help names no value
func (refusal) String() string     { return "false" }
func (r refusal) Set(string) error { return r }
func (r refusal) Error() string    { return string(r) }

// refuse defines a flag that is listed, and fails with the reason.
func refuse(f *pflag.FlagSet, name, short, reason string) {
	f.VarPF(refusal(reason), name, short, "refused: "+reason).NoOptDefVal = "true"
}

// noEffect is the value of a flag that Docker has and orch does not need: why.
type noEffect string

func (noEffect) Type() string     { return "bool" }
func (noEffect) String() string   { return "false" }
func (noEffect) Set(string) error { return nil }

// ignore defines a flag that is accepted for compatibility. warnIgnored says that it does nothing.
func ignore(f *pflag.FlagSet, name, reason string) *pflag.Flag {
	flag := f.VarPF(noEffect(reason), name, "", "accepted for compatibility with docker, without effect: "+reason)
	flag.NoOptDefVal = "true"
	return flag
}

func warnIgnored(cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if reason, ignored := f.Value.(noEffect); ignored {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: --%s has no effect: %s\n", f.Name, reason)
		}
	})
}
