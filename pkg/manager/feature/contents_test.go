package feature

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestSilentNodeMakesNoPlaceEmpty(t *testing.T) {
	empty, filled := &PlaceFiles{}, &PlaceFiles{HasFiles: true}
	needed := []*api.Node{{ID: "own"}}
	for name, tt := range map[string]struct {
		own, other *PlaceFiles
		has, known bool
	}{
		"all are empty":          {empty, empty, false, true},
		"another node is silent": {empty, nil, false, true},
		"its own node is silent": {nil, empty, false, false},
		"another node has files": {nil, filled, true, true},
		"all are silent":         {nil, nil, false, false},
	} {
		answers := []api.Answer[PlaceFiles]{{Node: "own", Answer: tt.own}, {Node: "other", Answer: tt.other}}
		if has, known := judgeContent(answers, needed); has != tt.has || known != tt.known {
			t.Errorf("%s: has files: %v, known: %v", name, has, known)
		}
	}
}
