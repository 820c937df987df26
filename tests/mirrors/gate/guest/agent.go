package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// agent answers the host's requests on the virtio port, several at a time.
func agent([]string) error {
	if err := lockProgram(); err != nil {
		return fmt.Errorf("lock %s: %w", self, err)
	}
	ports, _ := filepath.Glob("/dev/vport*")
	if len(ports) != 1 {
		return fmt.Errorf("want one virtio port, have %q", ports)
	}
	port, err := os.OpenFile(ports[0], os.O_RDWR, 0)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", invitationPort)
	if err != nil {
		return err
	}
	ctx := context.Background()
	go func() { log.Fatal("await invitations: ", serveInvitations(ctx, listener)) }()
	var sending sync.Mutex
	respond := func(r wire.Response) {
		sending.Lock()
		defer sending.Unlock()
		_ = json.NewEncoder(port).Encode(r) // the next read fails too
	}
	respond(wire.Response{})
	for in := json.NewDecoder(port); ; {
		var request wire.Request
		if err := in.Decode(&request); err != nil {
			return err
		}
		go func() { respond(answer(ctx, request)) }()
	}
}

// lockProgram keeps the code of the agent, the writers and the hog in memory. An emulator translates each page again
// that the kernel reads back, so without free memory the load and its measurement would stand still for minutes.
func lockProgram() error {
	f, err := os.Open(self)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	content, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	return unix.Mlock(content)
}

func answer(ctx context.Context, request wire.Request) wire.Response {
	response := wire.Response{ID: request.ID}
	var err error
	switch {
	case request.Call != nil:
		response.Status, err = obey(ctx, *request.Call)
	case request.File != "":
		var content []byte
		content, err = os.ReadFile(request.File)
		response.Output = string(content)
	default:
		response.Output, err = run("sh", "-ec", request.Command)
	}
	if err != nil {
		response.Error = err.Error()
	}
	return response
}
