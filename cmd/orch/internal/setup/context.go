package setup

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os/user"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/cmd/orch/internal/remote"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/pki"
)

const defaultContext = "cluster"

// chooseContext returns the name of a stored admin's context for a cluster, or else a free name. wanted and cluster
// may be empty.
func chooseContext(store *contexts.Store, wanted, cluster string) (name string, stored bool, _ error) {
	names, err := store.Names()
	if err != nil {
		return "", false, err
	}
	for _, name := range names {
		a, err := store.Load(name)
		if err == nil && a.Cluster == cluster && a.User.Role == api.UserAdmin && (wanted == "" || wanted == name) {
			return name, true, nil
		}
	}
	if slices.Contains(names, wanted) {
		return "", false, fmt.Errorf("the context %s exists: give another --name, or remove it with `orch context rm %[1]s`", shell.Word(wanted))
	}
	if wanted != "" {
		return wanted, false, nil
	}
	name = defaultContext
	for i := 2; slices.Contains(names, name); i++ {
		name = fmt.Sprint(defaultContext, "-", i)
	}
	return name, false, nil
}

// requestAdmin adds an admin on a manager, with a key that never leaves this machine.
func requestAdmin(ctx context.Context, manager *remote.Host) (*contexts.Access, error) {
	key, err := pki.NewKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	request, err := pki.Request(key)
	if err != nil {
		return nil, err
	}
	out, err := manager.Run(ctx, localOrch+" cluster certify-admin "+shell.Word(userName()), bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	access := &contexts.Access{Key: key}
	if err := json.Unmarshal([]byte(out), &access.UserAccess); err != nil {
		return nil, fmt.Errorf("%s: read the certificate: %w", manager, err)
	}
	access.Learned, access.Warnings = access.Managers, nil
	return access, nil
}

// userName returns the login name, which then shows in the history of releases, if it is a valid name.
func userName() string {
	if u, err := user.Current(); err == nil {
		name := strings.ToLower(u.Username[strings.LastIndex(u.Username, `\`)+1:]) // DOMAIN\name on Windows
		if api.ValidateName("user", name) == nil {
			return name
		}
	}
	return "admin"
}

// NewCertifyCommand returns the hidden command that requestAdmin runs on the manager. It replaces the certificate
// of an interrupted run.
func NewCertifyCommand(c *cli.Daemon) *cobra.Command {
	return &cobra.Command{
		Use:    "certify-admin NAME",
		Short:  "Add an admin for the certificate request on standard input",
		Hidden: true,
		Args:   cli.ExactArgs(1, "the name of a user"),
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := cli.ReadInput(cmd.InOrStdin(), "-", input.MaxText)
			if err != nil {
				return err
			}
			req := &api.AddUserRequest{Name: args[0], Role: api.UserAdmin, Request: request}
			access, err := cli.Call(cmd, c, api.CallAddUser, req)
			if req.Renew = api.CodeOf(err) == api.CodeConflict; req.Renew {
				access, err = cli.Call(cmd, c, api.CallAddUser, req)
			}
			if err != nil {
				return err
			}
			return json.NewEncoder(cmd.OutOrStdout()).Encode(access)
		},
	}
}
