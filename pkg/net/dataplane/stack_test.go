package dataplane

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/tests/need"
)

// Before Linux 6.8, a program and the functions that it calls share 512 bytes of stack, with
// each frame rounded up. This kernel may allow more, but reports the depths.
func TestStackOfOlderKernels(t *testing.T) {
	need.BPF(t)
	const limit, granule = 512, 32
	spec, err := prepareSpec(Config{LoadSpec: LoadKeepingMarks}.withDefaults(), 1)
	if err != nil {
		t.Fatal(err)
	}
	opts := ebpf.CollectionOptions{Programs: ebpf.ProgramOptions{LogLevel: ebpf.LogLevelStats}}
	all, err := ebpf.NewCollectionWithOptions(spec, opts)
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	checked := 0
	for name, program := range all.Programs {
		var functions []string // in the order of the depths
		calls := make(map[string][]string)
		for _, ins := range spec.Programs[name].Instructions {
			if ins.Symbol() != "" {
				functions = append(functions, ins.Symbol())
			}
			if ins.IsFunctionCall() {
				caller := functions[len(functions)-1]
				calls[caller] = append(calls[caller], ins.Reference())
			}
		}
		depths := stackDepths(program.VerifierLog, functions)
		if depths[name] == "" {
			t.Logf("%s: the kernel reports the stack of some of %d functions only:\n%s", name, len(functions), program.VerifierLog)
			continue
		}
		var deepest func(function string) (int, string)
		deepest = func(function string) (depth int, way string) {
			own, err := strconv.Atoi(cmp.Or(depths[function], "0")) // the kernel omits a function that is never called
			if err != nil {
				t.Fatal(err)
			}
			for _, called := range calls[function] {
				if d, w := deepest(called); d > depth {
					depth, way = d, " -> "+w
				}
			}
			return depth + (max(own, 1)+granule-1)/granule*granule, function + " " + strconv.Itoa(own) + way
		}
		checked++
		depth, way := deepest(name)
		t.Logf("%s: %d bytes: %s", name, depth, way)
		if depth > limit {
			t.Errorf("%s uses %d bytes of stack, %d are allowed: %s", name, depth, limit, way)
		}
	}
	if checked == 0 {
		t.Skip("the kernel does not report the stack of each function")
	}
}

// stackLine is the line that newer kernels print for each function.
var stackLine = regexp.MustCompile(`(?m)^subprog \d+ \((\w+)\) .* stack (\d+)$`)

// stackDepths returns the bytes of stack by function. Older kernels print only a sum, such as
// "stack depth 352+136+40". It is useless if they have omitted a function, and the result is then empty.
func stackDepths(log string, functions []string) map[string]string {
	depths := make(map[string]string)
	for _, line := range stackLine.FindAllStringSubmatch(log, -1) {
		depths[line[1]] = line[2]
	}
	_, sum, _ := strings.Cut(log, "stack depth ")
	sum, _, _ = strings.Cut(sum, "\n")
	if terms := strings.Split(sum, "+"); len(depths) == 0 && len(terms) == len(functions) {
		for i, term := range terms {
			depths[functions[i]] = term
		}
	}
	return depths
}

// The verifier's work delays a node's start, by seconds on a small machine. Other kernels'
// verifiers do several times as much, and refuse a program after a million instructions.
func TestVerifierWork(t *testing.T) {
	need.BPF(t)
	const limit = 100_000
	spec, err := prepareSpec(Config{LoadSpec: LoadKeepingMarks}.withDefaults(), 1)
	if err != nil {
		t.Fatal(err)
	}
	all, err := ebpf.NewCollection(spec)
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	for name, program := range all.Programs {
		info, err := program.Info()
		if err != nil {
			t.Fatal(err)
		}
		verified, known := info.VerifiedInstructions()
		if !known {
			t.Skip("the kernel does not report the verifier's work (before Linux 5.16)")
		}
		t.Logf("%s: %d instructions", name, verified)
		if verified > limit {
			t.Errorf("%s: the verifier followed %d instructions, want at most %d", name, verified, limit)
		}
	}
}
