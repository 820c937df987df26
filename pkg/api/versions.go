package api

import (
	"reflect"
	"slices"
)

// addition is something that users can write, and that not every released version of orch knows.
type addition struct {
	// name is what users write or know it by, in messages and in the manual.
	name string
	// since is the first version with it. Nodes of such a version report feature.
	since   string
	feature NodeFeature
	// needed are the nodes that must have it.
	needed nodeSet
	// format is the stored format of a state that has it. 0: older managers read the state, and forget the addition.
	format Format

	// These functions report whether an object uses the addition. Each may be nil.
	spec    func(*ServiceSpec) bool
	task    func(*TaskSpec) bool
	stored  func(*Change) bool // in objects other than services and tasks
	deploy  func(*DeployRequest) bool
	setting func(*UpdateClusterRequest) bool
	removal func(*RemoveNodeRequest) bool
	store   func(*UpdateStoreRequest) bool // also for a new store

	// differs reports whether a service changes its use, so that the nodes are checked again.
	// If it is nil, they are checked only when a service begins to use the addition.
	differs func(old, next *ServiceSpec) bool
}

// nodeSet says which nodes must have an addition. The managers always must, because each may lead.
type nodeSet int

const (
	managers      nodeSet = iota // only the managers
	suitableNodes                // the managers, and the ready workers that meet the service's constraints
	readyNodes                   // the managers and all ready workers
	allNodes                     // every node, because a node that is down may return
)

// Features that came with a version. They stand for its additions that have no feature of their own.
const (
	version02 = FeatureFrontDoor
	version03 = FeatureRecords
)

