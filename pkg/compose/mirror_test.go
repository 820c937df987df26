package compose_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

func TestLoadMirrors(t *testing.T) {
	project, err := load(t, map[string]string{"COPIES": "2", "SIZE": "500m"}, `
services:
  db: {image: i, volumes: ['data:/data', 'odd:/odd', 'plain:/plain', 'single:/single']}
  web: {image: i, volumes: ['uploads:/a', 'same:/b', 'outside:/outside']}
volumes:
  data: {driver: local, x-orch: {copies: 2, size: 8t, flush: self}}
  odd: {x-orch: {copies: 2, size: 335544321}}
  uploads: {x-orch: {copies: '${COPIES}', size: '${SIZE}', flush: always}}
  same: {name: blog_uploads, x-orch: {copies: 2, size: 500m}}
  outside: {external: true, name: archive, x-orch: {copies: 2, size: 320m}}
  plain:
  single: {x-orch: {copies: 1}}
  unused: {x-orch: {copies: 2, size: 1g}}
`)
	if err != nil {
		t.Fatal(err)
	}
	want := []api.MirrorSpec{
		{Volume: "archive", Size: 320 << 20},
		{Volume: "blog_data", Size: 8 << 40, SelfFlush: true},
		{Volume: "blog_odd", Size: 321 << 20},
		{Volume: "blog_uploads", Size: 500 << 20},
	}
	if diff := cmp.Diff(want, project.Mirrors); diff != "" {
		t.Errorf("mirrors (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"blog_uploads"}, project.AlwaysFlush); diff != "" {
		t.Errorf("volumes with flush: always (-want +got):\n%s", diff)
	}
	req := api.DeployRequest{Stack: "blog", Services: project.Services, Networks: []api.NetworkSpec{{Name: "blog_default"}}, Mirrors: project.Mirrors}
	if err := req.Validate(); err != nil {
		t.Error(err)
	}
}

func TestMirrorProblems(t *testing.T) {
	const db, good = "services: {db: {image: i, volumes: ['data:/data']}}\n", "x-orch: {copies: 2, size: 1g}"
	volume := func(keys string) string { return db + "volumes: {data: {" + keys + "}}" }
	mirror := func(keys string) string { return volume("x-orch: {" + keys + "}") }
	for _, c := range []struct{ file, want string }{
		{mirror("copies: 3, size: 1g"), `volumes.data.x-orch.copies: a volume has 1 or 2 copies, not "3"`},
		{mirror("copies: 0, size: 1g"), `not "0"`},
		{mirror("copies: -2, size: 1g"), `not "-2"`},
		{mirror("copies: 2.5, size: 1g"), `not "2.5"`},
		{mirror("copies: true, size: 1g"), `not "true"`},
		{mirror("copies: [2], size: 1g"), "volumes.data.x-orch.copies"},
		{mirror("copies: {n: 2}"), "volumes.data.x-orch.copies"},
		{mirror("copis: 2, size: 1g"), `did you mean "copies"?`},
		{mirror("copies: 2"), "a mirrored volume needs a size"},
		{mirror("copies: 2, size: 20"), `volumes.data.x-orch.size: "20" is not a size from 320m to 8t`},
		{mirror("copies: 2, size: 319m"), "is not a size"},
		{mirror("copies: 2, size: 8193g"), "is not a size"},
		{mirror("copies: 2, size: -1g"), "is not a size"},
		{mirror("copies: 2, size: 99999999999999999999g"), "is not a size"},
		{mirror("copies: 2, size: large"), "is not a size"},
		{mirror("copies: 2, size: 1g, flush: never"), `volumes.data.x-orch.flush: "never" does not say who flushes`},
		{mirror("copies: 2, size: 1g, flush: [self]"), "volumes.data.x-orch.flush"},
		{mirror("size: 1g"), "warning: size and flush are ignored"},
		{mirror("copies: 1, flush: self"), "warning: size and flush are ignored"},
		{volume("driver: rclone, " + good), "cannot be mirrored"},
		{volume("driver_opts: {type: nfs}, " + good), "cannot be mirrored"},
		{volume("name: 'data-{{.Task.Slot}}', " + good), "a placeholder in its name"},
		{volume("copies: 2"), `did you mean "x-orch.copies"?`},
		{db + "volumes: {data: {" + good + "}, same: {name: blog_data, x-orch: {copies: 2, size: 2g}}}", "the same name, blog_data, and other settings"},
		{"services: {db: {image: i, x-orch: {copies: 2}}}", "write it in the top-level volumes"},
		{"services: {db: {image: i}}\nx-orch: {copies: 2}", "write it in the top-level volumes"},
		{"services: {db: {image: i, volumes: [{type: bind, source: /a, target: /a, " + good + "}]}}", "bind mounts and anonymous volumes cannot be mirrored"},
	} {
		want, onlyWarns := strings.CutPrefix(c.want, "warning: ")
		project, err := load(t, nil, c.file)
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			for _, w := range project.Warnings {
				got += w.String() + "\n"
			}
		}
		if !strings.Contains(got, want) || (err == nil) != onlyWarns || err == nil && len(project.Mirrors) > 0 {
			t.Errorf("%s\ngot  %s\nwant %s", c.file, got, c.want)
		}
	}
}
