package dockerspec

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

const inMounts = inContainer + "Mounts."

// Options of a tmpfs. One is always set, as in a compose file.
const execOption, noExecOption = "exec", "noexec"

func mountKey(m api.Mount) string { return path.Clean(m.Target) }

func (c *converter) mounts(in []mount.Mount) (out []api.Mount) {
	taken := make(map[string]bool)
	for _, given := range in {
		m := api.Mount{Type: api.MountType(given.Type), Source: given.Source, Target: given.Target, ReadOnly: given.ReadOnly}
		c.refuse(!path.IsAbs(m.Target), inMounts+"Target", "%q is not an absolute path", m.Target)
		c.refuse(taken[mountKey(m)], inMounts+"Target", "two mounts have the target %s", m.Target)
		taken[mountKey(m)] = true
		c.checkPlaceholders(inMounts+"Source", m.Source)
		for _, options := range []struct {
			field string
			of    mount.Type
			given bool
		}{
			{"BindOptions", mount.TypeBind, given.BindOptions != nil},
			{"VolumeOptions", mount.TypeVolume, unlessZero(valueOf(given.VolumeOptions)) != nil},
			{"TmpfsOptions", mount.TypeTmpfs, unlessZero(valueOf(given.TmpfsOptions)) != nil},
			{"ImageOptions", mount.TypeImage, unlessZero(valueOf(given.ImageOptions)) != nil},
		} {
			c.refuse(options.given && options.of != given.Type, inMounts+options.field, "the mount at %s has the type %s", m.Target, m.Type)
		}
		switch given.Type {
		case mount.TypeBind:
			c.bind(&m, valueOf(given.BindOptions))
		case mount.TypeVolume:
			c.volume(&m, valueOf(given.VolumeOptions))
		case mount.TypeTmpfs:
			c.tmpfs(&m, valueOf(given.TmpfsOptions))
		default:
			c.refuse(true, inMounts+"Type", "orch has no mounts of the type %q: use volume, bind or tmpfs", m.Type)
		}
		out = append(out, m)
	}
	return out
}

func (c *converter) bind(m *api.Mount, in mount.BindOptions) {
	const at, engineDecides = inMounts + "BindOptions.", "not supported: the engine's default applies to mounts below the source"
	c.refuse(!path.IsAbs(m.Source), inMounts+"Source", "%q is not an absolute path", m.Source)
	c.refuse(in.Propagation != "" && !slices.Contains(mount.Propagations, in.Propagation), at+"Propagation", "%q: give one of %v", in.Propagation, mount.Propagations)
	c.refuse(in.NonRecursive, at+"NonRecursive", engineDecides)
	c.refuse(in.ReadOnlyNonRecursive, at+"ReadOnlyNonRecursive", engineDecides)
	c.refuse(in.ReadOnlyForceRecursive, at+"ReadOnlyForceRecursive", engineDecides)
	c.refuse(in.CreateMountpoint, at+"CreateMountpoint", "not supported: create %s on the nodes first", m.Source)
	m.Propagation = string(in.Propagation)
}

func (c *converter) volume(m *api.Mount, in mount.VolumeOptions) {
	c.refuse(strings.Contains(m.Source, "/"), inMounts+"Source", "%q is not the name of a volume: for a path, give the type bind", m.Source)
	driver := valueOf(in.DriverConfig)
	m.NoCopy, m.Labels, m.Subpath = in.NoCopy, mapOrNil(in.Labels), in.Subpath
	m.Driver, m.DriverOptions, m.Shared = driver.Name, mapOrNil(driver.Options), api.OnFileServer(driver.Name, driver.Options)
}

func (c *converter) tmpfs(m *api.Mount, in mount.TmpfsOptions) {
	c.refuse(m.Source != "", inMounts+"Source", "the tmpfs at %s can have no source", m.Target)
	c.refuse(in.SizeBytes < 0, inMounts+"TmpfsOptions.SizeBytes", "the size is negative")
	m.SizeBytes, m.Mode, m.Options = in.SizeBytes, uint32(in.Mode), []string{noExecOption}
	for _, option := range in.Options {
		m.Options[0] = strings.Join(option, "=")
		c.refuse(m.Options[0] != execOption && m.Options[0] != noExecOption, inMounts+"TmpfsOptions.Options", "%q: give exec or noexec", m.Options[0])
	}
}

func fileKey(f api.FileRef) string { return f.Target }

// files converts the secrets and configs.
func (c *converter) files(in *swarm.ContainerSpec) (out []api.FileRef) {
	for _, given := range in.Secrets {
		s := valueOf(given)
		out = append(out, c.file(inContainer+"Secrets.File", api.FileRef{Class: api.ClassSecret, ID: api.FileID(s.SecretID), Name: s.SecretName}, valueOf(s.File)))
	}
	for _, given := range in.Configs {
		config := valueOf(given)
		if config.Runtime != nil {
			c.refuse(true, inContainer+"Configs.Runtime", "it exists only on Windows")
			continue
		}
		ref := api.FileRef{Class: api.ClassConfig, ID: api.FileID(config.ConfigID), Name: config.ConfigName}
		out = append(out, c.file(inContainer+"Configs.File", ref, swarm.SecretReferenceFileTarget(valueOf(config.File))))
	}
	return out
}

// file completes a reference with its place in the task.
func (c *converter) file(at string, ref api.FileRef, in swarm.SecretReferenceFileTarget) api.FileRef {
	c.refuse(in.Name == "", at+".Name", "the target of %s %s is missing", ref.Class, ref.Name)
	if ref.Target = path.Clean(in.Name); !path.IsAbs(in.Name) {
		ref.Target = path.Clean(ref.Class.DefaultTarget(in.Name))
	}
	ref.Mode, ref.TaskUser, ref.TaskGroup = uint32(in.Mode), in.UID == "", in.GID == ""
	ref.UID, ref.GID = c.ownerID(at+".UID", in.UID), c.ownerID(at+".GID", in.GID)
	ref.Root = ref.UID == 0 && !ref.TaskUser || ref.GID == 0 && !ref.TaskGroup
	return ref
}

func (c *converter) ownerID(field, text string) uint32 {
	n, err := strconv.ParseUint(text, 10, 31)
	c.refuse(text != "" && err != nil, field, "%q is not a number", text)
	return uint32(n)
}
