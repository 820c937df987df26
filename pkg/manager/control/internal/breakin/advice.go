package breakin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
	"github.com/orch-dev/orch/pkg/base/shell"
)

var replaceExternalCA = "The external CA still signs for the intruder's certificate, and orch cannot replace it. Set up a new CA, and run " +
	"`orch ca rotate --grace 0s --external-ca URL --ca-cert FILE --cross-cert FILE` (see " + manual.ExternalCA.String() + ")"

// problems returns the break-ins that lack a step.
func problems(snap *api.Snapshot, _ time.Time) (found []api.Problem) {
	removed, err := allRemoved(snap)
	if err != nil {
		return []api.Problem{{Kind: api.KindCluster, Name: "removed nodes", Code: api.ProblemUnreadable, Why: err.Error(), Do: "upgrade all managers to the same version of orch"}}
	}
	for _, t := range removed {
		if !t.isOpen(snap) {
			continue
		}
		p := api.Problem{Kind: api.KindCluster, Name: t.Hostname, Code: api.ProblemBreakInOpen}
		if t.BreakIn.Replaced {
			p.Why = fmt.Sprintf("%s was a compromised manager, and the cluster still trusts the same external CA", t.Hostname)
			p.Do = "set up a new CA, and run `orch ca rotate --grace 0s --external-ca URL --ca-cert FILE --cross-cert FILE`"
		} else {
			p.Why = fmt.Sprintf("%s was removed as compromised, but the command ended before it had replaced the node's secrets", t.Hostname)
			p.Do = fmt.Sprintf("run `orch node rm --compromised %s` again", shell.Word(t.Hostname))
		}
		found = append(found, p)
	}
	return found
}

// neededByQuorum returns the refusal, with the steps, for managers without which the others cannot go on.
func neededByQuorum(snap *api.Snapshot, nodes targets, cause error) error {
	remains := func(n *api.Node) bool { return nodes.withID(n.ID) == nil }
	var names []string
	for _, t := range nodes {
		names = append(names, t.Hostname)
	}
	if !slices.ContainsFunc(snap.Managers(), remains) {
		return onlyManager(names)
	}
	return api.Errorf(api.CodeConflict, "nothing was changed: %v.\nIf that takes too long:\n"+
		"  1. Disconnect %s from the network.\n"+
		"  2. Run `orch cluster recover --await-volumes` on a manager that is left.\n"+
		"  3. Run `orch node rm --compromised %[2]s` there", cause, shell.Words(names))
}

// onlyManager returns the steps for a cluster without a manager that can be trusted.
func onlyManager(names []string) error {
	return api.Errorf(api.CodeConflict, "nothing was changed: without %s the cluster has no manager. Take these steps:\n"+
		"  1. Disconnect %[1]s from the network.\n"+
		"  2. Restore a backup from before the break-in on a new machine, with `orch cluster restore`.\n"+
		"  3. Run `orch node rm --compromised %[1]s` there.\n"+
		"Without a backup, promote a node that you trust (`orch node promote`), and run this command on that node", shell.Words(names))
}

// review returns what only a person can replace or check. ofFeatures is the features' part of that.
func review(snap *api.Snapshot, nodes targets, ofFeatures []string) []string {
	steps := []string{"Install the machine anew before it joins again. Until then its containers may still run, so keep it off the network"}
	if nodes.role() == api.RoleManager {
		steps = append(steps, managerSecrets(snap)...)
	} else {
		steps = append(steps, workerSecrets(snap, nodes)...)
	}
	return slices.Concat(steps, ofFeatures,
		[]string{"Renew each user whose access file or context was on the machine: `orch user renew NAME`"})
}

// workerSecrets names what the tasks of workers had.
func workerSecrets(snap *api.Snapshot, nodes targets) []string {
	var services, secrets []string
	for _, t := range nodes {
		services = append(services, t.Services...)
	}
	services = sortedSet(services)
	for _, name := range services {
		if svc := snap.ServiceByName(name); svc != nil {
			secrets = append(secrets, secretsOf(svc)...)
		}
	}
	step := "Replace the secrets and the passwords in the environment of each service that has run there, and check its data. " +
		"Replace the registry logins of each service whose constraints allowed that node. " +
		"The node could also read each mirrored volume of which it had a copy"
	if len(services) > 0 {
		step += ". Its last services were " + strings.Join(services, ", ")
	}
	if len(secrets) > 0 {
		step += ", with the secrets " + strings.Join(sortedSet(secrets), ", ")
	}
	return []string{step}
}

func secretsOf(svc *api.Service) (names []string) {
	for _, file := range svc.Spec.Task.Files {
		if file.Class == api.ClassSecret {
			names = append(names, file.Name)
		}
	}
	return names
}

// managerSecrets names what a manager's state had, and what its intruder could have changed.
func managerSecrets(snap *api.Snapshot) []string {
	steps := []string{
		"A manager can run programs on every node. Look for what the intruder has added: `orch node ls`, `orch user ls`, `orch service ls`, `orch events --since 168h --until 0s --filter type=audit`",
		"Replace all secrets (`orch secret ls`), the passwords in the services' environment, and the registry logins",
	}
	if snap.Cluster.UnlockKey != nil {
		steps = append(steps, "Replace the unlock key: `orch unlock-key --rotate`")
	}
	if snap.Cluster.BackupKey != nil {
		steps = append(steps, "Replace the backup key: `orch cluster backup-key --rotate`")
	}
	return append(steps, "Back up the cluster's state now. Older backups have the old keys: after a restore of one, run this command again")
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
