package dataplane_test

import "os"

// checkCompiled fails the test unless the JIT has compiled each of the node's programs. Where the JIT gives up, a
// kernel may interpret a program without any message, several times slower. Only the machines of tests/kernels are
// checked, because other machines may have the JIT turned off.
func (n *node) checkCompiled() {
	n.t.Helper()
	if os.Getenv(cardsVariable) == "" {
		return
	}
	for name, program := range n.dp.Programs() {
		info, err := program.Info()
		if err != nil {
			n.t.Fatal(err)
		}
		if size, err := info.JitedSize(); size == 0 {
			n.t.Errorf("the JIT has not compiled the program %s: %v", name, err)
		}
	}
}
