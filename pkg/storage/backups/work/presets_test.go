package work

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/images"
)

const presetPassword = `a "b' \n $c #d; é*`

func presetFails(t *testing.T, what string, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got error %v, want one with %q", what, err, want)
	}
}

func presetSame(t *testing.T, what, want, got string) {
	t.Helper()
	if want != got {
		diff := cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n"))
		t.Errorf("%s (-want +got):\n%s", what, diff[:min(len(diff), 4000)])
	}
}

// The init script runs as root. It is slow, so that a load meets the temporary server.
const mariadbInit = `
	CREATE TABLE a (n int); INSERT INTO a VALUES (1);
	CREATE TABLE dropped (n int);
	CREATE VIEW seen AS SELECT n FROM a;
	CREATE TRIGGER doubled BEFORE INSERT ON a FOR EACH ROW SET NEW.n = 2 * NEW.n;
	DO SLEEP(1);
	CREATE TABLE z (n int); INSERT INTO z VALUES (1);`

const mariadbData = `
	DROP TABLE dropped;
	CREATE TABLE large (n int PRIMARY KEY, t text) SELECT seq AS n, SHA2(seq, 512) AS t FROM seq_1_to_50000;
	CREATE TABLE odd (b longblob, t text CHARSET utf8mb4, bits bit(8), p point, twice int AS (2 * LENGTH(t)));
	INSERT INTO odd (b, t, bits, p) SELECT UNHEX(CONCAT(SHA2(seq, 512), '000d0a5c271af05c')), '🙂\n);\nDELIMITER ;;', seq, POINT(seq, 1) FROM seq_0_to_255;
	CREATE TABLE past (n int) WITH SYSTEM VERSIONING; INSERT INTO past VALUES (1); UPDATE past SET n = 2;
	CREATE EVENT yearly ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO DELETE FROM a;
	DELIMITER //
	CREATE PROCEDURE fill() BEGIN -- a comment
INSERT INTO ` + "`z`" + ` VALUES (1);
INSERT INTO ` + "`z`" + ` VALUES (2);
	END//`

const mariadbContent = `
	SHOW DATABASES; SHOW TABLES; SELECT * FROM seen; SELECT * FROM z; CHECKSUM TABLE large;
	SELECT HEX(b), HEX(t), HEX(bits), HEX(p), twice FROM odd; SELECT n FROM past FOR SYSTEM_TIME ALL ORDER BY n;
	SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = DATABASE();
	SELECT event_name FROM information_schema.events;
	SELECT routine_definition FROM information_schema.routines WHERE routine_schema = DATABASE();`

const presetWrite = `BEGIN; INSERT INTO a VALUES (5); INSERT INTO z VALUES (5); COMMIT;`

func TestPresetMySQL(t *testing.T) {
	t.Parallel()
	service := presetService{
		kind: api.DumpMySQL, image: presetImage(t, images.MariaDB), data: "/var/lib/mysql",
		command: []string{"start-mariadb", "--innodb-log-file-size=16M"},
	}
	client := func(user, database string) []string {
		return []string{"env", "MYSQL_PWD=" + presetPassword, "mariadb", "-NB", "--comments", "--default-character-set=utf8mb4", "--user=" + user, "--database=" + database}
	}
	t.Run("as root", func(t *testing.T) {
		t.Parallel()
		service := service
		service.client = client("root", "-my shöp.* 1")
		service.env = []string{"MARIADB_ROOT_PASSWORD_FILE=/run/secrets/root", "MARIADB_DATABASE=-my shöp.* 1", "MYSQL_HOST=localhost"}
		service.files = map[string]string{
			"/run/secrets/root":                 presetPassword + "\n",
			"/docker-entrypoint-initdb.d/a.sql": mariadbInit + "CREATE DATABASE gone; CREATE USER gone, clerk; CREATE ROLE reader;",
		}
		testMySQLAsRoot(t, service)
	})
	t.Run("with a random password of root", func(t *testing.T) {
		t.Parallel()
		service := service
		service.client = client("blog", "my_blog")
		service.env = []string{"MYSQL_RANDOM_ROOT_PASSWORD=1", "MYSQL_DATABASE=my_blog", "MYSQL_USER=blog", "MYSQL_PASSWORD=" + presetPassword}
		service.files = map[string]string{"/docker-entrypoint-initdb.d/a.sql": mariadbInit}
		source := service.start(t)
		source.mustDump(t, "") // waits for the server
		source.ask(t, mariadbData)
		want := source.ask(t, mariadbContent)
		target := service.restore(t, source.mustDump(t, presetWrite))
		presetSame(t, "restored content", want, target.ask(t, mariadbContent))

		if _, err := source.dump(t, "", "MYSQL_RANDOM_ROOT_PASSWORD="); err != nil {
			t.Errorf("dump without any variable for root: %v", err)
		}
		_, err := source.dump(t, "", "MYSQL_USER=")
		presetFails(t, "dump without a login", err, "Set MYSQL_ROOT_PASSWORD")
		_, err = source.dump(t, "", "MYSQL_RANDOM_ROOT_PASSWORD=", "MYSQL_ROOT_PASSWORD=wrong")
		presetFails(t, "dump with a wrong password", err, "current password of root")
	})
}

