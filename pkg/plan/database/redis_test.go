package database

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestRedisArguments(t *testing.T) {
	for _, tt := range []struct {
		command  []string
		want     string
		inMemory bool
	}{
		{nil, "", true},
		{[]string{"--requirepass", "it's"}, `'--requirepass' 'it'\''s'`, true},
		{[]string{"/usr/bin/valkey-server", "--appendonly", "yes"}, `'--appendonly' 'yes'`, false},
		{[]string{"redis-server", "--appendonly yes", "--appendonly", "no"}, `'--appendonly yes' '--appendonly' 'no'`, true},
		{[]string{"sh", "-c", `redis-server --appendonly "yes" & wait`}, `--appendonly "yes" `, false},
		{[]string{"sh", "-c", "exec redis-server \\\n --requirepass \"$(tr -d \";\" </key)\" --save '|'; echo"}, "\\\n --requirepass \"$(tr -d \";\" </key)\" --save '|'", true},
	} {
		spec := &api.TaskSpec{Image: "redis:7", Command: tt.command}
		if got, inMemory := RedisArguments(spec), MayKeepWritesInMemory(spec); got != tt.want || inMemory != tt.inMemory {
			t.Errorf("%q: got %q and %v, want %q and %v", tt.command, got, inMemory, tt.want, tt.inMemory)
		}
	}
}
