package database_test

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

func TestMisplacedIn(t *testing.T) {
	const (
		pgData       = "/var/lib/postgresql/data"
		mongoVolumes = "/data/configdb, /data/db"
		inContainer  = "its container"
	)
	for name, tt := range map[string]struct {
		image, entrypoint, command string
		target                     string // of the named volume
		anonymous                  string
		files                      api.VolumeFiles
		want                       string // where the files are; "" if that is right
	}{
		// The home directory of MongoDB's image is /data/db, and mongosh writes there.
		"a loop of dumps": {
			image: "mongo:8", command: "sh -c dump.sh", target: "/backups",
			anonymous: mongoVolumes, files: api.VolumeFiles{Filled: "/backups, /data/db", Empty: "/data/configdb"},
		},
		"a loop of dumps as the entrypoint": {
			image: "mongo:8", entrypoint: "/dump.sh", target: "/data/dumps",
			anonymous: mongoVolumes, files: api.VolumeFiles{Filled: "/data/db, /data/dumps", Empty: "/data/configdb"},
		},
		"a server behind a wrapper": {
			image: "mongo:8", entrypoint: "/keyfile.sh", target: "/data",
			anonymous: mongoVolumes, files: api.VolumeFiles{Filled: "/data/db", Empty: "/data, /data/configdb"}, want: "/data/db",
		},
		"a config server": {
			image: "mongo:8", command: "mongod --configsvr --replSet cfg", target: "/data/configdb",
			anonymous: "/data/db", files: api.VolumeFiles{Filled: mongoVolumes},
		},
		"a config server with the usual mount": {
			image: "mongo:8", command: "mongod --configsvr --replSet cfg", target: "/data/db",
			anonymous: "/data/configdb", files: api.VolumeFiles{Filled: mongoVolumes}, want: "/data/configdb",
		},
		"a config server with --dbpath": {
			image: "mongo:8", command: "mongod --configsvr --dbpath /data/db", target: "/data/db",
			anonymous: "/data/configdb", files: api.VolumeFiles{Filled: "/data/db", Empty: "/data/configdb"},
		},
		"a dbPath in the settings": {
			image: "mongo:8", command: "--config /etc/mongod.conf", target: "/var/lib/mongodb",
			anonymous: mongoVolumes, files: api.VolumeFiles{Filled: "/data/db, /var/lib/mongodb", Empty: "/data/configdb"},
		},
		"no dbPath in the settings": {
			image: "mongo:8", command: "--config /etc/mongod.conf", target: "/var/lib/mongodb",
			anonymous: mongoVolumes, files: api.VolumeFiles{Filled: "/data/db", Empty: "/data/configdb, /var/lib/mongodb"}, want: "/data/db",
		},
		// With a network_mode, a task is ready before it has written a file.
		"PostgreSQL at its first start": {image: "postgres:17", target: pgData, files: api.VolumeFiles{Empty: pgData, PGData: pgData}},
		"MySQL at its first start":      {image: "mysql:8", target: "/var/lib/mysql", files: api.VolumeFiles{Empty: "/var/lib/mysql"}},
		"Bitnami with the usual mount": {
			image: "bitnami/mariadb:11", target: "/var/lib/mysql", files: api.VolumeFiles{Empty: "/var/lib/mysql"}, want: inContainer,
		},
	} {
		task := &api.Task{
			Spec: api.TaskSpec{
				Image: tt.image, Entrypoint: strings.Fields(tt.entrypoint), Command: strings.Fields(tt.command),
				Mounts: []api.Mount{{Type: api.MountVolume, Source: "db", Target: tt.target}},
			},
			Status: api.TaskStatus{State: api.TaskRunning, AnonymousVolumes: tt.anonymous, Files: tt.files},
		}
		var got string
		if m := database.MisplacedIn(task); m != nil && m.InVolume {
			got = m.Path
		} else if m != nil {
			got = inContainer
		}
		if got != tt.want {
			t.Errorf("%s: the files are in %q, want %q", name, got, tt.want)
		}
	}
}
