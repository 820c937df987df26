package main

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// A command that changes something does not take its stack from the directory. Its refusal has the names to type.
func TestRefusalsNameTheStacks(t *testing.T) {
	f := cmdtest.NewFakeCluster(t)
	var jobs api.ServiceList
	for _, stack := range []string{"notes", "staging"} {
		spec := api.ServiceSpec{Name: stack + "_nightly", Alias: "nightly", Job: &api.JobSpec{}}
		jobs.Services = append(jobs.Services, api.ServiceEntry{Service: api.Service{Stack: stack, Spec: spec}})
	}
	f.Answers.Store(api.CallServices.Path, jobs)
	f.Answers.Store(api.CallStacks.Path, api.StackList{Stacks: []api.StackEntry{{Name: "notes"}, {Name: "staging"}}})
	for _, tt := range []struct{ file, typed, want string }{
		{"name: notes", "job run nightly", "give its full name, notes_nightly or staging_nightly"},
		{"name: notes", "stack rollback", "takes the name of one stack: notes or staging"},
		{"name: notes", "rollback", "`orch stack rollback notes`"},
		{"name: notes", "rollback --to 3", "`orch stack history notes`"},
		{"name: notes", "down", "`orch stack rm STACK`"},
		{"name: undeployed", "rollback", "`orch stack rollback STACK`"},
		{"name: notes, x-orch: {cluster: other}", "rollback", "`orch stack rollback STACK`"},
	} {
		f.Write(t, "compose.yaml", "{"+tt.file+", services: {web: {image: i}}}")
		if _, err := orch.Output(strings.Fields(tt.typed)...); err == nil || !strings.Contains(err.Error(), tt.want) || f.Writes.Load() > 0 {
			t.Errorf("%s, orch %s: %v, %d writes; want %s", tt.file, tt.typed, err, f.Writes.Load(), tt.want)
		}
	}
}
