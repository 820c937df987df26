package stackfiles

import (
	"slices"
	"testing"
)

// -c takes precedence over COMPOSE_FILE.
func TestNames(t *testing.T) {
	env := map[string]string{"COMPOSE_FILE": "a.yaml;b.yaml", "COMPOSE_PATH_SEPARATOR": ";"}
	if got, _, err := new(Flags).names(env); err != nil || !slices.Equal(got, []string{"a.yaml", "b.yaml"}) {
		t.Errorf("from the variable: %q, %v", got, err)
	}
	if got, _, err := (&Flags{files: []string{"c.yaml"}}).names(env); err != nil || !slices.Equal(got, []string{"c.yaml"}) {
		t.Errorf("from the flag: %q, %v", got, err)
	}
}

func TestEmptyNameIsRefused(t *testing.T) {
	if _, _, err := new(Flags).Load(nil, []string{""}); err == nil {
		t.Error("an empty name stands for the directory's")
	}
}
