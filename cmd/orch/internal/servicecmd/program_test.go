package servicecmd

import "github.com/orch-dev/orch/cmd/orch/internal/cmdtest"

// orch has the commands that these tests run.
var orch = cmdtest.With(NewCommand, NewRestartCommand)
