package specflags

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestParseFileRef(t *testing.T) {
	for text, want := range map[string]api.FileRef{
		"db.pw": {Class: api.ClassSecret, Name: "db.pw", Target: "/run/secrets/db.pw", Mode: 0o444, Root: true},
		"source=new,target=db.pw,uid=70,gid=71,mode=0400": {Class: api.ClassSecret, Name: "new", Target: "/run/secrets/db.pw", UID: 70, GID: 71, Mode: 0o400},
		"source=new,env=PW":            {Class: api.ClassSecret, Name: "new", Variable: "PW"},
		"source=new,target=/etc/./key": {Class: api.ClassSecret, Name: "new", Target: "/etc/key", Mode: 0o444, Root: true},
	} {
		got, err := parseFileRef(api.ClassSecret, text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", text, err, diff)
		}
	}
	for _, text := range []string{"", "target=/x", "source=a,mode=0999", "source=a,uid=postgres", "source=a,name=b", "source=a,env=", "source=a,env=A,mode=0444"} {
		if _, err := parseFileRef(api.ClassSecret, text); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}

// FuzzFileRef looks for values of --secret that cause a panic, or that are accepted without a name.
func FuzzFileRef(f *testing.F) {
	f.Add("password")
	f.Add("source=password,target=/x,mode=0400,uid=0")
	f.Fuzz(func(t *testing.T, ref string) {
		if r, err := parseFileRef(api.ClassSecret, ref); err == nil && r.Name == "" {
			t.Errorf("%q names no secret: %+v", ref, r)
		}
	})
}