// additions drives the stored format, its warning, the refusals, and the table in docs/guides/upgrade.md. A new
// field of a spec or a request needs a row, or a reason in versions_test.go.
var additions = []addition{
	{name: "a secret or config", since: "0.1", format: FormatFiles,
		stored: func(c *Change) bool { return c.File != nil && c.File.Class != ClassRelease }}, // a deploy alone raises no format

	{name: "a host name", since: "0.2", feature: FeatureFrontDoor, needed: readyNodes, format: FormatRoutes,
		spec: func(s *ServiceSpec) bool { return len(s.HTTP) > 0 }, task: func(t *TaskSpec) bool { return t.Door }, differs: routesDiffer},
	{name: "`--trusted-proxies` or an `--http-…` setting", since: "0.2", feature: FeatureFrontDoor, format: FormatRoutes,
		setting: func(r *UpdateClusterRequest) bool { return r.HTTP != nil },
		stored:  func(c *Change) bool { return c.Cluster != nil && c.Cluster.HTTP != nil }},
	{name: "`--ui`", since: "0.2", feature: FeatureWebPage, format: FormatRoutes,
		setting: func(r *UpdateClusterRequest) bool { return r.UI != nil || r.UIPort != nil },
		stored:  func(c *Change) bool { return c.Cluster != nil && c.Cluster.UI != nil }},
	{name: "`network_mode`", since: "0.2", feature: FeatureNetworkModes, // the scheduler avoids older workers
		task: func(t *TaskSpec) bool { return t.NetworkMode != "" }},
	{name: "`links`", since: "0.2", feature: version02, needed: suitableNodes,
		spec: func(s *ServiceSpec) bool { return len(s.Links) > 0 }},
	{name: "an option of `tmpfs` other than size and mode", since: "0.2", feature: version02, needed: suitableNodes,
		task: func(t *TaskSpec) bool { return slices.ContainsFunc(t.Mounts, hasOwnOptions) }},
	{name: "`pull_policy`", since: "0.2", feature: version02,
		deploy: func(r *DeployRequest) bool { return len(r.Pull) > 0 }},
	{name: "`--abandon-volumes` or `--await-volumes`", since: "0.2", feature: version02,
		removal: func(r *RemoveNodeRequest) bool { return r.Volumes != VolumesKept }},

	{name: "a route with `allow` or other access rules", since: "0.3", feature: FeatureAccessRules, needed: allNodes, format: FormatAccess,
		spec: (*ServiceSpec).HasAccessRules, differs: routesDiffer},
	{name: "a job with `triggers`", since: "0.3", feature: FeatureJobs, format: FormatRecords,
		spec: func(s *ServiceSpec) bool { return s.Job != nil }},
	{name: "`pre_start`, `post_start` or `pre_stop`", since: "0.3", feature: FeatureHooks, needed: allNodes, format: FormatRecords,
		spec: (*ServiceSpec).HasHooks, task: func(t *TaskSpec) bool { return t.Hooks != nil }},
	{name: "`x-orch.backup`", since: "0.3", feature: FeatureBackups, needed: suitableNodes, format: FormatRecords,
		spec:    func(s *ServiceSpec) bool { return len(s.Backups) > 0 },
		differs: func(old, next *ServiceSpec) bool { return !reflect.DeepEqual(old.Backups, next.Backups) }},
	{name: "`x-orch.canary`", since: "0.3", feature: FeatureCanary, needed: allNodes, format: FormatRecords,
		spec: func(s *ServiceSpec) bool { return s.Canary != nil }},
	{name: "`x-orch.fail_on_errors`", since: "0.3", feature: FeatureCanary, needed: allNodes, format: FormatRecords,
		spec: func(s *ServiceSpec) bool { return s.FailOnErrors }},
	{name: "`x-orch.on_address_change`", since: "0.3", feature: FeatureAddresses, needed: allNodes, format: FormatRecords,
		spec: func(s *ServiceSpec) bool { return s.OnAddressChange != nil }},
	{name: "`x-orch.docker_socket`", since: "0.3", feature: FeatureDockerSocket, needed: allNodes, format: FormatRecords,
		task: func(t *TaskSpec) bool { return t.ClusterSocket }},
	{name: "a deployer", since: "0.3", feature: FeatureDeployers, format: FormatRecords, // an older manager would take it for a viewer
		stored: func(c *Change) bool { return c.Cluster.hasDeployers() }},
	{name: "a backup store, a move of a volume, a notification target, a floating address, or a change through Docker's API",
		since: "0.3", feature: FeatureRecords, format: FormatRecords,
		stored: func(c *Change) bool { return c.Record != nil }},
	{name: "`expose`", since: "0.3", feature: version03, needed: suitableNodes,
		spec: func(s *ServiceSpec) bool { return len(s.Expose) > 0 }},
	{name: "`x-orch.writers`", since: "0.3", feature: version03,
		spec: func(s *ServiceSpec) bool { return len(s.ManyWriters) > 0 }},
	{name: "`--http-eab`", since: "0.3", feature: FeatureAccessRules,
		setting: func(r *UpdateClusterRequest) bool { return r.HTTP != nil && r.HTTP.External != nil }},
	{name: "`--prune` beside inactive `profiles`", since: "0.3", feature: version03, // an older leader would remove their services
		deploy: func(r *DeployRequest) bool { return r.Prune && len(r.Disabled) > 0 }},
	{name: "`--take-routes`", since: "0.3", feature: version03,
		deploy: func(r *DeployRequest) bool { return r.TakeRoutes }},
	{name: "`--keep-replicas`", since: "0.3", feature: version03,
		deploy: func(r *DeployRequest) bool { return len(r.KeepReplicas) > 0 }},
	{name: "`--message`", since: "0.3", feature: version03,
		deploy: func(r *DeployRequest) bool { return r.Message != "" }},
	{name: "`orch migrate`", since: "0.3", feature: FeatureDockerSocket,
		deploy: func(r *DeployRequest) bool { return len(r.Homes) > 0 }},

	{name: "`x-orch.backup.at`", since: "0.4", feature: FeatureVolumeRecords,
		spec: anyPolicy(func(p BackupPolicy) bool { return p.At != "" || p.Timezone != "" })},
	{name: "`x-orch.backup.thin`", since: "0.4", feature: FeatureVolumeRecords,
		spec: anyPolicy(func(p BackupPolicy) bool { return p.Thin != Thinning{} })},
	{name: "`reach`, `limit`, `rate`, a port's `allow`, or a block", since: "0.4", feature: FeatureNetRules, needed: allNodes, format: FormatRules,
		spec: (*ServiceSpec).HasNetRules, differs: rulesDiffer, stored: func(c *Change) bool { return c.Record != nil && c.Record.Kind == BlockKind }},
	{name: "`x-orch.copies`", since: "0.4", feature: FeatureMirrors, format: FormatMirrors,
		deploy: func(r *DeployRequest) bool { return len(r.Mirrors) > 0 }, stored: func(c *Change) bool { return c.Record != nil && c.Record.Kind == Mirrors.Name }},

	{name: "`x-orch.eject`", since: "0.5", feature: FeatureOutliers, // an older worker ejects nothing
		spec: func(s *ServiceSpec) bool { return s.Balance.KeepOutliers }},
	{name: "`x-orch.slow_start`", since: "0.5", feature: FeatureOutliers, needed: readyNodes,
		spec: func(s *ServiceSpec) bool { return s.Balance.SlowStart != 0 }},
	{name: "a named list, `via`, `exempt`, a port's `limit`, or `internet` in `reach`", since: "0.5", feature: FeatureLists, needed: allNodes,
		format: FormatLists, spec: (*ServiceSpec).HasListRules, differs: rulesDiffer,
		stored: func(c *Change) bool { return c.Record != nil && c.Record.Kind == ListKind }},
	{name: "a list or a service in `--trusted-proxies`", since: "0.5", feature: FeatureLists, needed: allNodes, format: FormatLists,
		setting: func(r *UpdateClusterRequest) bool { return r.HTTP != nil && r.HTTP.NamedProxies != nil },
		stored:  func(c *Change) bool { return c.Cluster.hasNamedProxies() }},

	{name: "`--no-deps`", since: "0.6", feature: FeatureNoDeps, deploy: func(r *DeployRequest) bool { return r.NoDeps }},
	{name: "a store's login for workers", since: "0.6", feature: FeatureWorkerLogins, format: FormatLogins,
		store:  func(r *UpdateStoreRequest) bool { return r.Workers != nil },
		stored: func(c *Change) bool { return c.Record != nil && c.Record.Kind == WorkerLoginKind }},
	{name: "`--forget-missing`", since: "0.6", feature: FeatureWorkerLogins, store: func(r *UpdateStoreRequest) bool { return r.ForgetMissing }},
	{name: "`--strict`", since: "0.6", feature: FeatureStrict, deploy: func(r *DeployRequest) bool { return r.Strict }},
	{name: "`x-orch.client_wait`", since: "0.6", feature: FeatureClientWait, // an older worker lets no connection wait
		spec: func(s *ServiceSpec) bool { return s.Balance.ClientWait != 0 }},
}

