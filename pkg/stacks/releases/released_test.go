package releases

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	lastversion "github.com/orch-dev/orch/tests/released"
)

// writtenContent is content whose JSON keeps empty lists, which releases have since version 0.4.
type writtenContent struct {
	Services []api.ServiceSpec `json:"services"`
	Networks []api.NetworkSpec `json:"networks"`
	Files    []version         `json:"files"`
}

// The releases of stacks that earlier versions of orch have stored keep all their values.
func TestReleasedFiles(t *testing.T) {
	for _, f := range lastversion.Files(t) {
		if f.Class != api.ClassRelease {
			continue
		}
		zip, err := gzip.NewReader(bytes.NewReader(f.Data))
		if err != nil {
			t.Fatal(err)
		}
		var c content
		var head, body json.RawMessage
		r, err := stored{f}.read(&c)
		values := json.NewDecoder(zip)
		if err := errors.Join(err, values.Decode(&head), values.Decode(&body)); err != nil {
			t.Fatal(err)
		}
		r.Outcome, r.Why = "", "" // they are from the labels
		lastversion.Keeps(t, f.Name, head, r)
		lastversion.Keeps(t, "the content of "+f.Name, body, writtenContent(c))
	}
}

// A manager of 12b7936 reads all gzip members of today's releases. The test has its own copy of that version's
// stored.read, so that today's reader may change.
func TestLastVersionReadsARelease(t *testing.T) {
	c := newCluster(t)
	c.do(withFile(idleStack(2*groupSize+1), api.ClassConfig, "greeting", "hello"))
	c.start(relabel("shop_0070", "a"))
	data := historyIn(c.snap(), "shop").last().Data

	type oldContent struct {
		Services []api.ServiceSpec `json:"services"`
		Networks []api.NetworkSpec `json:"networks,omitempty"`
		Files    []version         `json:"files,omitempty"`
	}
	var release api.Release
	var got oldContent
	values := json.NewDecoder(must(gzip.NewReader(bytes.NewReader(data))))
	if err := errors.Join(values.Decode(&release), values.Decode(&got)); err != nil {
		t.Fatal(err)
	}

	wantRelease := api.Release{Stack: "shop", Number: 2, At: c.now, By: alice}
	want := oldContent{Networks: []api.NetworkSpec{{Name: "shop_default"}}}
	for _, svc := range find.Services(c.snap(), "shop") {
		want.Services = append(want.Services, svc.Spec)
		wantRelease.Images = append(wantRelease.Images, api.ReleaseImage{Service: svc.Spec.Name, Image: "web:1", Changed: svc.Spec.Name == "shop_0070"})
	}
	want.Files = []version{{api.FileSpec{Class: api.ClassConfig, Name: "greeting"}, want.Services[0].Task.Files[0].ID}}
	equal(t, "release", wantRelease, release)
	equal(t, "content", want, got)
	if err := values.Decode(new(any)); !errors.Is(err, io.EOF) {
		t.Errorf("after the content: got %v, want the end of the file", err)
	}

	first := must(gzip.NewReader(bytes.NewReader(data)))
	if first.Multistream(false); json.NewDecoder(first).Decode(new(any)) == nil {
		t.Error("the first member has the whole release, so the test says nothing about several members")
	}
}
