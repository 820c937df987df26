package blockdev

import (
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/oddtree"
	"github.com/orch-dev/orch/tests/released"
)

// mirroringReleases have left both copies of a mirror: see tests/released/README.md.
var mirroringReleases = []string{released.Version04, released.Version05, released.Version06}

// releasedCopies finds the copies in the directories of a release's two nodes.
func releasedCopies(t *testing.T, commit string) (primary, second *Volume) {
	t.Helper()
	dir := released.Unpack(t, "mirror-"+commit)
	find := func(side string) *Volume {
		host := &Host{StateDir: filepath.Join(dir, side), RunDir: t.TempDir()}
		names := host.Names()
		if len(names) != 1 {
			t.Fatalf("the %s of %s has the copies %q, want one", side, commit, names)
		}
		return host.Volume(names[0])
	}
	return find("primary"), find("second")
}

// The notes and sizes of both copies fit the mirror's record in the release's state.
func TestReleasedNotes(t *testing.T) {
	for _, commit := range mirroringReleases {
		primary, second := releasedCopies(t, commit)
		record, err := api.Mirrors.Get(released.Objects(t, commit), primary.Name)
		if record == nil || !record.Current {
			t.Fatalf("the record of %s is %+v, want two current copies: %v", commit, record, err)
		}
		for _, v := range []*Volume{primary, second} {
			note, err := v.Note()
			if err != nil {
				t.Fatal(err)
			}
			want := api.MirrorCopy{ID: record.ID, Cluster: record.Cluster, Epoch: record.Since, Whole: true, Primary: v == primary}
			if diff := cmp.Diff(want, note); diff != "" {
				t.Errorf("the note in %s (-want +got):\n%s", v.dir, diff)
			}
			if v.Size() != record.Size {
				t.Errorf("%s has %d bytes, want %d", v.image(), v.Size(), record.Size)
			}
		}
	}
}

// The marks of version 0.5 still hold, so a join after the upgrade compares only the marked regions.
func TestReleasedMarks(t *testing.T) {
	primary, second := releasedCopies(t, released.Version05)
	if !primary.Tokens().Match(second.Tokens()) {
		t.Errorf("the copies share no token: %+v and %+v", primary.Tokens(), second.Tokens())
	}
	written := newRegionSet(primary.Size())
	for _, r := range []regionRange{{0, 0}, {80, 80}, {160, 194}, {224, 224}, {240, 240}} {
		written.addRange(r)
	}
	for v, want := range map[*Volume]regionSet{primary: written, second: newRegionSet(second.Size())} {
		tokens := v.Tokens()
		image, err := os.Open(v.image())
		if err != nil {
			t.Fatal(err)
		}
		defer image.Close()
		opened, err := openMarks(disk{image})
		if err != nil {
			t.Fatal(err)
		}
		defer opened.file.Close()
		if opened.tokens != tokens {
			t.Errorf("the process of %s starts with the tokens %+v, want %+v", v.dir, opened.tokens, tokens)
		}
		if diff := cmp.Diff(want, opened.regions); diff != "" {
			t.Errorf("the marked regions in %s (-released +now):\n%s", v.dir, diff)
		}
	}
}

// The copies are equal, and each one alone has all files that the release's task had.
func TestReleasedCopies(t *testing.T) {
	need.Root(t)
	lacks := Lacks()
	need.Installed(t, lacks+" for mirrored volumes", lacks == "")
	for _, commit := range mirroringReleases {
		want, err := os.ReadFile(released.File(t, "mirror-"+commit+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		primary, second := releasedCopies(t, commit)
		checkEqual(t, primary, second) // before a mount changes them
		for _, v := range []*Volume{primary, second} {
			var got string
			err := v.Open(t.Context(), func(dir string) (err error) {
				got, err = oddtree.Listing(filepath.Join(dir, "_data")) // the directory that tasks see
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("the files in %s (-released +now):\n%s", v.image(), diff)
			}
		}
	}
}

func checkEqual(t *testing.T, primary, second *Volume) {
	t.Helper()
	if digestOf(t, primary) != digestOf(t, second) {
		t.Errorf("%s and %s differ", primary.image(), second.image())
	}
}

func digestOf(t *testing.T, v *Volume) string {
	t.Helper()
	image, err := os.Open(v.image())
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, image); err != nil {
		t.Fatal(err)
	}
	return string(sum.Sum(nil))
}
