package dataplane

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/tests/need"
)

// work is what programs have executed.
type work struct {
	Hash, Array  int // lookups; a trie counts as a hash map
	Writes       int // updates and deletions in maps
	Clock        int
	Helpers      int // all other calls of the kernel
	Atomics      int
	Instructions int
}

func (w *work) add(other work, times int) {
	w.Hash += times * other.Hash
	w.Array += times * other.Array
	w.Writes += times * other.Writes
	w.Clock += times * other.Clock
	w.Helpers += times * other.Helpers
	w.Atomics += times * other.Atomics
	w.Instructions += times * other.Instructions
}

// A meter counts the work of programs that run on one CPU. It adds a counter to each basic block, and gives the
// programs a clock that stands still. So the counts depend only on the programs, the maps and the packets.
type meter struct {
	t        *testing.T
	counters *ebpf.Map // one value, with a uint32 for each block
	blocks   []work    // of one pass
	clock    *ebpf.Map // one value: uptime
	uptime   time.Duration
}

const mostBlocks = 1 << 15

func newMeter(t *testing.T) *meter {
	t.Helper()
	newValue := func(size uint32) *ebpf.Map {
		value, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Array, KeySize: 4, ValueSize: size, MaxEntries: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { value.Close() })
		return value
	}
	m := &meter{t: t, counters: newValue(4 * mostBlocks), clock: newValue(8)}
	m.advance(time.Hour)
	return m
}

// advance moves the programs' clock.
func (m *meter) advance(by time.Duration) {
	m.t.Helper()
	m.uptime += by
	if err := m.clock.Put(uint32(0), m.uptime); err != nil {
		m.t.Fatal(err)
	}
}

// take returns the work since its last call.
func (m *meter) take() (sum work) {
	m.t.Helper()
	passes, err := m.counters.LookupBytes(uint32(0))
	if err != nil {
		m.t.Fatal(err)
	}
	for i, block := range m.blocks {
		sum.add(block, int(binary.NativeEndian.Uint32(passes[4*i:])))
	}
	if err := m.counters.Put(uint32(0), make([]byte, len(passes))); err != nil {
		m.t.Fatal(err)
	}
	return sum
}

// instrument makes all programs of a spec count.
func (m *meter) instrument(spec *ebpf.CollectionSpec) {
	m.t.Helper()
	for _, program := range spec.Programs {
		code := newListing(program.Instructions)
		program.Instructions = nil
		for _, b := range code.blocks() {
			program.Instructions = append(program.Instructions, m.counting(code, b, code.workOf(b, spec.Maps))...)
		}
	}
}

// counting returns the instructions of a block with its counter. The counter needs two registers whose values are dead,
// because the programs have no stack to spare. With one, it counts at most one pass. With none, the block is left out.
// That may hide a few instructions, but no other work.
func (m *meter) counting(code *listing, b block, each work) asm.Instructions {
	m.t.Helper()
	at, dead := code.mostDead(b)
	if dead.count() < 2 && each != (work{Instructions: each.Instructions}) {
		m.t.Fatalf("no room for a counter in\n%v", code.Instructions[b.from:b.to])
	}
	var out asm.Instructions
	for i := b.from; i <= b.to; i++ {
		if i == at {
			out = append(out, m.increment(dead, each)...)
		}
		if i < b.to {
			out = append(out, m.withOwnClock(code.movable(i))...)
		}
	}
	out[0] = out[0].WithSymbol(code.label(b.from))
	return out
}

// withOwnClock replaces a call of the kernel's clock.
func (m *meter) withOwnClock(ins asm.Instruction) asm.Instructions {
	if !readsClock(ins) {
		return asm.Instructions{ins}
	}
	find := asm.LoadMapValue(asm.R0, m.clock.FD(), 0).WithMetadata(ins.Metadata)
	return asm.Instructions{find, asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord)}
}

// increment returns instructions that count a pass through a new block.
func (m *meter) increment(dead registers, each work) asm.Instructions {
	if dead == 0 {
		return nil
	}
	counter := dead.first()
	find := asm.LoadMapValue(counter, m.counters.FD(), uint32(4*len(m.blocks)))
	m.blocks = append(m.blocks, each)
	if dead.count() == 1 {
		return asm.Instructions{find, asm.StoreImm(counter, 0, 1, asm.Word)}
	}
	value := (dead &^ register(counter)).first()
	return asm.Instructions{find, asm.LoadMem(value, counter, 0, asm.Word), asm.Add.Imm(value, 1), asm.StoreMem(counter, 0, value, asm.Word)}
}

