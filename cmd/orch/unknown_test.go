package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
)

// An unknown command or flag names the one that is meant. Docker's names lead to orch's.
func TestUnknown(t *testing.T) {
	for typed, want := range map[string]string{
		"rollback":                    "`orch stack rollback STACK`",
		"rollback --to 3":             "`orch stack rollback STACK`",
		"down --volumes":              "`orch stack rm STACK`",
		"swarm init":                  "`orch init`",
		"swarm init --advertise-addr": "`orch init`",
		"swarm lock":                  "`orch leave`",
		"compose up -d":               "use `orch deploy`",
		"compose logs -f":             "`orch logs`",
		"network create --subnet x n": "--subnet is refused: addresses come from",
		"volume prune":                "`orch volume rm`",
		"deplo -c x.yaml":             "did you mean `orch deploy`?",
		"service rol":                 "did you mean `orch service rollback`?",
		"service rollbak web":         "did you mean `orch service rollback`?",
		"service lss --format x":      "did you mean `orch service ls`?",
		"xyzzy":                       "(see `orch --help`)",
		"service ls --fromat json":    "orch service ls has no flag --fromat: did you mean --format?",
		"node ls --frobnicate":        "has no flag --frobnicate (see `orch node ls --help`)",
		"logs --grep x -C 20":         "give --since and --until",
		"service logs -A3 web":        "give --since and --until",
		"stack logs -tB 3 shop":       "give --since and --until",
		"stack logs -z shop":          "unknown shorthand flag",
		"node ls -z":                  "unknown shorthand flag: 'z' in -z (see `orch node ls --help`)",
	} {
		if out, err := orch.Output(strings.Fields(typed)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("orch %s: %q, %v; want %s", typed, out, err, want)
		}
	}
}

var quotedCommand = regexp.MustCompile("`orch ([^`]*)`")

// The hints for Docker's commands name real commands and flags.
func TestHintsNameRealCommands(t *testing.T) {
	for typed, hint := range cli.DockerCommands {
		for _, quoted := range quotedCommand.FindAllStringSubmatch(hint, -1) {
			cmd, rest, err := newRootCommand().Find(strings.Fields(quoted[1]))
			if err != nil || cmd.HasSubCommands() && (len(rest) > 0 || cmd.Flag("format") == nil) { // orch ca is both
				t.Errorf("orch %s: %q is no command: %v", typed, quoted[1], err)
				continue
			}
			for _, word := range rest {
				if name, isFlag := strings.CutPrefix(word, "--"); isFlag && cmd.Flag(name) == nil {
					t.Errorf("orch %s: %q has an unknown flag", typed, quoted[1])
				}
			}
		}
	}
}

// Docker's other names of commands work.
func TestAliases(t *testing.T) {
	for typed, want := range map[string]string{
		"service list": "orch service ls", "service remove": "orch service rm", "stack down": "orch stack rm", "stack remove": "orch stack rm",
		"stack up": "orch stack deploy", "up": "orch deploy", "network list": "orch network ls",
	} {
		if cmd, _, err := newRootCommand().Find(strings.Fields(typed)); err != nil || cmd.CommandPath() != want {
			t.Errorf("orch %s is %s, want %s: %v", typed, cmd.CommandPath(), want, err)
		}
	}
}
