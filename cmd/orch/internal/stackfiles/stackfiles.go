// Package stackfiles finds a stack's compose files and variables as docker compose does, and loads them
// into a deploy request.
package stackfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/compose"
)

// Help is the part of a help text that says how files and names are found.
const Help = `Without -c, orch finds files and names as docker compose does:
- files: COMPOSE_FILE, or compose.yaml (compose.yml, docker-compose.yml, docker-compose.yaml) in
  this directory or the nearest above it, with the override file beside it
- variables: the environment, then the .env file beside the first compose file
- the stack's name: COMPOSE_PROJECT_NAME, the compose file's name:, or the directory`

// Flags are the flags that name compose files and variables.
type Flags struct {
	files, envFiles, profiles []string

	// Daemon is nil for a command that needs no cluster. Otherwise files that are meant for another cluster are refused.
	Daemon *cli.Daemon
}

// Define adds the flags to a command.
func (s *Flags) Define(cmd *cobra.Command) {
	s.DefineFiles(cmd)
	cmd.Flags().StringArrayVar(&s.envFiles, "env-file", nil, "`file` of variables, instead of .env")
	cmd.Flags().StringArrayVar(&s.profiles, "profile", nil, "also deploy services of this `profile`")
}

// DefineFiles adds only the flags that name compose files.
func (s *Flags) DefineFiles(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&s.files, "compose-file", "c", nil, "compose `file`, or - for standard input; later files override earlier ones")
	cmd.Flags().VarP(cmd.Flags().Lookup("compose-file").Value, "file", "f", "compose `file`, same as -c: the name of the flag in docker compose") // one value, to keep the order of mixed flags
}

// Load reads the compose files into a request, and prints their warnings. args may contain the
// stack's name. With a daemon, Load names the cluster on standard error.
func (s *Flags) Load(cmd *cobra.Command, args []string) (*api.DeployRequest, *compose.Project, error) {
	if slices.Contains(args, "") { // as from a variable that is not set; the default name may be another stack's
		return nil, nil, errors.New("the stack's name is empty: give a name, or leave the argument out for that of the compose file")
	}
	in, err := s.read(cmd)
	if err != nil {
		return nil, nil, err
	}
	project, err := in.load(cmd, strings.Join(args, ""))
	if err != nil {
		return nil, nil, err
	}
	if s.Daemon != nil {
		reached, err := reach(cmd, s.Daemon, project.Cluster)
		if err != nil {
			return nil, nil, err
		}
		reached.announce(cmd.ErrOrStderr())
	}
	cli.PrintWarnings(cmd, slices.Concat(in.warnings, project.Warnings))
	return project.Request(), project, nil
}

// DefineForStack adds the flags that Stack reads. Its commands have another -f.
func (s *Flags) DefineForStack(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&s.files, "compose-file", "c", nil, "compose `file` that names the stack; later files override earlier ones")
	cmd.Flags().StringArrayVar(&s.envFiles, "env-file", nil, "`file` of variables, instead of .env")
}

// Stack returns the name of the stack that a deploy without arguments would change.
func (s *Flags) Stack(cmd *cobra.Command) (string, error) {
	in, err := s.read(cmd)
	if err != nil {
		return "", err
	}
	stack, cluster, err := compose.Identify(in.sources, in.options)
	if err != nil {
		return "", err
	}
	return stack, checkCluster(cmd, s.Daemon, cluster)
}

// ErrNoFile matches the error of a command that finds no compose file.
var ErrNoFile = errors.New("name a compose file with -c")

// inputs are the compose files and variables of a command.
type inputs struct {
	sources  []compose.Source
	options  compose.Options
	warnings []compose.Problem
}

