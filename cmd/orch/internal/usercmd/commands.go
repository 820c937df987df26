// Package usercmd is `orch user`.
package usercmd

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/cmd/orch/internal/humanize"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/table"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/pki"
)

func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("user", "Manage users and their access from other machines", `Manage users and their access from other machines. orch user add writes a file with the user's
certificate and key, and orch context create reads it on the user's machine. Anyone with that file
has the user's rights: keep it like a password.`,
		newAddCommand(c), newRenewCommand(c), newUpdateCommand(c), newListCommand(c), newRemoveCommand(c))
}

const grantHelp = `A deployer sees and changes only its stacks. A grant allows one thing beyond them:

  path=/srv/shop  path=/etc/localtime:ro  device=/dev/dri  cap=NET_ADMIN  driver=syslog
  port=25  port=500-599  host=example.com  image=ghcr.io/acme/*  store=offsite
  network=NAME  volume=NAME  secret=NAME  config=NAME  service=NAME  link-local  privileged

A refused deploy names the grants that it needs. privileged is as good as root on the nodes. The
tasks of a stack can call a cloud's metadata service only if all its deployers have link-local.`

func newAddCommand(c *cli.Daemon) *cobra.Command {
	f := &accessFlags{}
	cmd := &cobra.Command{
		Use:   "add NAME --role admin|deployer|viewer",
		Short: "Add a user and write their access file",
		Long:  "Add a user and write their access file.\n\n" + grantHelp,
		Example: `  orch user add alice --role admin
  orch context create work --from alice.orch    # on alice's machine
  orch user add ci --role deployer --stack shop --grant network=proxy`,
		Args: cli.ExactArgs(1, "the name of a new user"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.write(cmd, c, &api.AddUserRequest{Name: args[0]})
		},
	}
	cmd.Flags().StringVar(&f.role, "role", string(api.UserViewer), "admin (full access), deployer (some stacks) or viewer (read access, except to secrets)")
	f.define(cmd)
	return cmd
}

func newRenewCommand(c *cli.Daemon) *cobra.Command {
	f := &accessFlags{}
	cmd := &cobra.Command{
		Use:   "renew USER",
		Short: "Write a new access file for a user, and revoke the old one",
		Long: `Write a new access file for a user, and revoke the old one. A deployer keeps its stacks and grants,
unless --role deployer with --stack and --grant replaces them all.`,
		Args: cli.ExactArgs(1, "the name of a user"),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := f.write(cmd, c, &api.AddUserRequest{Name: args[0], Renew: true})
			if err == nil {
				warnLostManagers(cmd, c)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&f.role, "role", "", "change the role: admin, deployer or viewer")
	f.define(cmd)
	return cmd
}

// accessFlags describe a user and the access file.
type accessFlags struct {
	role, file               string
	stacks, grants, managers []string
}

func (f *accessFlags) define(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.file, "output", "o", "", "`file` to write, - for standard output (default NAME.orch)")
	cmd.Flags().StringSliceVar(&f.stacks, "stack", nil, "`stack` of a deployer; it need not exist yet")
	cmd.Flags().StringArrayVar(&f.grants, "grant", nil, "what a deployer may use beyond its stacks, `KIND=VALUE`")
	cmd.Flags().StringArrayVar(&f.managers, "manager", nil, "manager's address as the user sees it, `HOST[:PORT]`, to write into the file")
}

func scopeOf(stacks, grants []string) api.Scope {
	return api.Scope{Stacks: stacks, Grants: lists.Map(grants, func(g *string) api.Grant { return api.Grant(*g) })}
}

// write creates a key, requests a certificate for it, and writes both to a file.
func (f *accessFlags) write(cmd *cobra.Command, c *cli.Daemon, req *api.AddUserRequest) error {
	file := cmp.Or(f.file, req.Name+".orch")
	if _, err := os.Stat(file); file != "-" && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s exists: remove it, or give another file with --output", file)
	}
	if req.Role = api.UserRole(f.role); len(f.stacks)+len(f.grants) > 0 {
		if req.Role != api.UserDeployer {
			return errors.New("only a deployer has stacks and grants: give --role deployer")
		}
		req.Scope = new(scopeOf(f.stacks, f.grants))
	}
	managers, err := contexts.ParseManagers(f.managers)
	if err != nil {
		return err
	}
	access, err := requestAccess(cmd, c, req)
	if err != nil {
		return err
	}
	if len(managers) > 0 {
		access.Managers, access.Learned = managers, []string{}
	}
	data, err := json.MarshalIndent(access, "", "  ")
	if err != nil {
		return err
	}
	ends := fmt.Sprintf("The file expires on %s. A stored context renews itself while it is in use, but a CI variable does not.", humanize.Minute(access.Expires()))
	out := cmd.OutOrStdout()
	if file == "-" {
		fmt.Fprintln(cmd.ErrOrStderr(), ends)
		_, err := fmt.Fprintln(out, string(data))
		return err
	}
	if err := contexts.WriteFile(file, data); err != nil {
		return err
	}
	fmt.Fprintf(out, "User %s has the role %s. The access file is %s.\n", access.User.Name, access.User.Role, file)
	fmt.Fprintf(out, "On the user's machine, run `orch context create NAME --from %s`, then remove the file.\n", shell.Word(file))
	fmt.Fprintf(out, "In CI, put its content into the variable %s.\n%s\n", contexts.Variable, ends)
	return nil
}

