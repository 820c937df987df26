package compose

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"path"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
)

// container returns the options of a service that the engine gets unchanged, or nil if
// there are none.
func (c *converter) container(at string, in types.ServiceConfig, deploy *types.DeployConfig) *api.ContainerOptions {
	if in.OomScoreAdj < -1000 || in.OomScoreAdj > 1000 {
		c.failAt(at+".oom_score_adj", fmt.Sprintf("%d is not between -1000 and 1000", in.OomScoreAdj), "")
	}
	options := api.ContainerOptions{
		Annotations:       plain(in.Annotations),
		Domainname:        in.DomainName,
		GroupAdd:          in.GroupAdd,
		TTY:               in.Tty,
		StdinOpen:         in.StdinOpen,
		ExtraHosts:        c.extraHosts(at+".extra_hosts", in.ExtraHosts),
		DNS:               c.nameServers(at+".dns", in.DNS),
		DNSSearch:         in.DNSSearch,
		DNSOptions:        in.DNSOpts,
		Privileged:        in.Privileged,
		SecurityOpt:       c.securityOptions(at+".security_opt", in.SecurityOpt),
		UsernsMode:        in.UserNSMode,
		PidMode:           in.Pid,
		IPCMode:           in.Ipc,
		CgroupMode:        in.Cgroup,
		Runtime:           in.Runtime,
		Devices:           devices(in.Devices),
		DeviceRequests:    deviceRequests(in, deploy),
		DeviceCgroupRules: in.DeviceCgroupRules,
		Sysctls:           plain(in.Sysctls),
		Ulimits:           ulimits(in.Ulimits),
		StorageOpt:        in.StorageOpt,
		ShmBytes:          int64(in.ShmSize),
		MemorySwapBytes:   int64(in.MemSwapLimit),
		OOMScoreAdj:       int(in.OomScoreAdj),
		CPUShares:         in.CPUShares,
		CPUSet:            in.CPUSet,
	}
	if reflect.ValueOf(options).IsZero() {
		return nil
	}
	return &options
}

func (c *converter) extraHosts(at string, in types.HostsList) []api.HostEntry {
	var list []api.HostEntry
	for _, name := range api.SortedKeys(in) {
		for _, text := range in[name] {
			addr, err := netip.ParseAddr(strings.Trim(text, "[]"))
			if err != nil && text != "host-gateway" { // each node fills in its own address
				c.failAt(at, fmt.Sprintf("%q, the address of %s, is not an IP address", text, name), "write for example name:192.0.2.1")
			}
			list = append(list, api.HostEntry{Name: name, Addr: addr})
		}
	}
	return list
}

func (c *converter) nameServers(at string, in []string) []netip.Addr {
	var list []netip.Addr
	for _, text := range in {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			c.failAt(at, fmt.Sprintf("%q is not an IP address", text), "")
		}
		list = append(list, addr)
	}
	return list
}

func devices(in []types.DeviceMapping) []api.Device {
	var list []api.Device
	for _, d := range in {
		if !isCDI(d) {
			list = append(list, api.Device{Source: d.Source, Target: d.Target, Permissions: d.Permissions})
		}
	}
	return list
}

// cdiName matches VENDOR/CLASS=NAME, the name of a device in the Container Device Interface. A
// path on the node begins with a slash.
var cdiName = regexp.MustCompile(`^[a-zA-Z][\w.-]*/[a-zA-Z][\w-]*=[a-zA-Z0-9][\w.:-]*$`)

func isCDI(d types.DeviceMapping) bool { return d.Source == d.Target && cdiName.MatchString(d.Source) }

// deviceRequests returns the devices that the engine's drivers provide: gpus, reserved devices,
// and devices with a CDI name.
func deviceRequests(in types.ServiceConfig, deploy *types.DeployConfig) []api.DeviceRequest {
	var list []api.DeviceRequest
	add := func(r types.DeviceRequest) {
		if r.Count == 0 && len(r.IDs) == 0 {
			return // written as count: 0; the default is all
		}
		list = append(list, api.DeviceRequest{Driver: r.Driver, Count: int(r.Count), IDs: r.IDs, Capabilities: r.Capabilities, Options: plain(r.Options)})
	}
	for _, r := range in.Gpus {
		r.Capabilities = append(r.Capabilities, "gpu")
		add(r)
	}
	if deploy.Resources.Reservations != nil {
		for _, r := range deploy.Resources.Reservations.Devices {
			add(r)
		}
	}
	var names []string
	for _, d := range in.Devices {
		if isCDI(d) {
			names = append(names, d.Source)
		}
	}
	if names != nil {
		add(types.DeviceRequest{Driver: "cdi", IDs: names})
	}
	return list
}

