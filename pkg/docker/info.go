package docker

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Ping checks that the engine answers.
func (e *Engine) Ping(ctx context.Context) error {
	_, err := e.cli().Ping(ctx, client.PingOptions{})
	return dockerd.Wrap("ping docker", err)
}

// Info returns what the engine knows about the node: platform, version, CPUs, memory,
// labels, drivers, generic resources and volumes.
func (e *Engine) Info(ctx context.Context) (api.NodeInfo, error) {
	removed := e.removals.sofar()
	// List volumes before calling Info: Info only reports legacy volume plug-ins that were used, and
	// listing all volumes uses them all.
	volumes, err := e.cli().VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return api.NodeInfo{}, dockerd.Wrap("list volumes", err)
	}
	res, err := e.cli().Info(ctx, client.InfoOptions{})
	if err != nil {
		return api.NodeInfo{}, dockerd.Wrap("docker info", err)
	}
	e.dataDir.Store(&res.Info.DockerRootDir)
	e.noteSELinux(&res.Info)
	e.noteCPULimit(&res.Info)
	e.noteImageStore(ctx, &res.Info)
	info := api.NodeInfo{
		OS:            res.Info.OSType,
		Arch:          res.Info.Architecture,
		Kernel:        res.Info.KernelVersion,
		EngineVersion: res.Info.ServerVersion,
		CPUs:          res.Info.NCPU,
		MemoryBytes:   res.Info.MemTotal,
		EngineLabels:  engineLabels(res.Info.Labels),
		VolumeDrivers: e.drivers(ctx, res.Info.Plugins.Volume, "volumedriver"),
		LogDrivers:    e.drivers(ctx, res.Info.Plugins.Log, "logdriver"),
		Generic:       generic(res.Info.GenericResources),
		SELinux:       *e.selinux.Load(),
		Unenforced:    unenforcedLimits(&res.Info),
		MoreVolumes:   len(volumes.Warnings) > 0, // warnings: a volume driver did not answer
	}
	e.cfg.listVolumes(&info, volumes.Items)
	e.removals.describe(&info, removed, e.cfg.volumeName)
	return info, nil
}

// DataDir returns the engine's directory of containers and volumes, as of the last Info that
// succeeded; "" before. It does not wait for the engine.
func (e *Engine) DataDir() string {
	if dir := e.dataDir.Load(); dir != nil {
		return *dir
	}
	return ""
}

// drivers returns the known drivers and the installed plug-ins with a capability, sorted. Only this
// request lists the plug-ins.
func (e *Engine) drivers(ctx context.Context, known []string, capability string) []string {
	all := slices.Clone(known)
	// A proxy in front of the engine may forbid this request. Only the known drivers are returned then.
	plugins, _ := e.cli().PluginList(ctx, client.PluginListOptions{Filters: client.Filters{}.Add("capability", capability).Add("enabled", "true")})
	for _, p := range plugins.Items {
		all = append(all, p.Name)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func engineLabels(list []string) map[string]string {
	var labels map[string]string
	for _, l := range list {
		if labels == nil {
			labels = map[string]string{}
		}
		key, value, _ := strings.Cut(l, "=")
		labels[key] = value
	}
	return labels
}

// generic returns the number of resources of each kind.
func generic(list []swarm.GenericResource) map[string]int64 {
	var counts map[string]int64
	count := func(kind string, n int64) {
		if counts == nil {
			counts = map[string]int64{}
		}
		counts[kind] += n
	}
	for _, r := range list {
		if r.DiscreteResourceSpec != nil {
			count(r.DiscreteResourceSpec.Kind, r.DiscreteResourceSpec.Value)
		}
		if r.NamedResourceSpec != nil {
			count(r.NamedResourceSpec.Kind, 1)
		}
	}
	return counts
}

// anonymous matches the names of anonymous volumes.
var anonymous = regexp.MustCompile(`^[0-9a-f]{64}$`)

// listVolumes adds the names of the engine's volumes, as specs have them, and separates
// local volumes from volumes that nodes share.
func (c *Config) listVolumes(info *api.NodeInfo, all []volume.Volume) {
	info.Stamps = map[string]api.VolumeStamp{}
	for _, v := range all {
		global := v.Scope == "global"
		if global && !slices.Contains(info.SharedDrivers, v.Driver) {
			info.SharedDrivers = append(info.SharedDrivers, v.Driver)
		}
		switch name, own := c.specName(&v); {
		case !own, anonymous.MatchString(name):
		case global || api.OnFileServer(v.Driver, v.Options):
			info.SharedVolumes = append(info.SharedVolumes, name)
		default:
			info.Volumes = append(info.Volumes, name)
			c.listStamp(info, name, &v)
		}
	}
	slices.Sort(info.SharedDrivers)
	slices.Sort(info.SharedVolumes)
	slices.Sort(info.Volumes)
}

// specName returns the name that specs have for a volume. It returns false for a volume of another node of a lab.
func (c *Config) specName(v *volume.Volume) (name string, own bool) {
	if c.Lab == "" {
		return v.Name, true
	}
	return v.Labels[LabelVolume], v.Labels[LabelLab] == c.Lab && v.Labels[LabelLabNode] == c.LabNode
}
