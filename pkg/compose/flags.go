package compose

import (
	"encoding/csv"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// The functions in this file parse the values of flags that `docker service create` has in
// common with compose files. The same checks apply as to a file.

// DefaultSpec returns what a service has without any setting. The defaults are Swarm's.
func DefaultSpec() api.ServiceSpec {
	c := &converter{}
	update := c.updateRules("", nil)
	return api.ServiceSpec{
		Mode: api.ModeReplicated, Replicas: 1, Update: update, Rollback: c.rollbackRules("", nil, update), Restart: c.restart("", "", nil),
		Task: api.TaskSpec{StopGrace: defaultStopGrace},
	}
}

// parsed returns the result of convert, or the first problem that it reports.
func parsed[T any](convert func(c *converter) T) (T, error) {
	c := &converter{scan: &scan{current: &source{}, places: map[string]place{}}, model: &types.Project{Volumes: types.Volumes{}}}
	value := convert(c)
	if len(c.problems) > 0 {
		return value, asError(finding{refused, c.problems[0].Message, c.problems[0].Hint})
	}
	return value, nil
}

// asError returns a refusal as an error, else nil.
func asError(f finding) error {
	switch {
	case f.verdict != refused:
		return nil
	case f.hint == "":
		return errors.New(f.message)
	}
	return fmt.Errorf("%s (%s)", f.message, f.hint)
}

// options splits KEY=VALUE,KEY=VALUE. Quotes protect a comma: "KEY=A,B". A key without a value
// is "true".
func options(text string) (list [][2]string, err error) {
	fields, err := csv.NewReader(strings.NewReader(text)).Read()
	if err != nil {
		return nil, errors.New("give KEY=VALUE,KEY=VALUE")
	}
	for _, field := range fields {
		key, value, given := strings.Cut(field, "=")
		if !given {
			value = "true"
		}
		list = append(list, [2]string{strings.ToLower(key), value})
	}
	return list, nil
}

// ParsePorts parses a value of --publish: 8080:80, or published=8080,target=80,protocol=udp,mode=host.
func ParsePorts(text string) ([]api.Port, error) {
	if !strings.Contains(text, "=") {
		if err := asError(checkPort(text)); err != nil {
			return nil, err
		}
		list, err := types.ParsePortConfig(text)
		if err != nil {
			return nil, err
		}
		return parsed(func(c *converter) []api.Port { return c.ports("", list, "") })
	}
	fields, err := options(text)
	if err != nil {
		return nil, err
	}
	port := types.ServicePortConfig{Protocol: string(api.TCP)}
	for _, field := range fields {
		key, value := field[0], field[1]
		switch key {
		case "published":
			port.Published = value
		case "target":
			n, err := strconv.ParseUint(value, 10, 16)
			if err != nil {
				return nil, fmt.Errorf("%q is not a port number", value)
			}
			port.Target = uint32(n)
		case "protocol":
			port.Protocol = value
		case "mode":
			if err := asError(checkPortMode(value)); err != nil {
				return nil, err
			}
			port.Mode = value
		default:
			return nil, fmt.Errorf("unknown key %q: give published, target, protocol or mode", key)
		}
	}
	return parsed(func(c *converter) []api.Port { return c.ports("", []types.ServicePortConfig{port}, "") })
}

// ParseMount parses a value of --mount, for example type=volume,source=data,target=/data.
// A relative source of a bind mount starts at dir.
func ParseMount(text, dir string) ([]api.Mount, error) {
	fields, err := options(text)
	if err != nil {
		return nil, err
	}
	mount := types.ServiceVolumeConfig{Type: types.VolumeTypeVolume, Bind: &types.ServiceVolumeBind{}, Volume: &types.ServiceVolumeVolume{}, Tmpfs: &types.ServiceVolumeTmpfs{}}
	volume := types.VolumeConfig{}
	for _, field := range fields {
		if err := setMount(&mount, &volume, field[0], field[1]); err != nil {
			return nil, err
		}
	}
	if err := asError(checkMountType(mount.Type)); err != nil {
		return nil, err
	}
	if mount.Type == types.VolumeTypeBind && strings.HasPrefix(mount.Source, ".") {
		mount.Source = filepath.Join(dir, mount.Source)
	}
	volume.Name = mount.Source
	return parsed(func(c *converter) []api.Mount {
		c.model.Volumes[mount.Source] = volume
		var service types.ServiceConfig
		service.Volumes = []types.ServiceVolumeConfig{mount}
		return c.mounts("", service)
	})
}

func setMount(m *types.ServiceVolumeConfig, volume *types.VolumeConfig, key, value string) (err error) {
	switch key {
	case "type":
		m.Type = value
	case "source", "src":
		m.Source = value
	case "target", "dst", "destination":
		m.Target = value
	case "readonly", "ro":
		m.ReadOnly, err = strconv.ParseBool(value)
	case "consistency": // has no effect on Linux
	case "bind-propagation":
		m.Bind.Propagation = value
	case "volume-nocopy":
		m.Volume.NoCopy, err = strconv.ParseBool(value)
	case "volume-subpath":
		m.Volume.Subpath = value
	case "volume-driver":
		volume.Driver = value
	case "volume-opt":
		volume.DriverOpts = withPair(volume.DriverOpts, value)
	case "volume-label":
		volume.Labels = withPair(volume.Labels, value)
	case writersOption: // see MountAllowsManyWriters
		return asError(checkWriters(value))
	case "tmpfs-size":
		err = m.Tmpfs.Size.DecodeMapstructure(value)
	case "tmpfs-mode":
		var mode uint64
		mode, err = strconv.ParseUint(value, 8, 16)
		m.Tmpfs.Mode = uint32(mode)
	case "bind-recursive", "bind-nonrecursive":
		return fmt.Errorf("%s is not supported: the engine's default applies", key)
	case "bind-create-src":
		return fmt.Errorf("%s is not supported: create the path on the nodes first", key)
	default:
		return fmt.Errorf("unknown key %q: give for example type=volume,source=data,target=/data", key)
	}
	if err != nil {
		return fmt.Errorf("%q is not a value of %s", value, key)
	}
	return nil
}

// withPair adds KEY=VALUE to a map.
func withPair[M ~map[string]string](m M, text string) M {
	if m == nil {
		m = M{}
	}
	key, value, _ := strings.Cut(text, "=")
	m[key] = value
	return m
}

// ParseHost parses a value of --host, NAME:ADDRESS. host-gateway stands for the task's node.
func ParseHost(text string) ([]api.HostEntry, error) {
	hosts, err := types.NewHostsList([]string{text})
	if err != nil {
		return nil, errors.New("give NAME:ADDRESS, for example db:192.0.2.1")
	}
	return parsed(func(c *converter) []api.HostEntry { return c.extraHosts("", hosts) })
}

// ParseUlimit parses a value of --ulimit, NAME=SOFT[:HARD].
func ParseUlimit(text string) ([]api.Ulimit, error) {
	name, limits, _ := strings.Cut(text, "=")
	soft, hard, both := strings.Cut(limits, ":")
	if !both {
		hard = soft
	}
	u := api.Ulimit{Name: name}
	var softErr, hardErr error
	u.Soft, softErr = strconv.ParseInt(soft, 10, 64)
	u.Hard, hardErr = strconv.ParseInt(hard, 10, 64)
	if name == "" || softErr != nil || hardErr != nil {
		return nil, errors.New("give NAME=SOFT or NAME=SOFT:HARD, for example nofile=1024:4096")
	}
	if u.Hard >= 0 && (u.Soft > u.Hard || u.Soft < 0) {
		return nil, fmt.Errorf("the soft limit %d exceeds the hard limit %d", u.Soft, u.Hard)
	}
	return []api.Ulimit{u}, nil
}

// ParsePreference parses a value of --placement-pref, spread=ATTRIBUTE.
func ParsePreference(text string) ([]string, error) {
	attribute, ok := strings.CutPrefix(text, "spread=")
	if !ok {
		return nil, errors.New("give spread=ATTRIBUTE, for example spread=node.labels.rack")
	}
	return []string{attribute}, asError(checkPreference(attribute))
}

// ParseBytes parses an amount of memory, for example 512m.
func ParseBytes(text string) (int64, error) {
	var size types.UnitBytes
	if err := size.DecodeMapstructure(text); err != nil {
		return 0, errors.New("give a number of bytes, for example 512m or 2g")
	}
	return int64(size), nil
}

// ParseWords splits a command line as a shell does, without replacing variables.
func ParseWords(text string) ([]string, error) {
	var words types.ShellCommand
	if err := words.DecodeMapstructure(text); err != nil {
		return nil, errors.New("close every quote")
	}
	return words, nil
}

// ReadEnvFile returns the variables of a file in the format of `docker run --env-file`, as
// KEY=VALUE. find returns the value of a name that stands alone.
func ReadEnvFile(file string, find func(name string) (string, bool)) ([]string, error) {
	vars := types.Mapping{}
	if _, err := readStatements(file, rawFormat, vars, find, &size{}, func(string) {}); err != nil {
		return nil, err
	}
	return environment(vars.ToMappingWithEquals()), nil
}
