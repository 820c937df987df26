package observe

import (
	"github.com/orch-dev/orch/pkg/manager/control/internal/fixture"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var spec, t0 = fixture.Spec, fixture.T0
