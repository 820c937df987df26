package database

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestDirectoryOf(t *testing.T) {
	const pgData = "data:/var/lib/postgresql/data"
	for name, tt := range map[string]struct {
		image, mounts, env string
		command            []string
		want               string // the directory; empty: no server
	}{
		"PostgreSQL":              {mounts: pgData, want: "data"},
		"PostgreSQL 18":           {mounts: "data:/var/lib/postgresql/", want: "data"},
		"MySQL with flags":        {mounts: "data:/var/lib/mysql", command: []string{"--max-connections=9"}, want: "data"},
		"MongoDB":                 {mounts: "/srv/db:/data/db", command: []string{"/usr/bin/mongod", "--auth"}, want: "/srv/db"},
		"Bitnami":                 {mounts: "data:/bitnami/mariadb", want: "data"},
		"a shell that starts it":  {mounts: pgData, command: []string{"bash", "-c", "chmod 600 /key\nexec docker-entrypoint.sh postgres"}, want: "data"},
		"the inner mount":         {mounts: "home:/var/lib/postgresql " + pgData, want: "data"},
		"PGDATA in the mount":     {mounts: pgData, env: "PGDATA=/var/lib/postgresql/data/{{.Task.Slot}}", want: "data/1"},
		"PGDATA elsewhere":        {image: "postgres:17", mounts: "data:/pg", env: "PGDATA=/pg/files", want: "data/files"},
		"--datadir":               {image: "mariadb", mounts: "data:/db", command: []string{"mariadbd", "--datadir=/db"}, want: "data"},
		"PGDATA of another image": {image: "app", mounts: "data:/pg", env: "PGDATA=/pg/files"},
		"a client":                {mounts: pgData, command: []string{"sh", "-c", "pg_dump -U postgres shop"}},
		"an archive":              {mounts: "wal:/var/lib/postgresql/archive"},
		"a file with settings":    {mounts: "/etc/hba:/var/lib/postgresql/data/pg_hba.conf"},
		"read-only":               {mounts: pgData + ":ro"},
		"an anonymous volume":     {mounts: "home:/var/lib/postgresql :/var/lib/postgresql/data"},
	} {
		task := &api.Task{Slot: 1, Spec: api.TaskSpec{Image: tt.image, Command: tt.command, Env: strings.Fields(tt.env)}}
		for mount := range strings.FieldsSeq(tt.mounts) {
			parts := strings.Split(mount, ":")
			m := api.Mount{Type: api.MountVolume, Source: parts[0], Target: parts[1], ReadOnly: len(parts) > 2}
			if strings.HasPrefix(m.Source, "/") {
				m.Type = api.MountBind
			}
			task.Spec.Mounts = append(task.Spec.Mounts, m)
		}
		if dir, _ := DirectoryOf(task, nil); dir.key() != tt.want {
			t.Errorf("%s: got the directory %q, want %q", name, dir.key(), tt.want)
		}
	}
}
