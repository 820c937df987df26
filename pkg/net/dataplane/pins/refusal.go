package pins

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/rlimit"
	"golang.org/x/sys/unix"
)

// verifierLines is how many lines of the verifier's log an error has. The set-up over ssh shows eight lines of an error.
const verifierLines = 6

// Explain adds the cause and the remedy to the error of a program or a map that the kernel has refused. The thread
// that got the error must call it, because the cause may be that thread's privileges.
func Explain(err error) error {
	kernel := "unknown"
	var uts unix.Utsname
	if unix.Uname(&uts) == nil {
		kernel = unix.ByteSliceToString(uts.Release[:])
	}
	var log []string
	if refused, ok := errors.AsType[*ebpf.VerifierError](err); ok {
		log = refused.Log
	}
	if why := causeOf(err, log); why != "" {
		if errors.Is(err, unix.EPERM) && len(log) == 0 { // the library's text blames the limit of locked memory for each EPERM
			err = unix.EPERM
		}
		return fmt.Errorf("kernel %s does not load orch's eBPF programs, because %s (%w)", kernel, why, err)
	}
	if len(log) == 0 {
		return fmt.Errorf("kernel %s does not load orch's eBPF programs: %w", kernel, err)
	}
	last := strings.Join(log[max(0, len(log)-verifierLines):], "\n\t")
	return fmt.Errorf("kernel %s does not load orch's eBPF programs, because its verifier refuses one: install a newer kernel, "+
		"and report this error to orch's maintainers (%w). The verifier's last lines:\n\t%s", kernel, err, last)
}

// causeOf returns a cause with its remedy, or "" if only the verifier's log or the error itself tells the cause.
func causeOf(err error, log []string) string {
	// The library's own probes may have hidden the first error, so the system call is asked again.
	if !hasSystemCall() {
		if hasSeccompFilter() {
			return "a seccomp filter hides the system call bpf, or the kernel lacks CONFIG_BPF_SYSCALL: run orch without that filter"
		}
		return "it was built without CONFIG_BPF_SYSCALL: install a kernel with that option"
	}
	if inUserNamespace() {
		return "orch runs in a user namespace, as in an unprivileged container: use a virtual or a real machine"
	}
	if missing := missingCapabilities(); len(missing) > 0 {
		return "orch lacks " + strings.Join(missing, ", ") + ": run it as root, with all capabilities"
	}
	if errors.Is(err, unix.ENOMEM) {
		return "memory is short: free some, or lower the daemon's --max-flows"
	}
	if helper := missingHelper(log); helper != "" {
		return "it lacks the helper function " + helper + ": install a distribution's kernel of Linux 5.10 or newer"
	}
	if errors.Is(err, os.ErrPermission) && len(log) == 0 {
		return whyForbidden()
	}
	if errors.Is(err, ebpf.ErrNotSupported) {
		return "it lacks a feature: install a distribution's kernel of Linux 5.10 or newer"
	}
	return ""
}

func hasSystemCall() bool {
	const noSuchCommand = 1 << 20
	_, _, errno := unix.Syscall(unix.SYS_BPF, noSuchCommand, 0, 0)
	return errno != unix.ENOSYS
}

func hasSeccompFilter() bool {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	return err == nil && mode == unix.SECCOMP_MODE_FILTER
}

// inUserNamespace reports whether the process is outside the first user namespace. Its capabilities then do not count for eBPF.
func inUserNamespace() bool {
	const first = 0xEFFFFFFD // PROC_USER_INIT_INO of linux/proc_ns.h
	var namespace unix.Stat_t
	return unix.Stat("/proc/self/ns/user", &namespace) == nil && namespace.Ino != first
}

// missingCapabilities names the capabilities that the thread needs for orch's programs, and does not have.
func missingCapabilities() (missing []string) {
	var sets [2]unix.CapUserData
	if unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]) != nil {
		return nil
	}
	has := func(capability int) bool { return sets[capability/32].Effective&(1<<(capability%32)) != 0 }
	if has(unix.CAP_SYS_ADMIN) { // it includes the others
		return nil
	}
	for _, c := range []struct {
		name   string
		number int
	}{{"CAP_BPF", unix.CAP_BPF}, {"CAP_NET_ADMIN", unix.CAP_NET_ADMIN}, {"CAP_PERFMON", unix.CAP_PERFMON}} {
		if !has(c.number) {
			missing = append(missing, c.name)
		}
	}
	return missing
}

// unknownHelper matches the verifier's three ways to refuse a call, such as "invalid func unknown#155".
var unknownHelper = regexp.MustCompile(`(?:invalid func|unknown func|cannot use helper) \w+#(\d+)`)

// missingHelper returns the name and the number of the helper function at which the verifier has stopped, or "".
func missingHelper(log []string) string {
	match := unknownHelper.FindStringSubmatch(strings.Join(log[max(0, len(log)-verifierLines):], "\n"))
	if match == nil {
		return ""
	}
	number, _ := strconv.ParseInt(match[1], 10, 32)
	return fmt.Sprintf("%s (number %d)", strings.TrimPrefix(asm.BuiltinFunc(number).String(), "Fn"), number)
}

// whyForbidden explains a refusal of a privileged thread that came before the verifier. The kernel does not say which
// policy has refused, so the result lists those that are in force.
func whyForbidden() string {
	if rlimit.RemoveMemlock() != nil && !hasUnlimitedMemlock() && mayCallBPF() {
		return "orch may lock too little memory: start it with `ulimit -l unlimited`, or LimitMEMLOCK=infinity"
	}
	var policies []string
	if hasSeccompFilter() {
		policies = append(policies, "a seccomp filter")
	}
	if mode := lockdown(); mode != "" {
		policies = append(policies, "the kernel's lockdown in the mode "+mode)
	}
	label, _ := os.ReadFile("/proc/thread-self/attr/current") // missing without a security module
	if name := strings.Trim(string(label), "\x00\n"); name != "" && name != "unconfined" && name != "kernel" {
		policies = append(policies, "the SELinux or AppArmor label "+name)
	}
	const forbidden = "a security policy forbids it"
	if len(policies) == 0 {
		return forbidden + ": look for a denial in `journalctl -k`"
	}
	return forbidden + ". In force: " + strings.Join(policies, ", ") + ". Allow the system call bpf for orch"
}

func hasUnlimitedMemlock() bool {
	var limit unix.Rlimit
	return unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil && limit.Cur == unix.RLIM_INFINITY
}

// mayCallBPF reports whether a call that needs no memory gets past the security policies.
func mayCallBPF() bool {
	_, err := ebpf.MapGetNextID(0)
	return !errors.Is(err, os.ErrPermission)
}

// lockdown returns the mode of the kernel's lockdown, or "" if there is none.
func lockdown() string {
	modes, _ := os.ReadFile("/sys/kernel/security/lockdown") // such as "none [integrity] confidentiality"; missing without the option
	_, rest, _ := strings.Cut(string(modes), "[")
	mode, _, _ := strings.Cut(rest, "]")
	if mode == "none" {
		return ""
	}
	return mode
}
