package api

import (
	"fmt"
	"strings"
	"testing"
)

var passwordRef = FileRef{Class: ClassSecret, Name: "key", Variable: "PW"}

func TestValueOfASecret(t *testing.T) {
	longest := strings.Repeat("x", 128<<10-len("PW=\x00"))
	for content, want := range map[string]string{
		"a": "a", "a\n": "a", "a\r\n": "a", "a\n\n": "a\n", "a\r": "a\r", " a\nb ": " a\nb ", "": "", longest + "\n": longest,
	} {
		if got, err := passwordRef.Value([]byte(content)); got != want || err != nil {
			t.Errorf("%.20q: got %.20q, %v", content, got, err)
		}
	}
	for content, want := range map[string]string{"hunter\x00": "NUL byte", "hunter\xff": "not UTF-8", longest + "x": "Linux allows 131068"} {
		_, err := passwordRef.Value([]byte(content))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), content[:6]) {
			t.Errorf("%.20q: %v", content, err)
		}
	}
}

func TestSecretValuesAreHidden(t *testing.T) {
	values := NewSecretValues([]string{"hunter22", "db://hunter22@host", "1", "first line\r\nsecond line"})
	got := values.HideIn("code 1: db://hunter22@host, hunter22\n> first line\n> second line")
	if want := "code 1: (hidden), (hidden)\n> (hidden)\n> (hidden)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if printed := fmt.Sprintf("%+v %#[1]v", ContainerState{Secrets: values}); strings.Contains(printed, "hunter") {
		t.Errorf("a state prints its secrets: %s", printed)
	}
}

// A node or a leader of the last release would drop the variable.
func TestSecretVariableIsAnAddition(t *testing.T) {
	spec := ServiceSpec{Task: TaskSpec{Files: []FileRef{passwordRef}}}
	deploy := &DeployRequest{Services: []ServiceSpec{spec}}
	for what, names := range map[string][]string{
		"deploy":        AdditionsIn(deploy),
		"plan":          AdditionsIn(&PlanRequest{Deploy: deploy}),
		"create":        AdditionsIn(&SetServiceRequest{Spec: spec}),
		"update":        AdditionsIn(&UpdateRequest{AddFiles: spec.Task.Files}),
		"run":           AdditionsIn(&RunTaskRequest{Run: Run{File: deploy}}),
		"previous spec": AdditionsStoredBy([]Change{{Service: &Service{Previous: &spec}}}),
		"task":          AdditionsStoredBy([]Change{{Task: &Task{Spec: spec.Task}}}),
	} {
		if len(names) != 1 {
			t.Errorf("%s: %q", what, names)
		}
	}
}