func anyPolicy(uses func(BackupPolicy) bool) func(*ServiceSpec) bool {
	return func(s *ServiceSpec) bool { return slices.ContainsFunc(s.Backups, uses) }
}

func routesDiffer(old, next *ServiceSpec) bool { return !reflect.DeepEqual(old.HTTP, next.HTTP) }

func rulesDiffer(old, next *ServiceSpec) bool {
	limitsDiffer := old.Connections != next.Connections || old.Exempt != next.Exempt
	return limitsDiffer || routesDiffer(old, next) || !slices.Equal(old.Ports, next.Ports) || !reflect.DeepEqual(old.Reach, next.Reach)
}

// hasOwnOptions reports whether a tmpfs has other options than those of every tmpfs of version 0.1.
func hasOwnOptions(m Mount) bool {
	return slices.ContainsFunc(m.Options, func(option string) bool { return option != "noexec" })
}

// inSpec reports whether a spec, which may be nil, has the addition.
func (a *addition) inSpec(s *ServiceSpec) bool {
	return s != nil && (a.spec != nil && a.spec(s) || a.task != nil && a.task(&s.Task))
}

// inChange reports whether a stored object has the addition. A service also has what a rollback can bring back.
func (a *addition) inChange(c *Change) bool {
	switch {
	case c.Service != nil:
		return a.inSpec(&c.Service.Spec) || a.inSpec(c.Service.Previous) || a.inSpec(c.Service.Deployed)
	case c.Task != nil:
		return a.task != nil && a.task(&c.Task.Spec)
	}
	return a.stored != nil && a.stored(c)
}
