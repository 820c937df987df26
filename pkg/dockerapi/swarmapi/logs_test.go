package swarmapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestLogLines(t *testing.T) {
	const ids = "com.docker.swarm.node.id=n,com.docker.swarm.service.id=s,com.docker.swarm.task.id=t"
	labelled := api.TaskSpec{Log: &api.LogConfig{Options: map[string]string{"labels": "a"}}}
	for _, tt := range []struct {
		query  string
		spec   api.TaskSpec
		stderr bool
		text   string
		want   string
	}{
		{query: "stdout=1", text: "hi\n", want: "\x01\x00\x00\x00\x00\x00\x00\x03hi\n"},
		{query: "stderr=1", stderr: true, text: "hi\n", want: "\x02\x00\x00\x00\x00\x00\x00\x03hi\n"},
		{query: "stdout=1", stderr: true, text: "hi\n"},
		{query: "stdout=1", spec: api.TaskSpec{Container: &api.ContainerOptions{TTY: true}}, text: "hi\n", want: "hi\n"},
		{query: "stdout=1&timestamps=1&details=1", text: "a=b c\n", want: "\x01\x00\x00\x00\x00\x00\x00\x792030-01-02T03:04:05.000000000Z " + ids + " a=b c\n"},
		{query: "stdout=1&details=1", spec: labelled, text: "a=b c\n", want: "\x01\x00\x00\x00\x00\x00\x00\x5a" + ids + ",a=b c\n"},
		{query: "stdout=1&details=1", spec: labelled, text: " c\n", want: "\x01\x00\x00\x00\x00\x00\x00\x56" + ids + " c\n"},
	} {
		format, _, err := logRequest(httptest.NewRequest(http.MethodGet, "/?"+tt.query, nil), &tt.spec, editTime)
		if err != nil {
			t.Fatal(err)
		}
		line := format.line(&api.Task{ID: "t", ServiceID: "s", NodeID: "n"}, &api.LogChunk{Stderr: tt.stderr, At: editTime, Data: []byte(tt.text)})
		expect(t, tt.query, string(line), tt.want)
	}
}

func TestLogOptions(t *testing.T) {
	for query, want := range map[string]*api.LogOptions{
		"stdout=1&tail=all&since=0":          {},
		"stdout=1&tail=-1&follow=1":          {Follow: true},
		"stdout=1&tail=5&since=1700000000.5": {Tail: 5, Since: time.Unix(1700000000, 5e8)},
		"stdout=1&tail=0":                    {Since: editTime},
		"stdout=1&tail=some":                 nil,
		"stdout=1&since=yesterday":           nil,
		"follow=1":                           nil,
	} {
		_, options, err := logRequest(httptest.NewRequest(http.MethodGet, "/?"+query, nil), &api.TaskSpec{}, editTime)
		got := &options
		if api.CodeOf(err) == api.CodeInvalid {
			got = nil
		}
		expect(t, query, got, want)
	}
}
