package work

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/need"
)

// oracleServer is Oracle's MySQL from conda-forge, without a container.
type oracleServer struct{ env []string }

func startOracleServer(t *testing.T, version string) *oracleServer {
	t.Helper()
	bin, dir := "/var/cache/orch-tests/mysql-"+version+"/bin", t.TempDir()
	_, err := os.Stat(bin + "/mysqld")
	if err != nil && os.Getenv("ORCH_APPS") == "" {
		t.Skip("`make test-apps` installs MySQL, and runs this test")
	}
	need.FromConda(t, "MySQL "+version, err == nil)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "s")
	options := []string{"--no-defaults", "--user=root", "--datadir=" + dir + "/data", "--socket=" + socket, "--innodb-buffer-pool-size=32M", "--innodb-redo-log-capacity=8M"}
	if out, err := exec.Command(bin+"/mysqld", append(options, "--initialize-insecure")...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	free.Close()
	server := exec.CommandContext(t.Context(), bin+"/mysqld", append(options, "--bind-address=127.0.0.1", "--mysqlx=OFF", fmt.Sprint("--port=", free.Addr().(*net.TCPAddr).Port))...)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })
	return &oracleServer{[]string{"PATH=" + bin + ":" + os.Getenv("PATH"), "MYSQL_UNIX_PORT=" + socket, "MYSQL_DATABASE=blog"}}
}

func (s *oracleServer) run(t *testing.T, in string, command ...string) string {
	t.Helper()
	var problems strings.Builder
	cmd := exec.CommandContext(t.Context(), "env", command...) // env searches the server's PATH
	cmd.Env, cmd.Stdin, cmd.Stderr = s.env, strings.NewReader(in), &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &problems)
	}
	return string(out)
}

func TestPresetMySQLFrom80To84(t *testing.T) {
	t.Parallel()
	old, next := startOracleServer(t, "8.0"), startOracleServer(t, "8.4")
	client := []string{"mysql", "--no-defaults", "--user=root", "-NB"}
	presetSame(t, "check of an empty server", "blog\n\n", old.run(t, "", presetCommand(api.DumpMySQL, "check")...))
	old.run(t, `CREATE USER root@'%'; GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION; CREATE USER clerk; GRANT SET_USER_ID ON *.* TO clerk;
		CREATE DATABASE blog; USE blog; CREATE TABLE a (n int, KEY (n)); CREATE TABLE z (n int, FOREIGN KEY (n) REFERENCES a (n)); INSERT INTO a VALUES (1);`, client...)
	next.run(t, old.run(t, "", presetCommand(api.DumpMySQL, "dump")...), presetCommand(api.DumpMySQL, "load")...)
	presetSame(t, "restored content", "1\nALLOW_NONEXISTENT_DEFINER\nSET_ANY_DEFINER\nBACKUP_ADMIN\n", next.run(t, `TABLE blog.a;
		SELECT priv FROM mysql.global_grants WHERE user = 'clerk' ORDER BY 1; SELECT priv FROM mysql.global_grants WHERE host = '%' AND priv = 'BACKUP_ADMIN';`, client...))
	presetSame(t, "check of the restored server", "", next.run(t, "", presetCommand(api.DumpMySQL, "check")...))
}
