//go:build linux

package main

import (
	"syscall"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/migrate"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/node"
)

// localSocket is where the daemon on this machine listens by default.
const localSocket = node.DefaultRunDir + "/" + node.SocketName

// localState is where that daemon keeps its state by default.
const localState = node.DefaultStateDir

func newDaemonCommand() *cobra.Command {
	cfg := node.DefaultConfig()
	cfg.Version = version
	cmd := &cobra.Command{
		Use:   "daemon",
		Short: "Run this node's daemon until SIGTERM",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for flag, port := range map[string]*uint16{"api-port": &cfg.APIPort, "gossip-port": &cfg.GossipPort} {
				if !cmd.Flags().Changed(flag) {
					*port = 0 // the node chooses
				}
			}
			// Each file gets its mode where it is made. A stricter umask would hide /etc/hosts from a task's users.
			syscall.Umask(0o022)
			return node.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.StateDir, "state-dir", cfg.StateDir, "directory for data that must survive a reboot: the node's identity, the Raft log")
	f.StringVar(&cfg.RunDir, "run-dir", cfg.RunDir, "directory for runtime files: the API socket, files mounted into tasks")
	f.StringVar(&cfg.PinDir, "pin-dir", cfg.PinDir, "directory in a BPF file system where eBPF programs and maps are pinned")
	f.StringVar(&cfg.AdvertiseAddr, "advertise-addr", cfg.AdvertiseAddr, "address at which other nodes reach this one (default: the address of the default route; for a join, that of the route to the manager)")
	f.StringVar(&cfg.Hostname, "hostname", cfg.Hostname, "name of this node")
	f.StringVar(&cfg.Datapath, "datapath", cfg.Datapath, "where eBPF programs attach to the uplink: auto, xdp or tc")
	f.StringSliceVar(&cfg.Entrances, "entrances", cfg.Entrances, "interfaces on which clients reach published ports, besides the one with this node's address: all, none, or a list of names")
	f.BoolVar(&cfg.ChecksumOffload, "checksum-offload", cfg.ChecksumOffload, "let the network card compute checksums; use =false if those inside VXLAN are wrong, as with some VMware cards")
	f.Uint32Var(&cfg.MaxFlows, "max-flows", cfg.MaxFlows, "maximum number of tracked connections, and of NAT sessions; existing ones survive a change")
	f.DurationVar(&cfg.UDPIdle, "udp-idle", cfg.UDPIdle, "idle time after which a UDP flow has ended")
	f.StringVar(&cfg.DockerHost, "docker-host", cfg.DockerHost, "socket of the Docker Engine, unix://PATH (default: DOCKER_HOST, or Docker's default)")
	f.DurationVar(&cfg.ImageMaxAge, "image-max-age", cfg.ImageMaxAge, "remove orch's images after this time without use, or sooner if the disk fills; 0: never")
	f.StringVar(&cfg.MetricsAddr, "metrics-addr", cfg.MetricsAddr, "address that serves /metrics; empty: no metrics")
	f.StringVar(&cfg.ResolvConf, "resolv-conf", cfg.ResolvConf, "file with the name servers for names outside the cluster")
	f.Uint16Var(&cfg.APIPort, "api-port", api.DefaultAPIPort, "TCP port of the API and of Raft; without this flag, 2378 if the node joined beside a Docker Swarm")
	f.Uint16Var(&cfg.GossipPort, "gossip-port", api.GossipPort, "TCP and UDP port of gossip; without this flag, 7945 if the node joined beside a Docker Swarm")
	f.DurationVar(&cfg.Lease, "lease", cfg.Lease, "for a new cluster: how long a node may be silent before its tasks are replaced")
	f.DurationVar(&cfg.CertificateLife, "certificate-life", cfg.CertificateLife, "for a new cluster: validity of nodes' certificates, which are renewed after two thirds of it")
	f.StringVar(&cfg.Lab, "lab", cfg.Lab, "name of the lab that this node belongs to (set by orch lab)")
	f.BoolVar(&cfg.Debug, "debug", cfg.Debug, "log debug messages")
	return cmd
}

