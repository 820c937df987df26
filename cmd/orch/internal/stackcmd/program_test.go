package stackcmd

import (
	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/cmd/orch/internal/servicecmd"
	"github.com/orch-dev/orch/cmd/orch/internal/taskcmd"
)

// orch has the commands that these tests run.
var orch = cmdtest.With(NewCommand, NewDeployCommand, NewProjectLogsCommand, NewProjectTasksCommand, servicecmd.NewCommand, taskcmd.NewRunCommand)