func testMySQLAsRoot(t *testing.T, service presetService) {
	const content = mariadbContent + `
		SELECT user, host FROM mysql.user ORDER BY 1, 2; SHOW GRANTS FOR clerk; SHOW GRANTS FOR reader; SHOW GRANTS FOR PUBLIC;
		SHOW CREATE USER 'o''dd'@'10.%'; SELECT MD5(b) FROM other.huge; SELECT * FROM other.calls;`
	source := service.start(t)
	source.mustDump(t, "") // waits for the server
	source.ask(t, `DROP DATABASE gone; DROP USER gone; ALTER USER clerk IDENTIFIED BY 'new'; CREATE USER 'o''dd'@'10.%' ACCOUNT LOCK;
		GRANT SELECT ON a TO reader; GRANT reader TO clerk; SET DEFAULT ROLE reader FOR clerk; GRANT SELECT (n) ON z TO PUBLIC;
		GRANT SELECT ON dropped TO 'o''dd'@'10.%';
		CREATE DATABASE other; CREATE TABLE other.huge (b longblob) SELECT REPEAT(x'00', 9000000) AS b;
		CREATE DEFINER = clerk FUNCTION other.one() RETURNS int DETERMINISTIC RETURN 1; GRANT EXECUTE ON FUNCTION other.one TO clerk;
		CREATE DEFINER = clerk VIEW other.calls AS SELECT other.one() AS n;`+mariadbData)
	want := source.ask(t, content)
	dump := source.mustDump(t, presetWrite)
	target := service.restore(t, dump)
	presetSame(t, "restored content", want, target.ask(t, content))
	if err := target.run(t, api.Exec{Command: []string{"healthcheck.sh"}}, "", t.Output()); err != nil {
		t.Errorf("health check after the load: %v", err)
	}

	// A new row must not change the other rows' text.
	before := target.mustDump(t, "")
	target.ask(t, "INSERT INTO large VALUES (0, 'new')")
	presetSame(t, "dump with one more row", before, strings.Replace(target.mustDump(t, ""), "INSERT INTO `large` VALUES (0,'new');\n", "", 1))

	half := dump[:strings.Index(dump, "INSERT INTO `large` VALUES (9,")]
	presetFails(t, "load of half a dump", target.load(t, half), "incomplete")
	presetFails(t, "load with an error", target.load(t, half+"DROP TABLE missing;\n"+dump[len(half):]), "missing")
	_, err := source.dump(t, `SELECT id INTO @dump FROM information_schema.processlist WHERE info LIKE 'SELECT /*%'; KILL @dump;`)
	presetFails(t, "dump that loses its connection", err, "Lost connection")
}

const postgresInit = `
	CREATE TABLE a (n int); INSERT INTO a VALUES (1);
	CREATE ROLE clerk LOGIN; CREATE ROLE gone; CREATE DATABASE gone OWNER gone IS_TEMPLATE true;
	SELECT pg_sleep(1);
	CREATE TABLE z (n int); INSERT INTO z VALUES (1);
	\connect postgres
	CREATE TABLE beside (n int); ALTER TABLE beside OWNER TO clerk;
	\connect template1
	CREATE TABLE inherited (n int); ALTER TABLE inherited OWNER TO clerk;`

