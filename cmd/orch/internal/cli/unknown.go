package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/pkg/compose"
)

// DockerCommands maps Docker commands that orch does not have to a hint. An entry of two words takes
// precedence over the entry for its first word.
var DockerCommands = map[string]string{
	"swarm init":       "use `orch init`",
	"swarm join":       "use `orch join TOKEN@HOST:PORT`; `orch join-token worker` prints the whole command",
	"swarm join-token": "use `orch join-token worker` or `orch join-token manager`",
	"swarm leave":      "use `orch leave`",
	"swarm update":     "use `orch cluster update`",
	"swarm unlock":     "use `orch unlock`",
	"swarm unlock-key": "use `orch unlock-key`",
	"swarm ca":         "use `orch ca`",
	"swarm":            "orch has its commands without that word: `orch init`, `orch join`, `orch leave`",
	"compose up":       "use `orch deploy`",
	"compose down":     "use `orch stack rm STACK`",
	"compose":          "use `orch deploy`, `orch exec`, `orch run`, `orch ps`, `orch logs` or `orch stack config`",
	"system info":      "use `orch info`",
	"system events":    "use `orch events`",
	"system":           "use `orch info`, `orch events` or `orch doctor`",

	"ls":     "use `orch stack ls` or `orch service ls`",
	"down":   "use `orch stack rm STACK`",
	"rm":     "use `orch stack rm STACK` or `orch service rm SERVICE`",
	"scale":  "use `orch service scale SERVICE=REPLICAS`",
	"update": "use `orch service update SERVICE`",
	"stop":   "use `orch service scale SERVICE=0`",
	"start":  "use `orch service scale SERVICE=REPLICAS`",
	"create": "use `orch service create IMAGE`, or `orch deploy` with a compose file",
	"build":  "use `orch deploy`: it builds the images of services with build",
	"images": "images belong to the nodes' engines: use `docker images` on a node",
	"pull":   "nodes pull images by themselves when a task needs them",
	"push":   "use `docker push`; `orch deploy` also copies local images to the nodes without a registry",
	"login":  "use `docker login`; `orch deploy --with-registry-auth` sends the credentials to the nodes",
	"attach": "use `orch service logs -f SERVICE`, or `orch exec -it SERVICE sh`",
	"stats":  "use `orch top`",
	"config": "use `orch stack config`",

	"rollback": "use `orch stack rollback STACK` to undo the last deploy, or `orch service rollback SERVICE`; `orch stack history STACK` lists the releases",

	"service restart": "use `orch restart SERVICE`",

	"volume create":      "nodes create volumes when a task needs them; declare them in the compose file",
	"volume prune":       "use `orch volume ls --filter dangling=true`, and `orch volume rm`",
	"network connect":    "use `orch service update --network-add NETWORK SERVICE`: tasks join networks with their service",
	"network disconnect": "use `orch service update --network-rm NETWORK SERVICE`: tasks leave networks with their service",
	"network prune":      "use `orch network ls --filter dangling=true`, and `orch network rm`",
}

// NoSubcommand refuses an unknown subcommand, and says which is meant: cobra alone would print help
// and succeed.
func NoSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	path := cmd.CommandPath()
	return fmt.Errorf("unknown command %q for %q%s", args[0], path, meant(cmd, args))
}

// meant returns a hint for an unknown subcommand: the rest of an error message.
func meant(cmd *cobra.Command, args []string) string {
	_, group, _ := strings.Cut(cmd.CommandPath(), " ")
	typed := strings.Fields(group + " " + strings.Join(args, " "))
	for words := min(2, len(typed)); words > 0 && len(typed)-len(args) < words; words-- {
		if hint := DockerCommands[strings.Join(typed[:words], " ")]; hint != "" {
			return ": " + hint
		}
	}
	var names []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			names = append(append(names, sub.Name()), sub.Aliases...)
		}
	}
	near := compose.Nearest(args[0], names)
	if at := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, args[0]) }); at >= 0 {
		near = names[at]
	}
	if near != "" {
		return fmt.Sprintf(": did you mean `%s %s`?", cmd.CommandPath(), near)
	}
	return fmt.Sprintf(" (see `%s --help`)", cmd.CommandPath())
}

var unknownFlag = regexp.MustCompile(`^unknown flag: --([^=\s]+)`)

// FlagError explains an error in a command's flags.
func FlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return NoSubcommand(cmd, args) // the flag belongs to a command that does not exist
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if reason, refused := errors.AsType[cliflag.Refusal](err); refused {
			return fmt.Errorf("--%s is refused: %w", invalid.GetFlag().Name, reason)
		}
	}
	found := unknownFlag.FindStringSubmatch(err.Error())
	if found == nil {
		return fmt.Errorf("%w (see `%s --help`)", err, cmd.CommandPath())
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := compose.Nearest(found[1], names); near != "" {
		return fmt.Errorf("%s has no flag --%s: did you mean --%s?", cmd.CommandPath(), found[1], near)
	}
	return fmt.Errorf("%s has no flag --%s (see `%s --help`)", cmd.CommandPath(), found[1], cmd.CommandPath())
}
