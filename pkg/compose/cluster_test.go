package compose_test

import (
	"strings"
	"testing"
)

func TestClusterKey(t *testing.T) {
	const web = "services: {web: {image: i}}\n"
	const staging = web + "x-orch: {cluster: staging}"
	for _, tt := range []struct {
		files         []string
		want, refusal string
	}{
		{[]string{web}, "", ""},
		{[]string{staging, "x-orch: {docker_socket: engine}"}, "staging", ""},
		{[]string{staging, "x-orch: {cluster: production}"}, "production", ""},
		{[]string{staging, "x-orch: {cluster: !reset null}"}, "", ""},
		{[]string{web + "x-orch: {cluster: '${UNSET}'}"}, "", "compose.yaml:2:19: x-orch.cluster: this is no name or ID"},
		{[]string{web + "x-orch: {cluster: }"}, "", "no name or ID"},
		{[]string{web + "x-orch: {cluster: [a, b]}"}, "", "no name or ID"},
		{[]string{web + "x-orc: {cluster: staging}"}, "", "at the top of the file"},
		{[]string{"services: {web: {image: i, x-orch: {cluster: staging}}}"}, "", "at the top of the file"},
	} {
		project, err := load(t, nil, tt.files...)
		switch {
		case err != nil && tt.refusal != "" && strings.Contains(err.Error(), tt.refusal):
		case err != nil || tt.refusal != "":
			t.Errorf("%q: %v; want the refusal %q", tt.files, err, tt.refusal)
		case project.Cluster != tt.want || len(project.Warnings) > 0:
			t.Errorf("%q: the cluster is %q, with the warnings %v; want %q", tt.files, project.Cluster, project.Warnings, tt.want)
		}
	}
}
