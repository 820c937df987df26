package change

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestNameFor(t *testing.T) {
	for image, want := range map[string]string{
		"nginx": "nginx-abcdef", "registry.example.com:5000/team/My_App:1.2": "My-App-abcdef", "a@sha256:" + strings.Repeat("0", 64): "a-abcdef",
		strings.Repeat("x", 90): strings.Repeat("x", 40) + "-abcdef",
	} {
		if got := nameFor(image, "abcdefghi"); got != want || api.ValidateServiceName(got) != nil {
			t.Errorf("%s: %s, want %s", image, got, want)
		}
	}
}