func newMigrateCommand(c *cli.Daemon) *cobra.Command {
	return migrate.NewCommand(c, docker.LoadIdleImage)
}

// addHiddenCommands adds the commands that only the daemon and the set-up over ssh start.
func addHiddenCommands(root *cobra.Command) {
	root.AddCommand(newGuardCommand(), newPauseGuardCommand(), newSocketHolderCommand(), newMirrorCommand(), newTryProgramsCommand())
	http, _, _ := root.Find([]string{"http"})
	http.AddCommand(newProxyCommand())
}

// newProxyCommand returns the command of the containers of the service orch-http.
func newProxyCommand() *cobra.Command {
	var task api.TaskID
	cmd := &cobra.Command{
		Use:    "serve",
		Short:  "Answer requests for host names, as a task of the service orch-http",
		Hidden: true,
		Args:   cli.NoArgs,
		RunE:   func(cmd *cobra.Command, _ []string) error { return node.RunProxy(cmd.Context(), task) },
	}
	cmd.Flags().StringVar((*string)(&task), "task", "", "ID of this task")
	return cmd
}

// newGuardCommand returns the command that the daemon starts on a node that runs singletons.
func newGuardCommand() *cobra.Command {
	cfg := docker.Config{RunDir: node.DefaultRunDir}
	cmd := &cobra.Command{
		Use:    "guard",
		Short:  "Stop the tasks of singletons when this node has lost its lease",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE:   func(cmd *cobra.Command, _ []string) error { return node.RunGuard(cmd.Context(), cfg) },
	}
	f := cmd.Flags()
	f.StringVar(&cfg.RunDir, "run-dir", cfg.RunDir, "run directory of the daemon")
	f.StringVar(&cfg.Host, "docker-host", "", "socket of the Docker Engine")
	f.StringVar(&cfg.ClusterID, "cluster", "", "ID of the cluster")
	f.StringVar((*string)(&cfg.Node), "node", "", "ID of this node")
	return cmd
}

// newPauseGuardCommand returns the command that the daemon starts before a backup pauses tasks.
func newPauseGuardCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "guard-pause LIMIT RECORD...",
		Short:  "Resume the tasks that a backup has paused, if the daemon dies or hangs",
		Hidden: true,
		Args:   cobra.MinimumNArgs(2),
		RunE:   func(cmd *cobra.Command, args []string) error { return node.RunPauseGuard(cmd.Context(), args) },
	}
}

// newSocketHolderCommand returns the command that the daemon starts on every member of a cluster.
func newSocketHolderCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "hold-socket PATH",
		Short:  "Answer DNS queries and keep Docker's socket open while the daemon is away",
		Hidden: true,
		Args:   cli.ExactArgs(1, "the path of the socket"),
		RunE:   func(cmd *cobra.Command, args []string) error { return node.RunSocketHolder(cmd.Context(), args[0]) },
	}
}

// newMirrorCommand returns the command that the daemon starts for each copy of a mirrored volume.
func newMirrorCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "run-mirror DIRECTORY",
		Short:  "Carry the writes of a mirrored volume, also while the daemon is away",
		Hidden: true,
		Args:   cli.ExactArgs(1, "the run directory of the copy"),
		RunE:   func(cmd *cobra.Command, args []string) error { return node.RunMirror(cmd.Context(), args[0]) },
	}
}

// newTryProgramsCommand returns the command that the set-up over ssh runs on each new machine. The set-ups of later
// versions run it too, so its name stays.
func newTryProgramsCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "try-programs",
		Short:  "Find out whether this machine's kernel loads the eBPF programs",
		Hidden: true,
		Args:   cli.NoArgs,
		RunE:   func(*cobra.Command, []string) error { return node.TryPrograms() },
	}
}
