package database_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// recognized is a Server in a form that is short to write.
type recognized struct {
	Product   string
	Certainty database.Certainty
	Mount     string // the mount point of its files
	Dump      api.DumpKind
}

var productNames = map[*database.Product]string{
	database.MySQL: "mysql", database.PostgreSQL: "postgres", database.MongoDB: "mongo", database.Redis: "redis",
}

// parseService returns the service with these keys, in a stack that has the volume s_db.
func parseService(t *testing.T, keys string) *api.ServiceSpec {
	t.Helper()
	file := compose.Source{Name: "compose.yaml", Content: []byte("services: {db: {" + keys + "}}\nvolumes: {db: {}}\nsecrets: {pw: {external: true}}")}
	project, err := compose.Load(t.Context(), "s", []compose.Source{file}, compose.Options{WorkingDir: "/srv"})
	if err != nil {
		t.Fatalf("%s: %v", keys, err)
	}
	return &project.Services[0]
}

func TestRecognize(t *testing.T) {
	const (
		no, possible, likely, certain = database.NoServer, database.Possible, database.Likely, database.Certain
		pg, my                        = "/var/lib/postgresql/data", "/var/lib/mysql"
	)
	for _, tt := range []struct {
		service string // as in a compose file
		want    recognized
	}{
		{`image: postgres:16-alpine, volumes: [db:` + pg + `]`, recognized{"postgres", certain, pg, api.DumpPostgres}},
		{`image: postgres:18, volumes: [db:/var/lib/postgresql]`, recognized{"postgres", certain, "/var/lib/postgresql", api.DumpPostgres}},
		{`image: postgres:18, volumes: [db:/var/lib/postgresql/18/docker]`, recognized{"postgres", certain, "/var/lib/postgresql/18/docker", api.DumpPostgres}},
		{`image: postgis/postgis:17-3.5, command: postgres -c max_connections=200, volumes: [/srv/pg:` + pg + `]`, recognized{"postgres", certain, pg, ""}},
		{`image: pgvector/pgvector:pg17, environment: [PGDATA=/pg/files], volumes: [db:/pg]`, recognized{"postgres", certain, "/pg", api.DumpPostgres}},
		{`image: timescale/timescaledb-ha:pg17, volumes: [db:` + pg + `]`, recognized{"postgres", certain, pg, ""}},
		{`image: bitnami/postgresql:17, volumes: [db:/bitnami/postgresql]`, recognized{"postgres", certain, "/bitnami/postgresql", ""}},
		{`image: tensorchord/pgvecto-rs:pg14-v0.2.0, volumes: [db:` + pg + `]`, recognized{"postgres", likely, pg, ""}},
		{`image: postgres`, recognized{"postgres", certain, "", ""}},
		{`image: postgres, volumes: [` + pg + `]`, recognized{"postgres", certain, "", ""}},
		{`image: postgres, volumes: [db:/var/lib/postgresql/archive]`, recognized{"postgres", certain, "", ""}},
		{`image: postgres, entrypoint: /backup.sh, volumes: [db:` + pg + `]`, recognized{"postgres", likely, pg, ""}},
		{`image: postgres, entrypoint: /backup.sh`, recognized{"postgres", possible, "", ""}},
		{`image: postgres, command: psql -h postgres -f /seed.sql`, recognized{"postgres", no, "", ""}},
		{`image: postgres, deploy: {mode: replicated-job}, volumes: [db:` + pg + `]`, recognized{"postgres", no, "", ""}},

		{`image: mysql:8.4, command: --skip-log-bin, environment: [MYSQL_ROOT_PASSWORD=x], volumes: [db:` + my + `]`, recognized{"mysql", certain, my, api.DumpMySQL}},
		{`image: mariadb:11, environment: [MARIADB_ROOT_PASSWORD_FILE=/run/secrets/db], volumes: [db:` + my + `]`, recognized{"mysql", certain, my, api.DumpMySQL}},
		{`image: mariadb:11, secrets: [{source: pw, x-orch: {env: MARIADB_ROOT_PASSWORD}}], volumes: [db:` + my + `]`, recognized{"mysql", certain, my, api.DumpMySQL}},
		{`image: mariadb:11, environment: [MARIADB_RANDOM_ROOT_PASSWORD=1], volumes: [db:` + my + `]`, recognized{"mysql", certain, my, ""}},
		{`image: registry.example.com:5000/mysql/mysql-server:8.0, command: [mysqld, --datadir, /db], volumes: [db:/db]`, recognized{"mysql", certain, "/db", ""}},
		{`image: jc21/mariadb-aria, volumes: [db:` + my + `]`, recognized{"mysql", likely, my, ""}},
		{`image: percona/percona-xtrabackup, volumes: ["db:` + my + `:ro"]`, recognized{"", possible, "", ""}},
		{`image: mysql, volumes: [db:/var/lib/mysql-files]`, recognized{"mysql", certain, "", ""}},

		{`image: mongo:8, command: mongod --replSet rs0, volumes: [db:/data/db]`, recognized{"mongo", certain, "/data/db", ""}},
		{`image: mongodb/mongodb-community-server, command: [bash, -c, "chmod 400 /key; exec mongod --dbpath=/db"], volumes: [db:/db]`, recognized{"mongo", certain, "/db", ""}},
		{`image: mongo:8, command: mongosh --host mongo /init.js`, recognized{"mongo", no, "", ""}},
		{`image: mongo-express`, recognized{"", possible, "", ""}},

		{`image: redis:7-alpine, volumes: [db:/data]`, recognized{"redis", possible, "", ""}},
		{`image: valkey/valkey:8, command: valkey-server --save 30 1, volumes: [db:/data]`, recognized{"redis", no, "", ""}},
		{`image: oliver006/redis_exporter`, recognized{"", possible, "", ""}},
		{`image: gitea/gitea:1.22, environment: [PGDATA=/data/pg], volumes: [db:/data]`, recognized{"", possible, "", ""}},
		{`image: node:22, command: npm start`, recognized{"", no, "", ""}},
	} {
		s := database.RecognizeService(parseService(t, tt.service))
		got := recognized{Product: productNames[s.Product], Certainty: s.Certainty, Dump: s.ProtectionOn("s_db").Dump}
		if data, isMounted := s.Files(); isMounted {
			got.Mount = data.Mount.Target
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: (-want +got):\n%s", tt.service, diff)
		}
	}
}

// Each plan recognises each task, and most are no databases.
func TestRecognizeAllocatesNothing(t *testing.T) {
	for _, service := range []string{
		`image: registry.example.com/team/web:1.2.3, environment: [A=b], volumes: [db:/srv/uploads, /etc/app:/etc/app]`,
		`image: node:22, entrypoint: [tini, --], command: [sh, -c, npm run migrate && npm start], volumes: [db:/data]`,
	} {
		spec := parseService(t, service)
		if allocations := testing.AllocsPerRun(10, func() { database.RecognizeService(spec) }); allocations > 0 {
			t.Errorf("%s: %v allocations", service, allocations)
		}
	}
}
