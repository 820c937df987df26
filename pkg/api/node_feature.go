package api

import (
	"slices"
	"strings"
)

// NodeFeature is something that not every released version of orch can do. Each node reports the features
// of its version. A node of a later version may report features that are unknown here.
type NodeFeature string

const (
	FeatureNetworkModes NodeFeature = "network-modes" // TaskSpec.NetworkMode
	FeatureFrontDoor    NodeFeature = "front-door"    // TaskSpec.Door, ServiceSpec.HTTP and Cluster.HTTP
	FeatureWebPage      NodeFeature = "web-page"      // Cluster.UI
	FeatureNotify       NodeFeature = "notify"        // the records of pkg/feature/notify
	// FeatureAccessRules is HTTPRoute.Allow and Rule, and the other settings of the front door since version 0.3.
	FeatureAccessRules NodeFeature = "access-rules"
	FeatureRecords     NodeFeature = "records"   // Change.Record
	FeatureAddresses   NodeFeature = "addresses" // floating addresses, and Record.Shared
	FeatureBackups     NodeFeature = "backups"   // ServiceSpec.Backups, VolumeHolds, and work on volumes
	FeatureJobs        NodeFeature = "jobs"      // jobs with triggers
	FeatureHooks       NodeFeature = "hooks"     // pre_start, post_start and pre_stop
	FeatureCanary      NodeFeature = "canary"    // canaries, and updates that fail by their clients' errors
	FeatureDeployers   NodeFeature = "deployers" // users that are limited to some stacks
	FeatureBuilder     NodeFeature = "builder"   // CallNodeBuilder
	// FeatureDockerSocket is TaskSpec.ClusterSocket and CallDockerChange.
	FeatureDockerSocket NodeFeature = "docker-socket"
	// FeatureVersionCheck: as the leader, the node checks all Uses of a spec.
	FeatureVersionCheck NodeFeature = "version-check"
	// FeatureReceipts: as the leader, the node makes a repeated write only once.
	FeatureReceipts NodeFeature = "receipts"
	// FeatureVolumeRecords is Cluster.VolumesRecorded and NodeInfo.Stamps, and a backup policy's At and Thin.
	FeatureVolumeRecords NodeFeature = "volume-records"
	// FeatureNetRules is Port.Allow, ServiceSpec.Connections and Reach, HTTPRoute.Rate, blocks and captures.
	FeatureNetRules NodeFeature = "net-rules"
	// FeatureMirrors is DeployRequest.Mirrors and the records of Mirrors.
	FeatureMirrors NodeFeature = "mirrors"
	// FeatureAbsence is the report on a task that is Absent, and the stop signal for one that was replaced.
	FeatureAbsence NodeFeature = "absence"
	// FeatureOutliers is Balance.KeepOutliers and SlowStart, and the report on what a node's balancer avoids.
	FeatureOutliers NodeFeature = "outliers"
	// FeatureMirrorMarks: a mirror's join copies only what has changed, and a mirror grows while it is mounted.
	FeatureMirrorMarks NodeFeature = "mirror-marks"
	// FeatureReboots is the handover of a machine that shuts down, and CallReboot.
	FeatureReboots NodeFeature = "reboots"
	// FeatureLists is the named lists of addresses, and the other settings in ServiceSpec.HasListRules.
	FeatureLists NodeFeature = "lists"
	// FeatureNoDeps is Service.NoDeps, and that field of the requests.
	FeatureNoDeps NodeFeature = "no-deps"
	// FeatureStrict is DeployRequest.Strict.
	FeatureStrict NodeFeature = "strict"
	// FeatureClientWait is Balance.ClientWait, and the wait of new clients for a Successor.
	FeatureClientWait NodeFeature = "client-wait"
	// FeaturePathTests: the node answers the probes of paths through the overlay, and echoes by gossip.
	FeaturePathTests NodeFeature = "path-tests"
	// FeatureHaltHints: the node hears by gossip that a task stops with its machine, before that task has ended.
	FeatureHaltHints NodeFeature = "halt-hints"
	// FeatureFirewallDefaults is BypassedPort.ByDefault. An older manager drops that field from the nodes' answers.
	FeatureFirewallDefaults NodeFeature = "firewall-defaults"
	// FeatureRevocation is CertificateState.Compromised and Revocations. An older leader would drop them.
	FeatureRevocation NodeFeature = "revocation"
	// FeatureWorkerLogins is a store's second login for workers, and the records of backups that have vanished.
	FeatureWorkerLogins NodeFeature = "worker-logins"
	// FeatureEmptyBackups is VolumeBackup.VolumeEmpty and Warning in the records of backups.
	FeatureEmptyBackups NodeFeature = "empty-backups"
	// FeatureIsolation: the node obeys the mark in Isolations.
	FeatureIsolation NodeFeature = "isolation"
	// FeatureLockOut: the node obeys Cluster.Distrust and RemovedNodes, and ends the connections that they refuse.
	FeatureLockOut NodeFeature = "lock-out"
)

