package fence

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// After a reset, a task gets a new guard although the former node's guard still holds its lock.
func TestReset(t *testing.T) {
	dir, guards := t.TempDir(), 0
	f, err := New(dir, func(lock *os.File) error {
		guards++
		held, err := unix.Dup(int(lock.Fd()))
		t.Cleanup(func() { unix.Close(held) })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Guard("former", ""); err != nil {
		t.Fatal(err)
	}
	if err := f.Reset(); err != nil {
		t.Fatal(err)
	}
	if err := f.Guard("new", ""); err != nil {
		t.Fatal(err)
	}
	if tasks, err := readTasks(dir); err != nil || len(tasks) != 1 || guards != 2 {
		t.Errorf("the fence has the tasks %v (%v), and has started %d guards", tasks, err, guards)
	}
}
