package doctorcmd_test

import (
	"github.com/orch-dev/orch/cmd/orch/internal/clustercmd"
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/doctorcmd"
	"github.com/orch-dev/orch/cmd/orch/internal/top"
)

// orch has the commands that these tests run.
var orch = cmdtest.With(doctorcmd.NewCommand, clustercmd.NewInfoCommand, top.NewCommand)
