package compose

import (
	"fmt"
	"regexp"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// networkName matches the names of networks, which network_mode accepts too.
var networkName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]*$`)

// isNetworkName reports whether a network_mode names a network instead of a mode.
func isNetworkName(mode string) bool {
	return networkName.MatchString(mode) && networkMode(mode) == "" && !isBridge(mode)
}

// namedNetworks puts services whose network_mode is the name of a network on this network: one of the
// files, or else an external one.
func (c *converter) namedNetworks() {
	for name, s := range c.model.Services {
		mode := s.NetworkMode
		if !isNetworkName(mode) {
			continue
		}
		if len(s.Networks) > 0 {
			c.failAt("services."+name+".network_mode", "the service has networks too", fmt.Sprintf("remove network_mode, and add %s to networks", mode))
		}
		key := mode
		for _, k := range api.SortedKeys(c.model.Networks) {
			if c.model.Networks[k].Name == mode {
				key = k
			}
		}
		if _, known := c.model.Networks[key]; !known {
			c.model.Networks[key] = types.NetworkConfig{Name: mode, External: true}
		}
		s.NetworkMode, s.Networks = "", map[string]*types.ServiceNetworkConfig{key: nil}
		c.model.Services[name] = s
	}
}
