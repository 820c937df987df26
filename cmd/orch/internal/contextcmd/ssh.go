package contextcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// sshFlag is --ssh of the context commands. Arguments after the context's name are further destinations.
type sshFlag struct{ destinations []string }

func (f *sshFlag) define(cmd *cobra.Command, takes string) {
	cmd.Flags().StringSliceVar(&f.destinations, "ssh", nil, "connect through ssh to these machines, `USER@HOST...`")
	cmd.Args = cli.ArgsIf(takes, func(args []string) bool { return len(args) == 1 || len(args) > 1 && len(f.destinations) > 0 })
}

func (f *sshFlag) hosts(args []string) ([]*remote.Host, error) {
	return remote.ParseAll(slices.Concat(f.destinations, args[1:]))
}

// addAdmin adds an admin on the first machine that is a manager. undo removes that user. Without a name, the user gets
// a new one, so that no other machine's access ends.
func addAdmin(ctx context.Context, hosts []*remote.Host, name string) (_ *contexts.Access, undo func(), _ error) {
	if name == "" {
		name = "ssh-" + strings.ToLower(rand.Text()[:6])
	}
	if err := api.ValidateName("user", name); err != nil {
		return nil, nil, err
	}
	var failures []error
	for _, h := range hosts {
		out, err := h.Run(ctx, "orch --context default user add "+shell.Word(name)+" --role admin --output -", nil)
		if err == nil {
			r, err := contexts.ParseAccess([]byte(out), "the output of "+h.String())
			return r, func() {
				_, _ = h.Run(context.WithoutCancel(ctx), "orch --context default user rm "+shell.Word(name), nil)
			}, err
		}
		failures = append(failures, err)
	}
	return nil, nil, fmt.Errorf("add an admin on a manager: %w", errors.Join(failures...))
}