// featureNames has the features of this version, with their names in messages.
var featureNames = map[NodeFeature]string{
	FeatureNetworkModes:  "network modes",
	FeatureFrontDoor:     "front door",
	FeatureWebPage:       "web page",
	FeatureNotify:        "notifications",
	FeatureAccessRules:   "the newer settings of the front door",
	FeatureRecords:       "stored records",
	FeatureAddresses:     "floating addresses",
	FeatureBackups:       "backups and moves of volumes",
	FeatureJobs:          "jobs with triggers",
	FeatureHooks:         "pre_start, post_start and pre_stop",
	FeatureCanary:        "canary and fail_on_errors",
	FeatureDeployers:     "the role deployer",
	FeatureBuilder:       "builds for other machines",
	FeatureDockerSocket:  "a socket for Docker's API",
	FeatureVersionCheck:  "checks of all keys against the nodes' versions",
	FeatureReceipts:      "repeated writes",
	FeatureVolumeRecords: "records of volumes",
	FeatureNetRules:      "rules of the network",
	FeatureMirrors:       "mirrored volumes",
	FeatureAbsence:       "tasks that outlast an absence",
	FeatureOutliers:      "ejections and slow starts",
	FeatureMirrorMarks:   "quick resyncs of mirrors",
	FeatureReboots:       "handovers for reboots",
	FeatureLists:         "named lists of addresses",
	FeatureNoDeps:        "changes that pass dependencies",
	FeatureStrict:        "strict deploys",
	FeatureClientWait:    "clients that wait for the next task",
	FeaturePathTests:     "the newer tests of paths",
	FeatureHaltHints:     "a network for the tasks of a shutdown",
	FeatureRevocation:    "revocation of certificates",
	FeatureWorkerLogins:  "stores' logins for workers, and records of missing backups",
	FeatureLockOut:       "the lock-out of an intruder",
	FeatureEmptyBackups:  "records of empty backups",

	FeatureFirewallDefaults: "a way to tell a firewall's rules from its default",
	FeatureIsolation:        "isolated rehearsals",
}

// WithFeatures returns the info with the features of this version. It also sets the fields that
// managers of version 0.2 read.
func (i NodeInfo) WithFeatures() NodeInfo {
	i.Features, i.NetworkModes, i.FrontDoor = SortedKeys(featureNames), true, true
	return i
}

// Has reports whether the node's version of orch has a feature.
func (i *NodeInfo) Has(f NodeFeature) bool {
	// Version 0.2 reports no list, and drops the lists of other nodes while it leads.
	switch {
	case f == FeatureNetworkModes && i.NetworkModes, (f == FeatureFrontDoor || f == FeatureWebPage) && i.FrontDoor:
		return true
	}
	return slices.Contains(i.Features, f)
}

// NeedUpgrade returns an error that names the nodes without a feature, or nil if all have it.
func NeedUpgrade(nodes []*Node, f NodeFeature) error {
	old := without(nodes, f)
	if len(old) == 0 {
		return nil
	}
	return Errorf(CodeConflict, "some nodes run a version of orch without %s: upgrade %s first", featureNames[f], strings.Join(old, ", "))
}

// without returns the sorted names of the nodes that lack a feature.
func without(nodes []*Node, f NodeFeature) (names []string) {
	for _, n := range nodes {
		if !n.Info.Has(f) {
			names = append(names, n.Hostname)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
