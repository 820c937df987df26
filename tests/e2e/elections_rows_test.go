package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// electionRow is a command that TestElections runs while the leader fails. The rows run in their order.
// A command that creates or removes something fails if it is done twice.
type electionRow struct {
	command string
	args    string // may have $IMAGE, $STORE, $DIR, and $HOME and $SPARE for the workers with and without the volumes
	before  string // a command that runs first, without a fault
	// then is a command whose output must have this many lines afterwards.
	then    string
	lines   int
	mirrors bool // the row is left out on a machine that cannot mirror volumes
}

var electionRows = []electionRow{
	{command: "deploy", args: "-c elections.yaml blog"},
	{command: "stack deploy", args: "-c elections.yaml wiki"},
	{command: "service scale", args: "blog_web=2"},
	{command: "service update", args: "--env-add A=b blog_web"},
	{command: "service rollback", args: "blog_web", then: "stack history -q blog", lines: 3},
	{command: "service update", args: "--detach --update-delay 1h --env-add C=d blog_web"},
	{command: "service pause", args: "blog_web"},
	{command: "service resume", args: "--detach blog_web"},
	{command: "stack rollback", args: "--to 1 blog"},
	{command: "restart", args: "wiki_web"},
	{command: "stack restart", args: "wiki"},
	{command: "job run", args: "blog_job", then: "job history -q blog_job", lines: 1},
	{command: "job stop", args: "blog_job"},
	{command: "rebalance"},
	{command: "stack rm", args: "wiki blog"},
	{command: "service create", args: "--name single --constraint node.role==worker --update-monitor 0s $IMAGE"},
	{command: "service rm", args: "single"},
	{command: "network create", args: "net"},
	{command: "network rm", args: "net"},
	{command: "secret create", args: "key elections.yaml"},
	{command: "secret rm", args: "key"},
	{command: "config create", args: "file elections.yaml"},
	{command: "config rm", args: "file"},
	{command: "address add", args: "10.201.0.200"},
	{command: "address move", args: "10.201.0.200 --node $SPARE"},
	{command: "address rm", args: "10.201.0.200"},
	{command: "net block", args: "203.0.113.9 --for 1h"},
	{command: "net unblock", args: "203.0.113.9"},
	{command: "net list set", args: "bans /dev/null --force", then: "net list ls -q", lines: 1},
	{command: "net list rm", args: "bans"},
	{command: "notify add", args: "hook http://10.201.0.100:9/"},
	{command: "notify rm", args: "hook"},

	{command: "volume unmirror", args: "twice_data", before: "deploy -c elections-mirror.yaml twice", then: "volume ls", lines: 2, mirrors: true},
	{command: "volume rm", args: "twice_data", before: "stack rm twice", mirrors: true},
	{command: "volume store create", args: "offsite $STORE"},
	{command: "volume store update", args: "offsite --env AWS_DEFAULT_REGION=us-east-1"},
	{command: "volume backup", args: firstVolume, before: "deploy -c files.yaml shop"},
	{command: "volume verify", args: firstVolume},
	{command: "volume restore", args: "-y " + firstVolume + " " + secondVolume},
	{command: "volume move", args: firstVolume + " --node $SPARE"},
	{command: "volume use", args: "-y " + firstVolume + " --node $HOME"},
	{command: "volume expire", args: firstVolume + " --keep 10s"},
	{command: "volume rm", args: "--backups " + firstVolume + " " + secondVolume, before: "stack rm shop"},
	{command: "volume store rm", args: "offsite"},

	{command: "user add", args: "ci --role deployer --stack a --stack b --output $DIR/ci"},
	{command: "user update", args: "ci --stack-rm a"},
	{command: "user renew", args: "ci --output $DIR/renewed"},
	{command: "user rm", args: "ci"},
	{command: "join-token", args: "--rotate worker"},
	{command: "cluster backup-key", args: "--rotate"},
	{command: "cluster update", args: "--detach --certificate-life 1000h"},
	{command: "cluster rotate-gossip-key", args: "--detach"},
	{command: "node update", args: "--label-add a=b $SPARE"},
	{command: "node drain", args: "$SPARE"},
	{command: "node activate", args: "$SPARE"},
	{command: "node promote", args: "$SPARE"},
	{command: "node demote", args: "$SPARE"},
	{command: "node rm", args: "--force --abandon-volumes $SPARE"},
	{command: "ca rotate", args: "--detach"},
}

// exemptFromElections has the commands without a row, by the reason. A name with a final space covers a whole group.
var exemptFromElections = map[string][]string{
	"TestFollow has it": {"logs", "service logs", "stack logs", "events", "exec", "port-forward", "ui"},
	"it changes nothing; its calls are repeated like all reads": {
		"ps", "stack ls", "stack ps", "stack services", "stack history", "stack diff", "service ls", "service inspect", "service ps", "job ls", "job history",
		"job logs", "http ls", "http paths", "address ls", "network ls", "network inspect", "volume ls", "volume inspect", "volume backups", "volume store ls",
		"volume store key", "secret ls", "secret inspect", "config ls", "config inspect", "info", "node ls", "node inspect", "node ps",
		"cluster inspect", "user ls", "top", "why", "inspect", "notify ls", "doctor", "risks", "net ",
	},
	"it calls no manager": {"stack config", "context ", "daemon", "lab ", "version", "init", "unlock"},
	"like exec, it fails clearly if its manager dies, and is never repeated": {"run", "cp", "cluster backup"},
	"it needs a cluster without a leader, or no cluster":                     {"cluster restore", "cluster recover", "cluster create"},
	"it talks to one machine, which may be the leader; run again, it continues": {
		"join", "leave", "node add", "cluster upgrade", "cluster reboot", "migrate",
	},
	"it needs every node, and names the one that does not answer":              {"image prune"},
	"its effect is outside the cluster, and may happen twice":                  {"notify test", "http retry"},
	"its procedure is that of another row, or has a row in TestRepeatedWrites": {"service promote", "unlock-key", "http renew"},
	"it needs a state that does not last through the faults of this test":      {"volume cancel", "volume forget", "ca finish"},
}

var commandHeading = regexp.MustCompile(`(?m)^#+ orch (.+)$`)

// leafCommands returns the commands without subcommands. A test of cmd/orch keeps their reference current.
func leafCommands(t *testing.T) (leaves []string) {
	t.Helper()
	reference, err := os.ReadFile("../../docs/commands.md")
	mustDo(t, err)
	for _, heading := range commandHeading.FindAllStringSubmatch(string(reference), -1) {
		if command := heading[1]; !strings.Contains(string(reference), "# orch "+command+" ") {
			leaves = append(leaves, command)
		}
	}
	return leaves
}

// Every command is tried while the leader fails, or says why not.
func TestEveryCommandHasAnElectionRow(t *testing.T) {
	t.Parallel()
	leaves := leafCommands(t)
	var covered []string
	for _, row := range electionRows {
		covered = append(covered, row.command)
	}
	for _, names := range exemptFromElections {
		covered = append(covered, names...)
	}
	covers := func(name, command string) bool {
		return name == command || strings.HasSuffix(name, " ") && strings.HasPrefix(command, name)
	}
	for _, command := range leaves {
		if !slices.ContainsFunc(covered, func(name string) bool { return covers(name, command) }) {
			t.Errorf("orch %s: add a row to electionRows, or a reason to exemptFromElections", command)
		}
	}
	for _, name := range covered {
		if !slices.ContainsFunc(leaves, func(command string) bool { return covers(name, command) }) {
			t.Errorf("there is no command %q", name)
		}
	}
}
