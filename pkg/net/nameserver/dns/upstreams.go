package dns

import (
	"bytes"
	"fmt"
	"net"

	"sync"

	"github.com/miekg/dns"

	"github.com/orch-dev/orch/pkg/base/input"
)

// ResolvConf reads a file in the format of resolv.conf(5). It reads the file for each call, because
// DHCP and VPNs replace it. If that fails, the last result is used.
type ResolvConf struct {
	path string

	mu      sync.Mutex
	servers []string
	search  []string
}

func NewResolvConf(path string) *ResolvConf { return &ResolvConf{path: path} }

// Servers returns the name servers, each with its port. The last result may come with an error.
func (r *ResolvConf) Servers() ([]string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.refresh()
	return r.servers, err
}

// Search returns the search domains. Only Servers reports errors.
func (r *ResolvConf) Search() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.refresh()
	return r.search
}

func (r *ResolvConf) refresh() error {

	text, err := input.ReadFile(r.path, input.MaxText)
	if err != nil {
		return fmt.Errorf("read name servers: %w", err)
	}
	cfg, err := dns.ClientConfigFromReader(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("read name servers: %w", err)
	}
	r.servers, r.search = nil, cfg.Search
	for _, server := range cfg.Servers {
		r.servers = append(r.servers, net.JoinHostPort(server, cfg.Port))
	}
	return nil
}