func ulimits(in map[string]*types.UlimitsConfig) []api.Ulimit {
	var list []api.Ulimit
	for _, name := range api.SortedKeys(in) {
		u := api.Ulimit{Name: name, Soft: int64(in[name].Soft), Hard: int64(in[name].Hard)}
		if in[name].Single != 0 {
			u.Soft, u.Hard = int64(in[name].Single), int64(in[name].Single)
		}
		list = append(list, u)
	}
	return list
}

// swap rejects limits that the engine would reject on the node.
func (c *converter) swap(at string, t *api.TaskSpec) {
	switch swap, memory := t.Options().MemorySwapBytes, t.Limits.MemoryBytes; {
	case swap > 0 && memory == 0:
		c.failAt(at, "it limits memory and swap together, but memory has no limit", "set deploy.resources.limits.memory")
	case swap > 0 && swap < memory:
		c.failAt(at, "it limits memory and swap together, and must not be less than the memory limit", "")
	}
}

func logging(in *types.LoggingConfig) *api.LogConfig {
	if in == nil {
		return nil
	}
	return &api.LogConfig{Driver: in.Driver, Options: plain(in.Options)}
}

// securityOptions returns the options in the engine's form. A seccomp profile is a file
// next to the compose file; its content goes to the nodes.
func (c *converter) securityOptions(at string, in []string) []string {
	const maxProfile = 1 << 20
	var list []string
	for i, text := range in {
		at := fmt.Sprintf("%s[%d]", at, i)
		key, value, _ := strings.Cut(text, "=")
		if !strings.Contains(text, "=") { // the older KEY:VALUE
			key, value, _ = strings.Cut(text, ":")
		}
		switch key {
		case "no-new-privileges", "label", "apparmor":
		case "seccomp":
			if value == "unconfined" || value == "builtin" || c.isTooLarge {
				break
			}
			profile, err := input.ReadFile(c.path(cmp.Or(value, ".")), maxProfile) // an empty name is the directory
			if err != nil {
				c.failAt(at, cannotRead(value, c.dir, err), "")
			}
			c.countFile(at, profile)
			value = string(profile)
		default:
			c.failAt(at, fmt.Sprintf("unknown security option %q", key), "use no-new-privileges, label, apparmor or seccomp")
		}
		if value != "" {
			key += "=" + value
		}
		list = append(list, key)
	}
	return list
}

// checkHostMode accepts the given modes of a namespace. These modes do not need another
// container.
func checkHostMode(modes ...string) func(string) finding {
	return checkChoice("%q is not supported: the other container may be on another node", "use "+strings.Join(modes, " or "), append(modes, "")...)
}

// noExec is the default of a tmpfs. It is always written, see api.TaskSpec.Same.
const noExec = "noexec"

// tmpfs parses an entry of the tmpfs key: PATH:OPTION,...
func (c *converter) tmpfs(at, text string) api.Mount {
	target, options, _ := strings.Cut(text, ":")
	m := api.Mount{Type: api.MountTmpfs, Target: path.Clean(target), Options: []string{noExec}}
	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		var err error
		switch key {
		case "size":
			var size types.UnitBytes
			err = size.DecodeMapstructure(value)
			m.SizeBytes = int64(size)
		case "mode":
			var mode uint64
			mode, err = strconv.ParseUint(value, 8, 32)
			m.Mode = uint32(mode)
		case "ro":
			m.ReadOnly = true
		case "", "defaults", "rw", "nosuid", "nodev": // the default
		case noExec, "exec":
			m.Options[0] = option
		case "suid", "dev", "sync", "dirsync", "noatime", "nodiratime", "relatime", "strictatime", "uid", "gid", "nr_inodes", "nr_blocks", "mpol":
			m.Options = append(m.Options, option)
		default:
			c.warnAt(at, "the option "+option+" is ignored", "")
		}
		if err != nil || m.SizeBytes < 0 || m.Mode > math.MaxUint16 {
			c.failAt(at, fmt.Sprintf("%q is not a %s", value, key), "write for example size=64m or mode=1777")
		}
	}
	return m
}