func requestAccess(cmd *cobra.Command, c *cli.Daemon, req *api.AddUserRequest) (*contexts.Access, error) {
	key, err := pki.NewKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	if req.Request, err = pki.Request(key); err != nil {
		return nil, err
	}
	access, err := cli.Call(cmd, c, api.CallAddUser, req)
	if err != nil {
		return nil, err
	}
	cli.PrintWarnings(cmd, access.Warnings)
	access.Warnings = nil
	return &contexts.Access{UserAccess: *access, Key: key}, nil
}

func newUpdateCommand(c *cli.Daemon) *cobra.Command {
	var addStacks, removeStacks, addGrants, removeGrants []string
	cmd := &cobra.Command{
		Use:   "update USER",
		Short: "Change the stacks and grants of a deployer",
		Long: `Change the stacks and grants of a deployer. The change applies at once, and the access file stays
valid. Running services stay as they are.

` + grantHelp,
		Example: "  orch user update ci --stack-add blog --grant-add secret=smtp_password",
		Args:    cli.ExactArgs(1, "the name of a deployer"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(addStacks)+len(removeStacks)+len(addGrants)+len(removeGrants) == 0 {
				return errors.New("nothing to change: give --stack-add, --stack-rm, --grant-add or --grant-rm")
			}
			req := &api.UpdateUserRequest{Name: args[0], Add: scopeOf(addStacks, addGrants), Remove: scopeOf(removeStacks, removeGrants)}
			user, err := cli.Call(cmd, c, api.CallUpdateUser, req)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), user.Name)
			if len(removeStacks)+len(removeGrants) > 0 {
				warnLostManagers(cmd, c)
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&addStacks, "stack-add", nil, "add a `stack`")
	cmd.Flags().StringSliceVar(&removeStacks, "stack-rm", nil, "remove a `stack`")
	cmd.Flags().StringArrayVar(&addGrants, "grant-add", nil, "add a grant, `KIND=VALUE`")
	cmd.Flags().StringArrayVar(&removeGrants, "grant-rm", nil, "remove a grant, `KIND=VALUE`")
	return cmd
}

func newListCommand(c *cli.Daemon) *cobra.Command {
	return table.NewListCommand("ls", "List users", cli.NoArgs, userTable, func(cmd *cobra.Command, _ *table.Flags, _ []string) ([]api.User, error) {
		res, err := cli.Call(cmd, c, api.CallUsers, &api.Empty{})
		return res.Users, err
	})
}

var userTable = table.Table[api.User]{
	Columns: []table.Column[api.User]{
		{Heading: "NAME", Value: func(u *api.User) any { return u.Name }},
		{Heading: "ROLE", Value: func(u *api.User) any { return string(u.Role) }},
		{Heading: "AGE", Value: func(u *api.User) any { return humanize.Age(u.CreatedAt) }},
		{Heading: "EXPIRES", Value: func(u *api.User) any { return accessEnd(u, time.Now()) }},
		{Heading: "STACKS", Value: func(u *api.User) any { return strings.Join(cmp.Or(u.Scope, &api.Scope{}).Stacks, ", ") }},
		{Heading: "GRANTS", Value: func(u *api.User) any { return strings.Join(lists.Texts(cmp.Or(u.Scope, &api.Scope{}).Grants...), ", ") }},
	},
}

// accessEnd says when a user's access file ends, and a context that has renewed itself.
func accessEnd(u *api.User, now time.Time) string {
	text := humanize.Minute(u.Expires)
	switch {
	case u.Expires.IsZero():
		text = "unknown"
	case u.Expires.Before(now):
		text = "expired " + text
	}
	if u.RenewedUntil.After(now) {
		text += " (context: " + humanize.Minute(u.RenewedUntil) + ")"
	}
	return text
}

func newRemoveCommand(c *cli.Daemon) *cobra.Command {
	cmd := cli.NewEachCommand("rm USER...", "Remove one or more users, and revoke their access", "names of users", func(cmd *cobra.Command, name string) (string, error) {
		_, err := cli.Call(cmd, c, api.CallRemoveUser, &api.RemoveUserRequest{Name: name})
		if err == nil {
			warnLostManagers(cmd, c)
		}
		return name, err
	})
	return cli.AskFirst(cmd, "Revoke the access of {} for good?")
}

// warnLostManagers names the managers that cannot know that a user has just lost access.
func warnLostManagers(cmd *cobra.Command, c *cli.Daemon) {
	list, err := cli.Call(cmd, c, api.CallNodes, &api.NodesRequest{})
	if err != nil {
		return // users may revoke their own access
	}
	for _, n := range list.Nodes {
		if n.Role == api.RoleManager && n.State == api.NodeDown {
			cli.PrintWarnings(cmd, []string{"manager " + n.Hostname + " does not respond: if it is only cut off, it allows reads and open sessions with the previous access until it returns"})
		}
	}
}
