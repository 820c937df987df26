package e2e

import (
	"context"
	"sync"

	"github.com/orch-dev/orch/tests/images"
)

// appImports has the import of each image name.
var appImports = struct {
	sync.Mutex
	byName map[string]func() error
}{byName: map[string]func() error{}}

// importOnce creates a program's image in the shared engine, unless another test has. A second import would take
// the name from the first image. That test would then see a changed image, and sweep would miss the old one.
func importOnce(program images.App, name string) error {
	appImports.Lock()
	run := appImports.byName[name]
	if run == nil {
		run = sync.OnceValue(func() error { return program.Import(context.Background(), docker.Client, name) })
		appImports.byName[name] = run
	}
	appImports.Unlock()
	return run()
}
