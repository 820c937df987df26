package docker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// The engine of a lab runs outside of the nodes' network namespaces: its host network is the
// machine's. There, the sandbox of a task with api.NetworkHost enters the node's namespace itself.

// enterCode comes before pauseCode: setns(open(enterPath, O_RDONLY), CLONE_NEWNET). The path follows
// pauseCode.
var enterCode = map[string][]byte{
	"amd64": {
		0xb8, 0x02, 0x00, 0x00, 0x00, // mov eax, 2 (open)
		0x48, 0x8d, 0x3d, 0x1b, 0x00, 0x00, 0x00, // lea rdi, [the path]
		0x31, 0xf6, // xor esi, esi
		0x0f, 0x05, // syscall
		0x89, 0xc7, // mov edi, eax
		0xbe, 0x00, 0x00, 0x00, 0x40, // mov esi, CLONE_NEWNET
		0xb8, 0x34, 0x01, 0x00, 0x00, // mov eax, 308 (setns)
		0x0f, 0x05, // syscall
	},
	"arm64": {
		0x08, 0x07, 0x80, 0xd2, // mov x8, #56 (openat)
		0x60, 0x0c, 0x80, 0x92, // mov x0, AT_FDCWD
		0xe1, 0x01, 0x00, 0x10, // adr x1, the path
		0x02, 0x00, 0x80, 0xd2, // mov x2, #0
		0x03, 0x00, 0x80, 0xd2, // mov x3, #0
		0x01, 0x00, 0x00, 0xd4, // svc #0
		0x01, 0x00, 0xa8, 0xd2, // mov x1, CLONE_NEWNET
		0x88, 0x21, 0x80, 0xd2, // mov x8, #268 (setns)
		0x01, 0x00, 0x00, 0xd4, // svc #0
	},
}

const enterPath = "/netns"

// entersNode reports whether t's sandbox enters the node's network namespace itself.
func (c *Config) entersNode(t *api.Task) bool {
	return c.Lab != "" && t.Spec.NetworkMode == api.NetworkHost
}

// enterNode changes the options of t's sandbox so that it enters the network namespace of this
// process. The returned file must stay open until the sandbox has started.
func (c *Config) enterNode(t *api.Task, opts *client.ContainerCreateOptions) (*os.File, error) {
	prog, err := executable(runtime.GOARCH, slices.Concat(enterCode[runtime.GOARCH], pauseCode[runtime.GOARCH], []byte(enterPath+"\x00")))
	if err != nil {
		return nil, err
	}
	path := filepath.Join(c.taskDir(t.ID), "enter")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	if err := os.WriteFile(path, prog, 0o755); err != nil {
		return nil, err
	}
	ns, err := os.Open("/proc/thread-self/ns/net") // /proc/self is the main thread, which may be elsewhere
	if err != nil {
		return nil, err
	}
	opts.Config.Entrypoint = []string{"/enter"}
	opts.HostConfig.CapAdd = []string{"SYS_ADMIN"}
	opts.HostConfig.Mounts = []mount.Mount{
		{Type: mount.TypeBind, Source: path, Target: "/enter", ReadOnly: true},
		{Type: mount.TypeBind, Source: fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd()), Target: enterPath},
	}
	return ns, nil
}

// awaitNode waits until a sandbox has entered the network namespace of this process.
func awaitNode(ctx context.Context, netns string) error {
	const patience = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		own, err := os.Stat("/proc/thread-self/ns/net")
		if err != nil {
			return err
		}
		if is, err := os.Stat(netns); err != nil || os.SameFile(own, is) {
			return err
		}
		if !wait.Sleep(ctx, time.Millisecond) {
			return fmt.Errorf("the sandbox has not entered the node's network namespace: %w", ctx.Err())
		}
	}
}
