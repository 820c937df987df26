package servicecmd

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/building"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/cmd/orch/internal/converge"
	"github.com/orch-dev/orch/cmd/orch/internal/plans"
	"github.com/orch-dev/orch/cmd/orch/internal/specflags"
	"github.com/orch-dev/orch/pkg/api"
)

func newUpdateCommand(c *cli.Daemon) *cobra.Command {
	u := serviceUpdate{flags: specflags.New(&api.ServiceSpec{}, true)}
	cmd := &cobra.Command{
		Use:   "update SERVICE",
		Short: "Update a service",
		Long: `Update a service, and wait until its tasks are replaced. Settings without a flag do not change.
The image is looked up only with --image or --resolve-image. The flags are those of docker service
update. The next deploy of the stack applies its compose file again, and says which changes it
reverts.`,
		Example: `  orch service update --image registry.example.com/web:2 blog_web
  orch service update --env-add LOG_LEVEL=debug --update-parallelism 2 blog_web
  orch service update --publish-add 8081:80 --limit-memory 512m blog_web`,
		Args: cli.ExactArgs(1, "the name or ID of a service"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if u.rollback {
				return u.revert(cmd, c, args[0])
			}
			if err := u.check(cmd); err != nil {
				return err
			}
			if u.plan.Only {
				req, err := u.request(cmd, c, args[0])
				if err != nil {
					return err
				}
				return plans.Show(cmd, c, &u.plan, &api.PlanRequest{SetService: req})
			}
			res, err := u.run(cmd, c, args[0])
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", res.Service, plans.WithNote(res.Action, res.Note))
			g := goalOf(res.Service, res.Action, res.Index)
			if onlyScales(cmd) {
				g.Services[res.Service] = api.AimScaled
			}
			return u.wait.Await(cmd, c, g)
		},
	}
	cmd.Flags().AddFlagSet(u.flags.FlagSet)
	cmd.Flags().BoolVar(&u.force, "force", false, "replace all tasks even if no setting changes")
	cmd.Flags().BoolVar(&u.rollback, "rollback", false, "revert the service to its spec before the last update, like orch service rollback")
	cliflag.KeepSecrets(cmd, &u.keepSecrets)
	cliflag.NoDeps(cmd, &u.noDeps)
	u.images.DefineResolve(cmd)
	u.images.DefineNoResolve(cmd)
	u.plan.Define(cmd)
	u.wait.Define(cmd, 15*time.Minute)
	return cli.WithAccept(cmd)
}

// serviceUpdate changes a service as the flags say.
type serviceUpdate struct {
	flags                   *specflags.Flags
	images                  building.ImageFlags
	wait                    converge.Flags
	plan                    cli.Plan
	force, rollback, noDeps bool
	keepSecrets             bool
}

// revert rolls the service back. It refuses other flags, because a rollback restores the whole previous spec.
func (u *serviceUpdate) revert(cmd *cobra.Command, c *cli.Daemon, service string) error {
	if u.force || u.noDeps || u.images.Auth || u.flags.Given("") {
		return errors.New("--rollback reverts all settings: leave out the other flags")
	}
	return steer(cmd, c, &u.wait, &u.plan, &api.SteerRequest{Service: service, Action: api.SteerRollback, KeepSecrets: u.keepSecrets})
}

func (u *serviceUpdate) check(cmd *cobra.Command) error {
	if u.keepSecrets {
		return errors.New("--keep-secrets is for a rollback: give --rollback too, or leave it out")
	}
	if !u.force && !u.noDeps && !u.images.Auth && !u.flags.Given("") && !cmd.Flags().Changed("resolve-image") {
		return errors.New("give a setting to change, for example --image web:2 (see --help)")
	}
	if image := cmd.Flag("image"); image.Changed && image.Value.String() == "" { // for example from an unset variable
		return errors.New("--image: give the name of an image")
	}
	return nil
}

// run changes the present spec, and sends the result. It begins again if the spec changed in the meantime, so
// that commands at the same time do not undo each other.
func (u *serviceUpdate) run(cmd *cobra.Command, c *cli.Daemon, service string) (*api.SetServiceResponse, error) {
	for last := (*api.ServiceSpec)(nil); ; {
		req, err := u.request(cmd, c, service)
		if err != nil {
			return nil, err
		}
		res, err := cli.Call(cmd, c, api.CallSetService, req)
		if api.CodeOf(err) != api.CodeConflict || reflect.DeepEqual(req.Was, last) {
			cli.PrintWarnings(cmd, res.Warnings)
			return res, err
		}
		service, last = string(req.Service), req.Was
	}
}

// request returns the present spec of a service, changed by the flags.
func (u *serviceUpdate) request(cmd *cobra.Command, c *cli.Daemon, service string) (*api.SetServiceRequest, error) {
	found, err := cli.Services(cmd, c, &api.ServicesRequest{Services: []string{service}})
	if err != nil {
		return nil, err
	}
	was := &found[0].Spec
	req := &api.SetServiceRequest{Service: found[0].ID, Was: was, Spec: *specflags.Clone(was), NoDeps: u.noDeps}
	return req, u.change(cmd, req)
}

// change applies the flags to the request's spec.
func (u *serviceUpdate) change(cmd *cobra.Command, req *api.SetServiceRequest) (err error) {
	if err := u.flags.ApplyTo(&req.Spec); err != nil {
		return err
	}
	if req.Spec.Mode.Global() && cmd.Flags().Changed("replicas") { // 0 would seem to be no change
		return fmt.Errorf("service %s is %s: only replicated services have a number of replicas. To stop it, deploy it with `mode: replicated` and `replicas: 0`, or remove it", req.Spec.Name, req.Spec.Mode)
	}
	task := &req.Spec.Task
	if u.force {
		task.Forced++
	}
	req.Resolve = api.ResolveNever
	if cmd.Flags().Changed("image") || cmd.Flags().Changed("resolve-image") {
		if req.Resolve, err = u.images.When(); err != nil {
			return err
		}
		task.Pin = api.ImagePin{}
	}
	task.RegistryAuth = nil // the service keeps its stored login
	return u.images.AddLogins(cmd, task)
}

// onlyScales reports whether the command does no more than `orch service scale`. Any other update promises that the
// tasks have the spec, also if it only repeats one that has failed.
func onlyScales(cmd *cobra.Command) bool {
	scales := cmd.Flags().Changed("replicas")
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains([]string{"replicas", "detach", "quiet", "timeout"}, f.Name) {
			scales = false
		}
	})
	return scales
}

// goalOf returns the goal of a command that has changed one service.
func goalOf(service, action string, index api.Index) converge.Goal {
	if api.Action(action) == api.ActionUpdated {
		return converge.GoalOf(index, api.AimChanged, service)
	}
	return converge.GoalOf(index, api.AimRuns, service)

}