// registers is a set of registers.
type registers uint16

const (
	arguments registers = 0b00_0011_1110 // R1 to R5
	writable  registers = 0b11_1111_1111 // R0 to R9
)

func register(r asm.Register) registers { return 1 << r }
func (r registers) count() int          { return bits.OnesCount16(uint16(r)) }
func (r registers) first() asm.Register { return asm.Register(bits.TrailingZeros16(uint16(r))) }

// registersOf returns the registers that an instruction may read, and the registers that it overwrites.
func registersOf(ins asm.Instruction) (reads, overwrites registers) {
	op, class := ins.OpCode, ins.OpCode.Class()
	dst, src := register(ins.Dst), register(ins.Src)
	hasImmediate := op.Source() != asm.RegSource || op.ALUOp() == asm.Swap
	if (class.IsALU() || class.IsJump()) && hasImmediate {
		src = 0
	}
	switch {
	case class == asm.LdClass:
		return 0, dst
	case class == asm.LdXClass, op.ALUOp() == asm.Mov:
		return src, dst
	case class == asm.StClass:
		return dst, 0
	case op.JumpOp() == asm.Call:
		return arguments, arguments | register(asm.R0)
	case op.JumpOp() == asm.Exit:
		return register(asm.R0), 0
	case op.JumpOp() == asm.Ja:
		return 0, 0
	}
	return dst | src, 0
}

// A listing is a program with its control flow.
type listing struct {
	asm.Instructions
	targets map[int]int // of the branches, by index
	live    []registers // before each instruction
}

// A block is a basic block: the instructions with an index in [from, to). Only its last instruction can branch.
type block struct{ from, to int }

func newListing(code asm.Instructions) *listing {
	l := &listing{Instructions: code, targets: map[int]int{}, live: make([]registers, len(code)+1)}
	indexAt := map[asm.RawInstructionOffset]int{}
	for it := code.Iterate(); it.Next(); {
		indexAt[it.Offset] = it.Index
	}
	for it := code.Iterate(); it.Next(); {
		if op := it.Ins.OpCode.JumpOp(); op != asm.InvalidJumpOp && op != asm.Call && op != asm.Exit {
			l.targets[it.Index] = indexAt[it.Offset+1+asm.RawInstructionOffset(it.Ins.Offset)]
		}
	}
	for l.spreadLiveness() {
	}
	return l
}

// spreadLiveness goes through the program backwards once. It reports whether it has found more live registers.
func (l *listing) spreadLiveness() (found bool) {
	for i, ins := range slices.Backward(l.Instructions) {
		var after registers
		if op := ins.OpCode.JumpOp(); op != asm.Exit && op != asm.Ja {
			after = l.live[i+1]
		}
		if target, isBranch := l.targets[i]; isBranch {
			after |= l.live[target]
		}
		reads, overwrites := registersOf(ins)
		before := after&^overwrites | reads
		found = found || before != l.live[i]
		l.live[i] = before
	}
	return found
}

// leaves reports whether the next instruction may not run after this one.
func (l *listing) leaves(i int) bool {
	_, isBranch := l.targets[i]
	return isBranch || l.Instructions[i].OpCode.JumpOp() == asm.Exit
}

func (l *listing) blocks() (all []block) {
	isTarget := map[int]bool{}
	for _, target := range l.targets {
		isTarget[target] = true
	}
	from := 0
	for i := range l.Instructions {
		if l.leaves(i) || isTarget[i+1] {
			all = append(all, block{from, i + 1})
			from = i + 1
		}
	}
	return all
}

// mostDead returns the place in a block that has the most dead registers, and these.
func (l *listing) mostDead(b block) (at int, dead registers) {
	first, last := b.from, b.to
	if l.Instructions[first].Symbol() != "" { // a function's first instruction carries its type
		first++
	}
	if l.leaves(b.to - 1) {
		last--
	}
	at = b.from
	for i := first; i <= last; i++ {
		if here := writable &^ l.live[i]; here.count() > dead.count() {
			at, dead = i, here
		}
	}
	return at, dead
}

// label names the block that begins with an instruction.
func (l *listing) label(i int) string {
	if function := l.Instructions[i].Symbol(); function != "" {
		return function
	}
	return fmt.Sprint("block", i)
}

