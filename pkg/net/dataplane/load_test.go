package dataplane

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/tests/need"
)

// If the kernel refuses a program or a map, the daemon's error and that of the trial name the kernel and the one cause.
func TestRefusedProgram(t *testing.T) {
	need.BPF(t)
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		t.Fatal(err)
	}
	const unknownHelper = asm.BuiltinFunc(9999)
	for name, c := range map[string]struct {
		spoil func(*ebpf.CollectionSpec)
		want  []string
	}{
		"an unset result": {
			func(s *ebpf.CollectionSpec) { replaceAll(s, asm.Return()) },
			[]string{"because its verifier refuses one", "last lines:\n", "R0 !read_ok"},
		},
		"an unknown helper": {
			func(s *ebpf.CollectionSpec) { replaceAll(s, unknownHelper.Call(), asm.Return()) },
			[]string{"because it lacks the helper function", "number 9999"},
		},
		"a map of 64 TiB": {
			func(s *ebpf.CollectionSpec) {
				s.Maps[bpf.OrchMapExamples] = &ebpf.MapSpec{Name: bpf.OrchMapExamples, Type: ebpf.Array, KeySize: 4, ValueSize: 1 << 20, MaxEntries: 1 << 26}
			},
			[]string{"because memory is short", "examples"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			original := loadSpec
			defer UseSpec(func() (*ebpf.CollectionSpec, error) {
				spec, err := original()
				if err == nil {
					c.spoil(spec)
				}
				return spec, err
			})()
			spec, err := prepareSpec(smallConfig.withDefaults(), 1)
			if err != nil {
				t.Fatal(err)
			}
			_, opened := openSet(t, spec)
			for _, err := range []error{opened, TryPrograms()} {
				mustSay(t, err, append(c.want, "kernel "+unix.ByteSliceToString(uts.Release[:]))...)
			}
		})
	}
}

// replaceAll gives each program the same instructions.
func replaceAll(spec *ebpf.CollectionSpec, code ...asm.Instruction) {
	for _, program := range spec.Programs {
		program.Instructions = code
	}
}

func mustSay(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("there is no error, want one with %q", parts)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error does not contain %q:\n%v", part, err)
		}
	}
}

func TestTryPrograms(t *testing.T) {
	need.BPF(t)
	if err := TryPrograms(); err != nil {
		t.Error(err)
	}
	program, err := ebpf.NewProgram(dropAll())
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if err := tryFilter(program); err != nil { // a kernel with TCX has skipped this
		t.Error(err)
	}
}

// Each case runs in a process of its own, because the library remembers what its probes have found.
func TestRefusedProcess(t *testing.T) {
	need.BPF(t)
	const variable = "ORCH_TEST_RESTRICTION"
	cases := map[string]struct {
		restrict   func() error // the calling thread
		namespaces uintptr
		want       string
	}{
		"no capabilities":  {restrict: dropCapabilities, want: "because orch lacks CAP_BPF, CAP_NET_ADMIN, CAP_PERFMON: run it as root"},
		"a user namespace": {restrict: func() error { return nil }, namespaces: unix.CLONE_NEWUSER, want: "because orch runs in a user namespace"},
		"a hidden call":    {restrict: func() error { return failBPF(unix.ENOSYS) }, want: "because a seccomp filter hides the system call bpf"},
		"a forbidden call": {restrict: func() error { return failBPF(unix.EPERM) }, want: "because a security policy forbids it. In force: a seccomp filter"},
	}
	if c, isChild := cases[os.Getenv(variable)]; isChild {
		runtime.LockOSThread()
		if err := c.restrict(); err != nil {
			t.Fatal(err)
		}
		err := TryPrograms()
		mustSay(t, err, c.want)
		if strings.Contains(err.Error(), "MEMLOCK") {
			t.Errorf("the error names a second cause: %v", err)
		}
		return
	}
	for name, c := range cases {
		child := exec.Command(os.Args[0], "-test.run=^TestRefusedProcess$")
		child.Env = append(os.Environ(), variable+"="+name)
		child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: c.namespaces}
		if c.namespaces != 0 {
			root := []syscall.SysProcIDMap{{Size: 1}}
			child.SysProcAttr.UidMappings = root
			child.SysProcAttr.GidMappings = root
		}
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

func dropCapabilities() error {
	var none [2]unix.CapUserData
	return unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
}

// failBPF makes the calling thread's system call bpf fail, as the seccomp filter of a container does.
func failBPF(errno unix.Errno) error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_BPF, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, failed := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); failed != 0 {
		return failed
	}
	return nil
}
