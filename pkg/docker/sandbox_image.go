package docker

import (
	"bytes"
	"context"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"runtime"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/docker/images"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
	"github.com/orch-dev/orch/pkg/docker/internal/imagetar"
)

// sandboxImage is built by this package, so that no registry is needed. New content needs a
// new tag.
const sandboxImage = "orch/sandbox:1"

// pauseCode is the sandbox's program: it waits for signals forever. PID 1 of a PID
// namespace has no default signal actions, so only SIGKILL ends it. It has no children to
// reap, because the application has a PID namespace of its own.
var pauseCode = map[string][]byte{
	"amd64": {
		0xb8, 0x22, 0x00, 0x00, 0x00, // mov eax, 34 (pause)
		0x0f, 0x05, // syscall
		0xeb, 0xf7, // jmp back to the mov
	},
	// arm64 has no pause system call: ppoll(NULL, 0, NULL, NULL, 0).
	"arm64": {
		0x00, 0x00, 0x80, 0xd2, // mov x0, #0
		0x01, 0x00, 0x80, 0xd2, // mov x1, #0
		0x02, 0x00, 0x80, 0xd2, // mov x2, #0
		0x03, 0x00, 0x80, 0xd2, // mov x3, #0
		0x04, 0x00, 0x80, 0xd2, // mov x4, #0
		0x28, 0x09, 0x80, 0xd2, // mov x8, #73 (ppoll)
		0x01, 0x00, 0x00, 0xd4, // svc #0
		0xf9, 0xff, 0xff, 0x17, // b back to the first mov
	},
}

var elfMachine = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}

// executable returns a static executable with one segment for headers and code (see elf(5)).
func executable(arch string, code []byte) ([]byte, error) {
	if _, ok := elfMachine[arch]; !ok {
		return nil, fmt.Errorf("no sandbox program for architecture %s", arch)
	}
	const base, headers = 0x400000, 64 + 56 // ELF header, one program header
	size := uint64(headers + len(code))
	head, err := binary.Append(nil, binary.LittleEndian, struct {
		elf.Header64
		elf.Prog64
	}{
		elf.Header64{
			Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, // 64 bit, little endian, version 1
			Type:  uint16(elf.ET_EXEC), Machine: uint16(elfMachine[arch]), Version: 1, Entry: base + headers,
			Phoff: 64, Ehsize: 64, Phentsize: 56, Phnum: 1,
		},
		elf.Prog64{
			Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_X), Vaddr: base, Paddr: base, Filesz: size, Memsz: size,
			Align: 0x10000, // the largest page of arm64
		},
	})
	return append(head, code...), err
}

// EnsureSandboxImage loads the image of sandboxes unless the engine has it.
func (e *Engine) EnsureSandboxImage(ctx context.Context) error {
	e.loadImage.Lock()
	defer e.loadImage.Unlock()
	return loadSandboxImage(ctx, e.Images, e.sandboxImage, runtime.GOARCH)
}

// LoadIdleImage gives an engine for arch an image whose program waits until SIGKILL, and returns the image's name.
func LoadIdleImage(ctx context.Context, store *images.Store, arch string) (string, error) {
	return sandboxImage, loadSandboxImage(ctx, store, sandboxImage, arch)
}

func loadSandboxImage(ctx context.Context, store *images.Store, name, arch string) error {
	if _, err := store.Connection().Client().ImageInspect(ctx, name); err == nil {
		return nil
	}
	prog, err := executable(arch, pauseCode[arch])
	if err != nil {
		return err
	}
	archive, err := imagetar.Image(name, arch,
		map[string]any{"Entrypoint": []string{"/pause"}}, []imagetar.File{{Name: "pause", Mode: 0o755, Data: prog}})
	if err != nil {
		return err
	}
	return dockerd.Wrap("load image "+name, store.Connection().Load(ctx, bytes.NewReader(archive)))
}

// RemoveSandboxImage removes the image unless containers of other nodes on this engine use
// it.
func (e *Engine) RemoveSandboxImage(ctx context.Context) error {
	_, err := e.cli().ImageRemove(ctx, e.sandboxImage, client.ImageRemoveOptions{})
	if cerrdefs.IsConflict(err) || cerrdefs.IsNotFound(err) {
		return nil
	}
	return dockerd.Wrap("remove image "+e.sandboxImage, err)
}
