package images

import "github.com/orch-dev/orch/pkg/manager/control/internal/fixture"

var spec = fixture.Spec
