// Package networkcmd is `orch network`.
package networkcmd

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/pkg/api"
)

func NewCommand(c *cli.Daemon) *cobra.Command {
	return cli.NewGroup("network", "Manage networks", `Manage networks. Services on a common network find each other by name and can connect. A network
spans all nodes and has no subnet. To examine traffic, see orch net.`,
		newCreateCommand(c), newListCommand(c),
		newInspectCommand(c),
		newRemoveCommand(c))
}

func newCreateCommand(c *cli.Daemon) *cobra.Command {
	var spec api.NetworkSpec
	var options []string
	var driver string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a network",
		Long:    "Create a network. Compose files use it with external: true.",
		Example: "  orch network create --opt encrypted shared",
		Args:    cli.ExactArgs(1, "a name"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if driver != "overlay" {
				return fmt.Errorf("--driver %s: the only driver is overlay", driver)
			}
			cliflag.WarnIgnored(cmd)
			spec.Name = args[0]
			if spec.Encrypted, err = parseNetworkOptions(options); err != nil {
				return err
			}
			entry, err := cli.Call(cmd, c, api.CallCreateNetwork, &api.CreateNetworkRequest{Spec: spec})
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), entry.ID)
			return nil
		},
	}
	cmd.Flags().BoolVar(&spec.Internal, "internal", false, "restrict external access: tasks cannot connect to the outside")
	cmd.Flags().StringArrayVarP(&options, "opt", "o", nil, "driver `option`: encrypted, to encrypt traffic between nodes")
	cmd.Flags().StringVarP(&driver, "driver", "d", "overlay", "driver; overlay is the only one")
	for _, flag := range []struct{ name, reason string }{
		{"subnet", fromPool}, {"ip-range", fromPool}, {"gateway", fromPool}, {"aux-address", fromPool}, {"ipam-driver", fromPool}, {"ipam-opt", fromPool},
		{"ingress", "published ports need no network"},
		{"scope", "a network spans all nodes"},
		{"config-only", noCopies}, {"config-from", noCopies},
	} {
		cliflag.Refuse(cmd.Flags(), flag.name, "", flag.reason)
	}
	cliflag.Ignore(cmd.Flags(), "ipv4", bothFamilies)
	cliflag.Ignore(cmd.Flags(), "ipv6", bothFamilies)
	cliflag.Ignore(cmd.Flags(), "label", "networks have no labels").NoOptDefVal = "" // takes a value
	cliflag.Ignore(cmd.Flags(), "attachable", "only tasks can join a network")
	return cmd
}

// Reasons for refused flags of `docker network create`.
const (
	fromPool     = "addresses come from the cluster's pool (orch init --pool)"
	bothFamilies = "every task has an IPv4 and an IPv6 address"
	noCopies     = "a network has only the settings internal and encrypted"
)

// parseNetworkOptions parses options in the form of a compose file's driver_opts.
func parseNetworkOptions(options []string) (encrypted bool, err error) {
	for _, option := range options {
		key, value, _ := strings.Cut(option, "=")
		if encrypted, err = strconv.ParseBool(cmp.Or(value, "true")); key != "encrypted" || err != nil {
			return false, fmt.Errorf("--opt %q: give encrypted or encrypted=false", option)
		}
	}
	return encrypted, nil
}

func newRemoveCommand(c *cli.Daemon) *cobra.Command {
	var force bool
	cmd := cli.NewEachCommand("rm NETWORK...", "Remove one or more networks that no service uses", "names or IDs of networks", func(cmd *cobra.Command, name string) (string, error) {
		entry, err := cli.Call(cmd, c, api.CallRemoveNetwork, &api.NetworkRequest{Network: name})
		if force && api.CodeOf(err) == api.CodeNotFound {
			return "", nil
		}
		return entry.Name, err
	})
	cmd.Flags().BoolVarP(&force, "force", "f", false, "succeed if a network does not exist")
	return cmd
}