// movable returns an instruction in a form that works at any offset: a branch leads to a label.
func (l *listing) movable(i int) asm.Instruction {
	ins := l.Instructions[i]
	if target, isBranch := l.targets[i]; isBranch {
		ins.Offset = -1
		return ins.WithReference(l.label(target))
	}
	return ins
}

func calls(ins asm.Instruction, helpers ...asm.BuiltinFunc) bool {
	return ins.IsBuiltinCall() && slices.Contains(helpers, asm.BuiltinFunc(ins.Constant))
}

func readsClock(ins asm.Instruction) bool {
	return calls(ins, asm.FnKtimeGetCoarseNs, asm.FnKtimeGetNs)
}

// workOf returns the work of one pass through a block.
func (l *listing) workOf(b block, maps map[string]*ebpf.MapSpec) work {
	w := work{Instructions: b.to - b.from}
	for i := b.from; i < b.to; i++ {
		switch ins := l.Instructions[i]; {
		case ins.OpCode.Class() == asm.StXClass && ins.OpCode.Mode() == asm.AtomicMode:
			w.Atomics++
		case calls(ins, asm.FnMapLookupElem) && l.followsArray(i, maps):
			w.Array++
		case calls(ins, asm.FnMapLookupElem):
			w.Hash++
		case calls(ins, asm.FnMapUpdateElem, asm.FnMapDeleteElem):
			w.Writes++
		case readsClock(ins):
			w.Clock++
		case ins.IsBuiltinCall():
			w.Helpers++
		}
	}
	return w
}

// followsArray reports whether the last map before an instruction is an array. Where a lookup has a choice of maps,
// these are of one kind. So are an array of maps and its inner maps.
func (l *listing) followsArray(i int, maps map[string]*ebpf.MapSpec) bool {
	for _, ins := range slices.Backward(l.Instructions[:i]) {
		if m := maps[ins.Reference()]; m != nil && ins.Src == asm.PseudoMapFD {
			return slices.Contains([]ebpf.MapType{ebpf.Array, ebpf.PerCPUArray, ebpf.ArrayOfMaps}, m.Type)
		}
	}
	return false
}

// The meter agrees with a count by hand, also in a loop.
func TestMeter(t *testing.T) {
	need.BPF(t)
	const key, rounds = -4, 3
	branch := func(ins asm.Instruction, offset int16) asm.Instruction {
		ins.Offset = offset
		return ins
	}
	lookUp := func(name string) asm.Instructions {
		return asm.Instructions{
			asm.LoadMapPtr(asm.R1, 0).WithReference(name), // takes two places
			asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, key), asm.FnMapLookupElem.Call(),
		}
	}
	code := slices.Concat(
		asm.Instructions{asm.StoreImm(asm.RFP, key, 0, asm.Word), asm.Mov.Imm(asm.R6, rounds)},
		lookUp("hash"),
		asm.Instructions{asm.Sub.Imm(asm.R6, 1), branch(asm.JNE.Imm(asm.R6, 0, ""), -7)},
		lookUp("array"),
		asm.Instructions{
			branch(asm.JEq.Imm(asm.R0, 0, ""), 2), asm.Mov.Imm(asm.R1, 1), asm.StoreXAdd(asm.R0, asm.R1, asm.Word),
			asm.FnKtimeGetNs.Call(), asm.FnGetPrandomU32.Call(), asm.Mov.Imm(asm.R0, 0), asm.Return(),
		})
	spec := &ebpf.CollectionSpec{
		Maps: map[string]*ebpf.MapSpec{
			"hash":  {Type: ebpf.Hash, KeySize: 4, ValueSize: 4, MaxEntries: 1},
			"array": {Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1},
		},
		Programs: map[string]*ebpf.ProgramSpec{"known": {Type: ebpf.SchedCLS, License: "GPL", Instructions: code}},
	}
	m := newMeter(t)
	m.instrument(spec)
	loaded, err := ebpf.NewCollection(spec)
	if err != nil {
		t.Fatal(err)
	}
	defer loaded.Close()
	if _, _, err := loaded.Programs["known"].Test(make([]byte, 64)); err != nil {
		t.Fatal(err)
	}
	want := work{Hash: rounds, Array: 1, Clock: 1, Helpers: 1, Atomics: 1, Instructions: 2 + rounds*6 + 4 + 7}
	if diff := cmp.Diff(want, m.take()); diff != "" {
		t.Errorf("the work (-want +got):\n%s", diff)
	}
}