const postgresData = `
	ALTER DATABASE gone IS_TEMPLATE false; DROP DATABASE gone; DROP ROLE gone;
	ALTER ROLE clerk PASSWORD 'new'; CREATE ROLE reader; GRANT reader TO clerk; GRANT SELECT ON a TO reader;
	CREATE DATABASE western TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' OWNER clerk;
	ALTER DATABASE western SET default_transaction_read_only = on; ALTER DATABASE postgres SET work_mem = '7MB';
	CREATE TABLE large (n serial PRIMARY KEY, t text); INSERT INTO large (t) SELECT repeat(md5(i::text), 4) FROM generate_series(1, 50000) i;
	CREATE TABLE odd (b bytea, t text);
	INSERT INTO odd VALUES ('\x000d0a5cff', E'🙂\n\\.\n'), (NULL, format('CREATE ROLE %I;', current_user));
	CREATE FUNCTION twice() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n = 2 * NEW.n; RETURN NEW; END';
	CREATE TRIGGER doubled BEFORE INSERT ON a FOR EACH ROW EXECUTE FUNCTION twice();
	SELECT lo_from_bytea(4711, '\x00ff');`

const postgresContent = `
	SELECT datname, encoding, datistemplate FROM pg_database ORDER BY 1; SELECT rolname, rolpassword FROM pg_authid ORDER BY 1;
	TABLE a; TABLE z; TABLE odd; SELECT md5(string_agg(t, '' ORDER BY n)) FROM large; SELECT lo_get(4711);
	SELECT has_table_privilege('clerk', 'a', 'SELECT'), tgname FROM pg_trigger;
	\connect postgres
	SHOW work_mem; TABLE beside;`

func TestPresetPostgres(t *testing.T) {
	t.Parallel()
	const user, database = "Shop Owner", `my "shöp's" *`
	service := presetService{
		kind: api.DumpPostgres, image: presetImage(t, images.PostgreSQL), data: "/var/lib/postgresql/data",
		env: []string{
			"POSTGRES_USER_FILE=/run/secrets/user", "POSTGRES_PASSWORD_FILE=/run/secrets/password", "POSTGRES_DB=" + database,
			"PGPORT=5544", "POSTGRES_INITDB_ARGS=--auth=scram-sha-256",
		},
		files: map[string]string{
			"/run/secrets/user": user + "\n", "/run/secrets/password": presetPassword + "\n", "/docker-entrypoint-initdb.d/a.sql": postgresInit,
		},
		client: []string{"env", "PGUSER=" + user, "PGPASSWORD=" + presetPassword, "PGDATABASE=" + database, "psql", "-qAt", "-v", "ON_ERROR_STOP=1"},
	}
	source := service.start(t)
	source.mustDump(t, "") // waits for the server
	source.ask(t, postgresData)
	source.ask(t, "ALTER SYSTEM SET max_connections = 321;")
	want := source.ask(t, postgresContent)
	dump := source.mustDump(t, presetWrite)
	target := service.restore(t, dump)
	presetSame(t, "restored content", want, target.ask(t, postgresContent))
	const setting = "SELECT setting FROM pg_file_settings WHERE name = 'max_connections' ORDER BY seqno DESC LIMIT 1;"
	presetSame(t, "restored setting", "321", strings.TrimSpace(target.ask(t, setting)))
	keys := regexp.MustCompile(`(?m)^\\(un)?restrict .*`) // random
	presetSame(t, "dump of the restored server", keys.ReplaceAllString(dump, ""), keys.ReplaceAllString(target.mustDump(t, ""), ""))

	// The dd of older Alpine images lacks iflag=fullblock. A load may use cat, because the engine gives it a pipe.
	const oldDD = `test -p /dev/stdin; printf '#!/bin/sh\ncase $* in *fullblock*) exit 1; esac; exec cat\n' >"$(command -v dd)"`
	replaceDD := api.Exec{Command: []string{"sh", "-ec", oldDD}, User: "0", Console: api.Console{Stdin: true}}
	if err := target.run(t, replaceDD, dump, t.Output()); err != nil {
		t.Fatal(err)
	}
	if err := target.load(t, dump); err != nil {
		t.Errorf("load with an old dd: %v", err)
	}

	presetFails(t, "load of half a dump", target.load(t, dump[:strings.Index(dump, "\n9\t")+1]), "incomplete")
	presetFails(t, "load with an error", target.load(t, strings.Replace(dump, "\n9\t", "\nnine\t", 1)), "nine")
	_, err := source.dump(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pg_dump';")
	presetFails(t, "dump that loses its connection", err, "pg_dump")
	_, err = source.dump(t, "", "POSTGRES_PASSWORD=wrong")
	presetFails(t, "dump with a wrong password", err, "current login of a superuser")
}
