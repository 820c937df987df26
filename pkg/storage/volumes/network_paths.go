package volumes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/mounttable"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// networkFileSystems are the types of file systems that several machines mount at once, as the kernel names them.
var networkFileSystems = []string{
	"nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "beegfs", "gpfs", "gfs2", "ocfs2", "afs", "pvfs2",
	"fuse.glusterfs", "fuse.ceph", "fuse.ceph-fuse", "fuse.sshfs", "fuse.juicefs", "fuse.seaweedfs", "fuse.mfs", "fuse.moosefs",
	"fuse.s3fs", "fuse.rclone", "fuse.gcsfuse",
}

// pathFinder answers feature.CallNetworkPaths and callResolvePaths.
type pathFinder struct {
	// mountTable returns the node's mounts, in the format of /proc/self/mounts.
	mountTable func() ([]byte, error)
	// busy admits one call at a time. A file server that hangs then blocks one thread, and not one for each call.
	busy chan struct{}
}

func newPathFinder() pathFinder {
	return pathFinder{func() ([]byte, error) { return os.ReadFile("/proc/self/mounts") }, make(chan struct{}, 1)}
}

func (f pathFinder) resolvePaths(ctx context.Context, req *api.Paths) (*api.Paths, error) {
	select {
	case f.busy <- struct{}{}:
		defer func() { <-f.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	resolved := &api.Paths{}
	for _, path := range req.Paths {
		resolved.Paths = append(resolved.Paths, resolve(path))
	}
	return resolved, nil
}

func (f pathFinder) networkPaths(ctx context.Context, req *api.Paths) (*api.Paths, error) {
	resolved, err := f.resolvePaths(ctx, req) // first: it makes autofs mount the paths
	if err != nil {
		return nil, err
	}
	table, err := f.mountTable()
	if err != nil {
		return nil, fmt.Errorf("list the node's mounts: %w", err)
	}
	mounts := mounttable.ParseMounts(table)
	found := &api.Paths{}
	for i, path := range req.Paths {
		if slices.Contains(networkFileSystems, fileSystemOf(resolved.Paths[i], mounts)) {
			found.Paths = append(found.Paths, path)
		}
	}
	return found, nil
}

// pathPatience is the time after which a path counts as one on a file server that hangs.
const pathPatience = 2 * time.Second

// MayBeShared returns true unless a path is known to be on one of this machine's own file systems.
func MayBeShared(ctx context.Context, path string) bool {
	result := make(chan bool, 1)
	go func() {
		found, err := newPathFinder().networkPaths(ctx, &api.Paths{Paths: []string{path}})
		result <- err != nil || len(found.Paths) > 0
	}()
	select {
	case shared := <-result:
		return shared
	case <-time.After(pathPatience):
		return true
	}
}

// resolve follows the symbolic links in the part of a path that exists.
func resolve(path string) string {
	path = filepath.Clean(path)
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(resolve(parent), filepath.Base(path))
}

// fileSystemOf returns the type of the innermost mount that has a path. Of two mounts on one point, the later counts.
func fileSystemOf(path string, mounts []mounttable.Mount) (kind string) {
	longest := 0
	for _, mount := range mounts {
		point := strings.TrimSuffix(mount.Point, "/") + "/"
		if strings.HasPrefix(path+"/", point) && len(point) >= longest {
			kind, longest = mount.Type, len(point)
		}
	}
	return kind
}

// pathsInterval is how often the leader asks the nodes about the paths of services.
const pathsInterval = time.Minute

// watchPaths notes which paths are on a network file system, and which nodes have the paths that some lack, until ctx
// ends. A deploy asks the nodes itself. This loop finds the paths of earlier deploys, and what users have changed since.
func watchPaths(ctx context.Context, m *feature.Manager) {
	for pause := firstPathsPause; wait.Sleep(ctx, pause); pause = pathsInterval {
		snap := m.Replica.Snapshot()
		shared := feature.AskPaths(ctx, m, onLocalPaths(snap)...)
		answers := feature.AskDirectories(ctx, m, home.ToWatch(snap))
		if len(shared)+len(answers.Asked) == 0 {
			continue
		}
		_, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
			return append(notePaths(snap, shared), home.PlanAnswers(snap, answers)...), nil
		})
		if err != nil && ctx.Err() == nil {
			m.Log.Warn("cannot note what the nodes say about paths", "err", err)
		}
	}
}

// firstPathsPause is short, because a directory holds its task until it is known to be shared.
const firstPathsPause = 2 * time.Second

// unsharedPaths returns the paths with a service's data that are not noted as shared.
func unsharedPaths(svc *api.Service) []string {
	return slices.DeleteFunc(home.MayBeShared(&svc.Spec), func(path string) bool { return slices.Contains(svc.SharedPaths, path) })
}

// onLocalPaths returns the services with such paths.
func onLocalPaths(snap *api.Snapshot) (specs []api.ServiceSpec) {
	for _, svc := range api.Sorted(snap.Services) {
		if len(unsharedPaths(svc)) > 0 {
			specs = append(specs, svc.Spec)
		}
	}
	return specs
}

// notePaths adds the shared paths to their services. It removes none: a file server may be away for a while.
func notePaths(snap *api.Snapshot, found database.Paths) (changes []api.Change) {
	for _, svc := range api.Sorted(snap.Services) {
		if paths := slices.DeleteFunc(unsharedPaths(svc), func(path string) bool { return !found[path] }); len(paths) > 0 {
			next := *svc
			next.SharedPaths = slices.Concat(paths, svc.SharedPaths)
			changes = append(changes, api.Change{Service: &next})
		}
	}
	return changes
}

// databaseProblems returns the database servers whose files are in danger.
func databaseProblems(snap *api.Snapshot, _ time.Time) []api.Problem {
	return database.Read(snap, nil).Problems()
}
