package contextcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/contexts"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

func newDockerCommand(c *cli.Daemon) *cobra.Command {
	var create bool
	cmd := &cobra.Command{
		Use:   "docker [CONTEXT] [--create]",
		Short: "Print or create the docker context that matches a context",
		Long: `Print the command that creates a docker context for a context, by default the current one. With it,
docker stack, docker service and docker node work on the cluster. The docker context is called
orch-CONTEXT, or orch for the daemon on this machine.

From another machine, docker connects through ssh to one manager. So the context needs --ssh, and
its ssh user must be allowed to use Docker there.`,
		Example: "  orch context docker work --create\n  docker --context orch-work service ls",
		Args:    cli.RangeArgs(0, 1, "the name of a context"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, host, err := dockerContextOf(cmd, c, args)
			if err != nil {
				return err
			}
			if create {
				return createDockerContext(cmd, name, host)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "docker context create %s --docker %s\n", shell.Word(name), shell.Word("host="+host))
			return nil
		},
	}
	cmd.Flags().BoolVar(&create, "create", false, "run the command, or update the docker context if it exists")
	return cmd
}

// dockerContextOf returns the name and the host of the docker context for a context in args, or for the current one.
func dockerContextOf(cmd *cobra.Command, c *cli.Daemon, args []string) (name, host string, err error) {
	store, noHome := contexts.Home()
	daemon := c.Host
	if len(args) > 0 {
		name, daemon = args[0], ""
	} else if name, err = c.ContextName(store); err != nil {
		return "", "", err
	} else if !cmd.Flags().Changed("context") {
		daemon = cmp.Or(daemon, os.Getenv(cli.HostVariable))
	}
	switch {
	case daemon != "" || name == contexts.Local && c.LocalSocket != "":
		return "orch", "unix://" + path.Join(path.Dir(cmp.Or(strings.TrimPrefix(daemon, "unix://"), c.LocalSocket)), api.DockerSocketName), nil
	case name == contexts.Local:
		return "", "", errors.New("no cluster is chosen: name a context of `orch context ls`")
	case name == contexts.FromVariable:
		return "", "", fmt.Errorf("docker cannot use %s, only ssh: set DOCKER_HOST=ssh://USER@MANAGER%s", contexts.Variable, api.DockerSocketPath)
	case noHome != nil:
		return "", "", noHome
	}
	access, err := store.Load(name)
	if err != nil {
		return "", "", err
	}
	for _, manager := range access.Managers {
		if addr, err := netip.ParseAddrPort(manager); err == nil && access.SSH[addr.Addr().String()] != "" {
			return "orch-" + name, sshURL(access.SSH[addr.Addr().String()]) + api.DockerSocketPath, nil
		}
	}
	return "", "", fmt.Errorf("docker reaches a cluster only through ssh to a manager, and context %s has no such login: add one with `orch context update %s --ssh USER@MANAGER`", name, shell.Word(name))
}

// sshURL returns a destination of ssh as a URL.
func sshURL(destination string) string {
	if strings.HasPrefix(destination, "ssh://") {
		return destination
	}
	if at := strings.LastIndex(destination, "@") + 1; strings.Contains(destination[at:], ":") { // IPv6
		destination = destination[:at] + "[" + strings.Trim(destination[at:], "[]") + "]"
	}
	return "ssh://" + destination
}

// createDockerContext runs the user's docker command, which owns the format of its contexts.
func createDockerContext(cmd *cobra.Command, name, host string) error {
	docker, err := exec.LookPath("docker")
	if err != nil {
		return fmt.Errorf("create the docker context %s: install the docker command first: %w", name, err)
	}
	verb := "create"
	if exec.CommandContext(cmd.Context(), docker, "context", "inspect", name).Run() == nil {
		verb = "update"
	}
	if out, err := exec.CommandContext(cmd.Context(), docker, "context", verb, name, "--docker", "host="+host).CombinedOutput(); err != nil {
		return fmt.Errorf("docker context %s %s: %w: %s", shell.Word(verb), shell.Word(name), err, strings.TrimSpace(string(out)))
	}
	fmt.Fprintf(cmd.OutOrStdout(), "The docker context %s has the host %s.\nTo use it for all commands, run `docker context use %s`; for one command, `docker --context %s ...`.\n", name, host, shell.Word(name), shell.Word(name))
	return nil
}
