// Package taskcmd is `orch exec`, `run`, `cp` and `port-forward`, and the list of tasks that the `ps` commands print.
package taskcmd

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/attach"
	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
)

func NewExecCommand(c *cli.Daemon) *cobra.Command {
	exec := &api.Exec{}
	var env, envFiles []string
	var noTTY bool
	var index replicaIndex
	cmd := &cobra.Command{
		Use:   "exec [-it|-T] TASK|SERVICE COMMAND [ARG...]",
		Short: "Execute a command in a running task",
		Long: `Execute a command in a running task, on any node. For a service, orch chooses one of its running
tasks. The exit status is the command's, or 125 if orch itself has failed. If the connection breaks,
the command gets SIGHUP, and SIGKILL after 5 seconds.

Standard input reaches the command with -i, as with docker exec, or with -T, as with docker compose
exec. Otherwise orch warns if a pipe or a file has input.`,
		Example: `  orch exec -it blog_web sh
  orch exec -T blog_db.1 psql -U postgres < dump.sql`,
		Args: cli.AtLeastArgs(2, "a task or service, and a command"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if exec.Env, err = variables(env, envFiles); err != nil {
				return err
			}
			if noTTY {
				exec.TTY, exec.Stdin = false, exec.Stdin || !cmd.Flags().Changed("interactive") && !exec.Detach
			}
			if exec.Command = args[1:]; exec.TTY {
				exec.Size = attach.SizeOf(cmd.OutOrStdout())
			}
			return attach.Run(cmd, c, &api.AttachRequest{Task: index.of(args[0]), Exec: exec}, exec.Stdin && !exec.Detach, exec.TTY && !exec.Detach)
		},
	}
	f := cmd.Flags()
	f.SetInterspersed(false) // later flags are the command's
	f.BoolVarP(&exec.Stdin, "interactive", "i", false, "send standard input to the command")
	f.BoolVarP(&exec.TTY, "tty", "t", false, "give the command a terminal")
	noTTYFlag(cmd, &noTTY, "give the command no terminal, and send it standard input")
	f.BoolVarP(&exec.Detach, "detach", "d", false, "leave the command running in the background")
	f.StringVar(&exec.DetachKeys, "detach-keys", "", "`keys` that leave the command running, instead of ctrl-p,ctrl-q")
	f.StringVarP(&exec.User, "user", "u", "", "user name or ID, `USER[:GROUP]`")
	f.StringVarP(&exec.WorkingDir, "workdir", "w", "", "working `directory` in the task")
	f.BoolVar(&exec.Privileged, "privileged", false, "give the command extended privileges")
	environmentFlags(cmd, &env, &envFiles)
	index.flag(cmd)
	return cmd
}

// replicaIndex is the flag --index of docker compose. 0 means any replica.
type replicaIndex uint

func (i *replicaIndex) flag(cmd *cobra.Command) {
	cmd.Flags().UintVar((*uint)(i), "index", 0, "use the replica with this `number`, same as SERVICE.NUMBER")
}

// of returns the name of the chosen task of a service.
func (i replicaIndex) of(service string) string {
	if i == 0 {
		return service
	}
	return fmt.Sprintf("%s.%d", service, i)
}

// noTTYFlag adds -T under both of its names in docker compose.
func noTTYFlag(cmd *cobra.Command, noTTY *bool, usage string) {
	cmd.Flags().BoolVarP(noTTY, "no-tty", "T", false, usage)
	cmd.Flags().BoolVar(noTTY, "no-TTY", false, usage)
	cmd.Flags().Lookup("no-TTY").Hidden = true
}

func environmentFlags(cmd *cobra.Command, env, files *[]string) {
	cmd.Flags().StringArrayVarP(env, "env", "e", nil, "set the environment variable `KEY=VALUE`; KEY alone takes its value from this environment")
	cmd.Flags().StringArrayVar(files, "env-file", nil, "read environment variables from a `file`")
}

// variables returns the variables of the flags --env-file and --env. Later ones count.
func variables(env, files []string) (all []string, err error) {
	for _, name := range files {
		text, err := input.ReadFile(name, input.MaxText)
		if err != nil {
			return nil, err
		}
		for i, line := range strings.Split(input.Text(text), "\n") {
			line = strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t")
			if line == "" || strings.HasPrefix(line, "#") {
				continue
			}
			if key, _, _ := strings.Cut(line, "="); key == "" || strings.ContainsAny(key, " \t") {
				return nil, fmt.Errorf("%s:%d: %q is no name of a variable: write KEY=VALUE", name, i+1, key)
			}
			all = append(all, line)
		}
	}
	var set []string
	for _, variable := range append(all, env...) {
		key, _, given := strings.Cut(variable, "=")
		if value, here := os.LookupEnv(key); !given && here {
			set = append(set, key+"="+value)
		} else if given {
			set = append(set, variable)
		}
	}
	return set, nil
}