func (s *Flags) read(cmd *cobra.Command) (*inputs, error) {
	env, unset := types.NewMapping(os.Environ()), []compose.Problem(nil)
	if len(s.envFiles) == 0 {
		s.envFiles = composeEnvFiles(env)
	}
	complete := func(dir string) (err error) {
		unset, err = s.addVariables(env, dir)
		return err
	}
	if len(s.envFiles) > 0 || len(s.files) == 0 { // this directory's .env may set COMPOSE_FILE
		if err := complete("."); err != nil {
			return nil, err
		}
	}
	files, others, err := s.names(env)
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(filepath.Dir(files[0]))
	if err != nil {
		return nil, err
	}
	if len(s.envFiles) == 0 { // --env-file may be a pipe, and was read above
		if err := complete(dir); err != nil {
			return nil, err
		}
	}
	if len(s.profiles) > 0 {
		env["COMPOSE_PROFILES"] = strings.Join(s.profiles, ",") // as with docker compose, the flag replaces the variable
	}
	sources, err := readSources(cmd.InOrStdin(), files)
	if err != nil {
		return nil, err
	}
	options := compose.Options{Env: env, EnvWarnings: unset, WorkingDir: dir}
	if s.Daemon != nil {
		options.Deployed = func() ([]api.Service, error) { return cli.DeployedServices(cmd, s.Daemon) }
		options.Remote, _ = s.Daemon.Remote() // the first call repeats the error
	}
	return &inputs{sources, options, slices.Concat(others, unset)}, nil
}

// addVariables adds the variables of the env files, or else of a directory's .env, to env. Those of env take precedence.
func (s *Flags) addVariables(env types.Mapping, dir string) (warnings []compose.Problem, _ error) {
	vars, warnings, err := compose.ProjectVariables(env, dir, s.envFiles)
	if err != nil {
		return nil, fmt.Errorf("read the variables of the compose file: %w", err)
	}
	env.Merge(vars)
	if s.Daemon == nil {
		return warnings, nil
	}
	return warnings, checkChoice(s.Daemon, vars, cmp.Or(strings.Join(s.envFiles, " or "), filepath.Join(dir, ".env")))
}

// load converts the files. It prints the warnings only together with an error.
func (in *inputs) load(cmd *cobra.Command, stack string) (*compose.Project, error) {
	project, err := compose.Load(cmd.Context(), stack, in.sources, in.options)
	if problems, ok := errors.AsType[*compose.Problems](err); ok {
		cli.PrintWarnings(cmd, problems.Warnings)
	}
	return project, err
}

// composeEnvFiles returns the files of variables that settings of docker compose name instead of
// .env, nil if there are none.
func composeEnvFiles(env map[string]string) []string {
	if list := env["COMPOSE_ENV_FILES"]; list != "" {
		return strings.Split(list, ",")
	}
	if off, err := strconv.ParseBool(env["COMPOSE_DISABLE_ENV_FILE"]); err == nil && off {
		return []string{os.DevNull}
	}
	return nil
}

// names returns the compose files to read, at least one, and warnings about others.
func (s *Flags) names(env map[string]string) ([]string, []compose.Problem, error) {
	if len(s.files) > 0 {
		return s.files, nil, nil
	}
	if list := env["COMPOSE_FILE"]; list != "" {
		return strings.Split(list, cmp.Or(env["COMPOSE_PATH_SEPARATOR"], string(os.PathListSeparator))), nil, nil
	}
	files, warnings := compose.DefaultFiles(".")
	if len(files) == 0 {
		return nil, nil, fmt.Errorf("there is no %s in this directory or above: %w", strings.Join(compose.DefaultNames(), ", "), ErrNoFile)
	}
	return files, warnings, nil
}

func readSources(stdin io.Reader, files []string) (sources []compose.Source, err error) {
	for _, name := range files {
		content, err := cli.ReadInput(stdin, name, input.MaxText)
		if err != nil {
			return nil, fmt.Errorf("read the compose file: %w", err)
		}
		sources = append(sources, compose.Source{Name: name, Content: content})
	}
	return sources, nil
}
