package servicecmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/building"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/converge"
	"github.com/orch-dev/orch/cmd/orch/internal/specflags"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

func newCreateCommand(c *cli.Daemon) *cobra.Command {
	spec := compose.DefaultSpec()
	create := serviceCreate{flags: specflags.New(&spec, false)}
	cmd := &cobra.Command{
		Use:   "create IMAGE [COMMAND] [ARG...]",
		Short: "Create a service without a compose file",
		Long: `Create a service without a compose file, and wait until its tasks run. The flags and their defaults
are those of docker service create. The service belongs to no stack. It joins only the networks that
--network names, so other services find it only there.
Without a --rollback- flag, rollbacks use the settings of updates.`,
		Example: `  orch service create --name web -p 8080:80 --replicas 3 nginx:stable
  orch network create shared
  orch service create --name db --network shared --mount source=db,target=/data redis:7`,
		Args: cli.SomeArgs("an image, and the command to run in it"),
		RunE: func(cmd *cobra.Command, args []string) error {
			takeHost(cmd, c)
			req, err := create.request(cmd, args)
			if err != nil {
				return err
			}
			res, err := cli.Call(cmd, c, api.CallSetService, req)
			if err != nil {
				return err
			}
			cli.PrintWarnings(cmd, res.Warnings)
			fmt.Fprintln(cmd.OutOrStdout(), res.ID)
			return create.wait.Await(cmd, c, converge.GoalOf(res.Index, api.AimChanged, res.Service))
		},
	}
	f := cmd.Flags()
	f.SetInterspersed(false) // flags after the image belong to the command
	f.StringVar(&spec.Name, "name", "", "`name` of the service; without it, orch chooses one")
	f.StringArrayVar(&create.envFiles, "env-file", nil, "read environment variables from a `file` with lines KEY=VALUE")
	f.AddFlagSet(create.flags.FlagSet)
	create.images.DefineResolve(cmd)
	create.images.DefineNoResolve(cmd)
	create.wait.Define(cmd, 5*time.Minute)
	return cli.WithAccept(cmd)
}

// takeHost separates the two meanings of --host: a line of the containers' /etc/hosts, as with docker service
// create, and the daemon's socket, as with all other commands.
func takeHost(cmd *cobra.Command, c *cli.Daemon) {
	hosts := cmd.Flag("host").Value.(pflag.SliceValue)
	lines := slices.DeleteFunc(hosts.GetSlice(), func(host string) bool {
		socket := strings.HasPrefix(host, "unix://")
		if socket {
			c.Host = host
		}
		return socket
	})
	_ = hosts.Replace(lines) // texts are never refused
}

// serviceCreate holds what the flags say about a new service.
type serviceCreate struct {
	flags    *specflags.Flags // their spec is the service's
	envFiles []string
	images   building.ImageFlags
	wait     converge.Flags
}

func (s *serviceCreate) request(cmd *cobra.Command, args []string) (*api.SetServiceRequest, error) {
	spec := s.flags.Spec
	spec.Task.Image = args[0]
	if len(args) > 1 {
		spec.Task.Command = args[1:]
	}
	for _, name := range s.envFiles { // --env overrides them
		list, err := compose.ReadEnvFile(name, os.LookupEnv)
		if err != nil {
			return nil, fmt.Errorf("--env-file %s: %w", name, err)
		}
		for _, variable := range list {
			if err := s.flags.SetVariable(variable); err != nil {
				return nil, fmt.Errorf("--env-file %s: %w", name, err)
			}
		}
	}
	if err := s.flags.Apply(); err != nil {
		return nil, err
	}
	changed := cmd.Flags().Changed
	if spec.Mode.Global() {
		if changed("replicas") || changed("replicas-max-per-node") {
			return nil, errors.New("--replicas and --replicas-max-per-node are for the modes replicated and replicated-job")
		}
		spec.Replicas = 0
	}
	if !s.flags.Given("rollback-") { // as in a compose file
		spec.Rollback = spec.Update
		spec.Rollback.FailureAction = api.FailurePause
	}
	req := &api.SetServiceRequest{Spec: *spec}
	var err error
	if req.Resolve, err = s.images.When(); err != nil {
		return nil, err
	}
	return req, s.images.AddLogins(cmd, &req.Spec.Task)
}
