package dataplane

import (
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"

	"github.com/orch-dev/orch/bpf"
)

// The kernels of Raspberry Pi OS have no BTF. tests/kernels sends packets through such a kernel.
func TestNoKernelBTFNeeded(t *testing.T) {
	spec, err := bpf.LoadOrch()
	if err != nil {
		t.Fatal(err)
	}
	for name, program := range spec.Programs {
		if program.Type != ebpf.SchedCLS && program.Type != ebpf.XDP {
			t.Errorf("%s has the type %s: find out whether it loads without the kernel's BTF", name, program.Type)
		}
		for i := range program.Instructions {
			if why := needsKernelBTF(&program.Instructions[i], i == 0); why != "" {
				t.Errorf("%s needs the kernel's BTF: instruction %d %s", name, i, why)
			}
		}
	}
}

// helpersWithKernelTypes take or return a pointer to a type of the kernel.
var helpersWithKernelTypes = map[asm.BuiltinFunc]bool{
	asm.FnSkcToTcp6Sock: true, asm.FnSkcToTcpSock: true, asm.FnSkcToTcpTimewaitSock: true, asm.FnSkcToTcpRequestSock: true,
	asm.FnSkcToUdp6Sock: true, asm.FnSkcToUnixSock: true, asm.FnSkcToMptcpSock: true, asm.FnGetCurrentTaskBtf: true,
	asm.FnPerCpuPtr: true, asm.FnThisCpuPtr: true, asm.FnKptrXchg: true, asm.FnSnprintfBtf: true, asm.FnTaskPtRegs: true,
}

// needsKernelBTF returns why an instruction loads only with the kernel's BTF, or "".
func needsKernelBTF(ins *asm.Instruction, beginsProgram bool) string {
	function := btf.FuncMetadata(ins)
	beginsGlobal := function != nil && function.Linkage != btf.StaticFunc && !beginsProgram
	switch {
	case beginsGlobal && !takesOnlyNumbers(function):
		return "begins the global function " + function.Name + ", which takes more than numbers"
	case btf.CORERelocationMetadata(ins) != nil:
		return "has a CO-RE relocation"
	case ins.IsKfuncCall():
		return "calls a kfunc"
	case ins.IsBuiltinCall() && helpersWithKernelTypes[asm.BuiltinFunc(ins.Constant)]:
		return "calls " + asm.BuiltinFunc(ins.Constant).String()
	case ins.IsConstantLoad(asm.DWord) && ins.Reference() != "":
		return "refers to the kernel's symbol " + ins.Reference()
	}
	return ""
}

func takesOnlyNumbers(function *btf.Func) bool {
	for _, param := range function.Type.(*btf.FuncProto).Params {
		switch btf.UnderlyingType(param.Type).(type) {
		case *btf.Int, *btf.Enum:
		default:
			return false
		}
	}
	return true
}
