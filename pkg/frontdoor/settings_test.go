package frontdoor

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestCheckExternalAccount(t *testing.T) {
	const key = "c2VjcmV0LWtleS1vZi10aGUtdGVzdA"
	snap := (&api.Snapshot{}).With([]api.Change{
		{File: &api.File{ID: "a", Class: api.ClassSecret, Name: "eab", Data: []byte(key + "==\n")}},
		{File: &api.File{ID: "b", Class: api.ClassSecret, Name: "json", Data: []byte(`{"key": "` + key + `"}`)}},
	})
	for _, tt := range []struct{ secret, want string }{{"eab", ""}, {"json", "base64"}, {key, "does not exist"}} {
		err := checkExternalAccount(snap, &api.HTTPChange{External: &api.ExternalAccount{KeyID: "id", Secret: tt.secret}})
		if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), key)) {
			t.Errorf("secret %s: %v, want %q without the key", tt.secret, err, tt.want)
		}
	}
}
