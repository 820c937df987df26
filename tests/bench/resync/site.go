package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

const (
	volumeName  = "resync_data"
	composeFile = `services:
  task:
    image: %s
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname != n1]}}
volumes:
  data: {x-orch: {copies: 2, size: %dm, flush: %s}}
`
)

// copyNodes have the two copies. n1 gets the commands, and is never cut.
var copyNodes = []string{"n2", "n3"}

// site is a lab with one mirrored volume, which has one large file.
type site struct {
	*stack.Cluster
	engine        *client.Client
	data          int64 // bytes
	flushesAlways bool

	primary, second string
	writes          int // the number of a write is its seed
	lastMissed      int // the last write to missedExtent
}

func (s *site) deploy(ctx context.Context) error {
	flush := "self"
	if s.flushesAlways {
		flush = "always"
	}
	size := s.data/mib*11/10 + 256
	return s.Deploy(ctx, "resync", fmt.Sprintf(composeFile, programs.Image("v1"), size, flush))
}

// awaitRest waits for two current copies, and notes their nodes.
func (s *site) awaitRest(ctx context.Context) (err error) {
	s.primary, s.second, err = s.Mirrored(ctx, volumeName)
	return err
}

// file returns the path of the volume's file on a node that has it mounted.
func (s *site) file(ctx context.Context, node string) (string, error) {
	labels := make(client.Filters).Add("label", docker.LabelLab+"="+stack.Name, docker.LabelLabNode+"="+node)
	list, err := s.engine.VolumeList(ctx, client.VolumeListOptions{Filters: labels})
	if err != nil {
		return "", err
	}
	if len(list.Items) != 1 {
		return "", fmt.Errorf("the engine has %d volumes of %s, want one", len(list.Items), node)
	}
	return filepath.Join(list.Items[0].Mountpoint, "file"), nil
}

// write gives an extent of the file new content.
func (s *site) write(ctx context.Context, e extent) error {
	path, err := s.file(ctx, s.primary)
	if err != nil {
		return err
	}
	s.writes++
	if e == missedExtent {
		s.lastMissed = s.writes
	}
	return writeNoise(ctx, path, e, s.writes)
}

// check fails unless a new primary has the change that it has missed as the second copy.
func (s *site) check(ctx context.Context, node string) error {
	path, err := s.file(ctx, node)
	if err != nil {
		return err
	}
	return checkNoise(path, missedExtent, s.lastMissed)
}

// copyOn returns a node's copy. The benchmark only asks it.
func (s *site) copyOn(node string) *blockdev.Volume {
	n, _ := s.Find(node) // the lab has each of copyNodes
	host := blockdev.Host{StateDir: filepath.Join(n.StateDir, "mirrors"), RunDir: filepath.Join(n.RunDir, "mirrors")}
	return host.Volume(volumeName)
}

// epochOn returns the epoch of a node's note; 0 if it has none.
func (s *site) epochOn(node string) uint64 {
	note, _ := s.copyOn(node).Note()
	return note.Epoch
}

// mountOn returns a condition that holds when a node has mounted the volume, after this call.
func (s *site) mountOn(node string) func() bool {
	v, before := s.copyOn(node), s.epochOn(node)
	return func() bool {
		note, _ := v.Note()
		status, err := v.Status()
		return err == nil && note.Primary && status.Epoch > before && status.State != blockdev.Starting
	}
}

// invitationOf returns a condition that holds when a node has accepted an invitation, after this call.
func (s *site) invitationOf(node string) func() bool {
	before := s.epochOn(node)
	return func() bool { return s.epochOn(node) > before }
}

// isMirrored reports whether a node is a primary whose join has ended. Unlike isCurrent, it causes no traffic.
func (s *site) isMirrored(node string) bool {
	status, err := s.copyOn(node).Status()
	return err == nil && status.State == blockdev.Mirrored
}

// isCurrent reports whether the managers have both copies as current.
func (s *site) isCurrent(ctx context.Context) bool {
	nodes, _ := s.Copies(ctx, volumeName) // an error leaves no nodes
	return nodes[api.CopyCurrent] != "" && nodes[api.CopyMirror] != ""
}

// sent returns the bytes that the two copies' nodes have put on the wire, with all headers and Raft's messages.
func (s *site) sent() (bytes int64, _ error) {
	for _, node := range copyNodes {
		err := s.In(node, func() error {
			link, err := netlink.LinkByName("eth0")
			if err == nil {
				bytes += int64(link.Attrs().Statistics.TxBytes)
			}
			return err
		})
		if err != nil {
			return 0, fmt.Errorf("read the counters of %s: %w", node, err)
		}
	}
	return bytes, nil
}

// await returns within 10 ms of the moment at which a condition holds.
func await(ctx context.Context, what string, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	if !wait.Poll(ctx, 10*time.Millisecond, holds) {
		return fmt.Errorf("wait until %s: %w", what, context.Cause(ctx))
	}
	return nil
}
