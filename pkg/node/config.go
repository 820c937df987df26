package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/pki"
)

const (
	DefaultRunDir   = "/run/orch"
	DefaultStateDir = "/var/lib/orch"
	SocketName      = "orch.sock" // the API for local users, in the run directory
	socketGroup     = "orch"      // its members may use the socket, besides root

	allEntrances = "all" // every interface
)

// Config is the configuration of a node's daemon.
type Config struct {
	Version  string // of the program
	StateDir string // data that must survive a reboot
	RunDir   string // runtime files: the API socket, files mounted into tasks
	PinDir   string // pinned eBPF programs and maps, in a BPF file system

	Hostname      string
	AdvertiseAddr string   // the node's address for other nodes; empty: see joinAddr and advertised
	Datapath      string   // a dataplane.Mode
	Entrances     []string // interfaces for clients, besides the uplink; "all": every one
	// ChecksumOffload: the uplink's network card may compute checksums.
	ChecksumOffload bool
	MaxFlows        uint32 // maximum number of tracked connections, and of NAT sessions
	UDPIdle         time.Duration
	DockerHost      string // unix://PATH; empty: DOCKER_HOST, or Docker's default
	MetricsAddr     string // empty: no metrics
	ResolvConf      string // name servers for names outside the cluster
	APIPort         uint16 // TCP, for the API and Raft; 0: see ports
	GossipPort      uint16 // TCP and UDP; 0: see ports

	// ImageMaxAge is how long orch's images stay after their last use; 0: for ever.
	ImageMaxAge time.Duration

	// Settings of a cluster that `orch init` creates on this node.
	Lease, CertificateLife time.Duration

	Lab   string // the lab that the node belongs to; empty: none
	Debug bool   // log debug messages
}

// DefaultConfig returns the configuration of a daemon without options.
func DefaultConfig() Config {
	hostname, _ := os.Hostname()
	return Config{
		StateDir: DefaultStateDir, RunDir: DefaultRunDir, PinDir: dataplane.DefaultPinDir,
		Hostname: hostname, Datapath: string(dataplane.ModeAuto), Entrances: []string{allEntrances}, ChecksumOffload: true,
		MaxFlows: dataplane.DefaultMaxFlows, UDPIdle: dataplane.DefaultUDPIdle,
		MetricsAddr: fmt.Sprintf(":%d", api.MetricsPort), ResolvConf: "/etc/resolv.conf",
		ImageMaxAge: api.DefaultImageMaxAge,
		Lease:       api.DefaultLease, CertificateLife: pki.DefaultLife,
	}
}

// isEntrance reports whether clients may reach published ports on an interface.
func (c *Config) isEntrance(device string) bool {
	return slices.Contains(c.Entrances, allEntrances) || slices.Contains(c.Entrances, device)
}

// prepare checks the configuration and creates its directories.
func (c *Config) prepare() error {
	switch dataplane.Mode(c.Datapath) {
	case dataplane.ModeAuto, dataplane.ModeXDP, dataplane.ModeTC:
	default:
		return fmt.Errorf("--datapath %q: use auto, xdp or tc", c.Datapath)
	}
	if c.MaxFlows < 1<<10 || c.MaxFlows > 1<<24 {
		return fmt.Errorf("--max-flows %d: use %d to %d", c.MaxFlows, 1<<10, 1<<24)
	}
	if c.UDPIdle < 10*time.Second || c.UDPIdle > 24*time.Hour {
		return fmt.Errorf("--udp-idle %v: use 10s to 24h", c.UDPIdle)
	}
	if c.ImageMaxAge < 0 {
		return fmt.Errorf("--image-max-age %v: use a time such as 72h, or 0 to keep all images", c.ImageMaxAge)
	}
	if err := (&api.Cluster{LeaseTimeout: c.Lease, CertificateLife: c.CertificateLife}).ValidateSettings(); err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("the daemon must run as root: it loads eBPF programs and creates network interfaces")
	}
	for _, dir := range []*string{&c.StateDir, &c.RunDir} {
		var err error
		if *dir, err = filepath.Abs(*dir); err == nil {
			err = os.MkdirAll(*dir, 0o711)
		}
		if err != nil {
			return fmt.Errorf("create a directory of the daemon: %w", err)
		}
	}
	return c.checkEngineSocket()
}
