package e2e

import (
	"bytes"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/tests/oddtree"
	"github.com/orch-dev/orch/tests/released"
	"github.com/orch-dev/orch/tests/stores"
)

// TestWriteStored has the program of the commit ORCH_RELEASE write the test data of a release.
// tests/released/README.md describes the files.
func TestWriteStored(t *testing.T) {
	commit := os.Getenv("ORCH_RELEASE")
	if commit == "" {
		t.Skip("set ORCH_RELEASE to write the test data of a release")
	}
	program := filepath.Join(t.TempDir(), "orch")
	buildReleased(t, commit, program)
	if t.Run("real", func(t *testing.T) { writeCluster(t, commit, program) }) {
		t.Run("copy", func(t *testing.T) { writeRehearsal(t, commit, program) })
	}
	t.Run("events", func(t *testing.T) { writeEvents(t, commit, program) })
}

// writeCluster uses one feature after the other, and keeps what the cluster has stored.
func writeCluster(t *testing.T, commit, program string) {
	needMirrors(t)
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Nodes: 2, Managers: 1, Binary: program})
	c.run(t, "n1", "cluster", "update", "--lease", "30s")
	c.useShopImages(t)

	c.keepReboot(t, commit) // while no task holds a reboot back
	c.fillStore(t, commit)  // early, because the images of the other stacks are missing where the store is restored

	c.secret(t, "token", "a secret")
	c.deployStored(t, "site")
	c.addRules(t)
	c.keepMirror(t, commit)
	c.troubleMirror(t)
	c.addLists(t)
	c.loseBackups(t)
	c.addHome(t)
	c.addSettings(t)
	c.addDockerRecords(t)
	c.beginSlowWork(t)
	c.awaitRecords(t, "mirror status", "notification codes", "notification timers")
	c.keepState(t, commit)
}

// writeRehearsal keeps the state of a rehearsal, which has records that no real cluster has.
func writeRehearsal(t *testing.T, commit, program string) {
	dir := released.Unpack(t, "store-"+commit)
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC, Nodes: 1, Binary: program})
	c.orch = program
	c.run(t, "n1", "leave", "--force")
	if out, err := c.given(t, "n1", released.Key(t, "store-"+commit), "cluster", "restore", "--rehearse", "--isolate", "--store", dir); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.keepState(t, commit+"-rehearsal")
}

// keepReboot keeps a state in which a round of reboots has taken n2. The command needs ssh, so this makes its calls.
func (c *cluster) keepReboot(t *testing.T, commit string) {
	t.Helper()
	node := api.NodeID(strings.TrimSpace(c.run(t, "n1", "node", "inspect", "--format", "{{.ID}}", "n2")))
	take := func(step api.RebootStep) {
		await(t, patience, "the step "+string(step)+" of a reboot", func() error {
			req := &api.RebootRequest{Run: "run", Job: "job", Step: step, Node: node, Boot: "boot"}
			progress, err := query(t.Context(), c, "n1", api.CallReboot, req)
			if progress.Waiting != "" {
				return errors.New(progress.Waiting)
			}
			return err
		})
	}
	take(api.RebootTake)
	c.keepState(t, commit+"-reboot")
	take(api.RebootGiveBack)
	take(api.RebootFinish)
}

// addLists adds the named lists office and bans, and rules that use office.
func (c *cluster) addLists(t *testing.T) {
	t.Helper()
	set := func(ranges string, args ...string) {
		if out, err := c.given(t, "n1", ranges, append([]string{"net", "list", "set"}, args...)...); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	set("10.201.0.0/24\n2001:db8::/32\n", "office", "-")
	set("203.0.113.128/25\n", "bans", "-", "--block")
	c.deployStored(t, "lists")
}

// troubleMirror adds a mirror that was held open at its switch, cannot grow, and lacks an image on its second node.
func (c *cluster) troubleMirror(t *testing.T) {
	t.Helper()
	const volume = "troubled_tables"
	c.deployStored(t, "troubled", "--resolve-image", "never")
	_, second := c.awaitMirrors(t, "n1", volume)
	held, err := os.Open(inside(t, c, c.mustServe(t, "troubled_db")[0], "/var/lib/mysql"))
	mustDo(t, err)
	defer held.Close()
	c.run(t, "n1", "volume", "move", "--yes", volume, "--node", second)
	primary, _ := c.awaitMirrors(t, "n1", volume)

	largestFile := unix.Rlimit{Cur: 350 << 20, Max: unix.RLIM_INFINITY} // has the effect of a full disk
	mustDo(t, unix.Prlimit(c.Status(c.find(primary)).PID, unix.RLIMIT_FSIZE, &largestFile, nil))
	defer c.Setenv("SIZE", "400m")()
	c.deployStored(t, "troubled", "--resolve-image", "never", "--detach")
	c.awaitRecords(t, "mirror failover", "mirror health", "mirror held open", "mirror image fault", "mirror wait", "mirror with synced directories")
}

// loseBackups adds a store with a login for workers, and deletes the snapshots of its repository.
func (c *cluster) loseBackups(t *testing.T) {
	t.Helper()
	servers := stores.StartREST(t, stores.Place{Addr: lab.ClientAddr, In: c.InClient})
	limited := servers.AppendOnly.Location("lossy")
	create := append([]string{"volume", "store", "create", "lossy", "--worker-location", limited.Repository}, servers.Full.Args("lossy")...)
	for name, value := range limited.Env {
		create = append(create, "--worker-env", name+"="+value)
	}
	c.run(t, "n1", create...)
	c.deployStored(t, "lossy")
	c.run(t, "n1", "volume", "backup", "lossy_data")
	shell(t, servers.Dir, "rm lossy/snapshots/*")
	c.awaitRecords(t, "missing backup")
	c.run(t, "n1", "stack", "rm", "-y", "lossy") // its work would keep the state from resting
}

// addHome adds a database whose files are in a node's path.
func (c *cluster) addHome(t *testing.T) {
	t.Helper()
	defer c.Setenv("DIRECTORY", t.TempDir())()
	c.deployStored(t, "home")
	c.awaitRecords(t, "database home")
}

// addRules adds rules of the network, blocks, and a call that the managers remember.
func (c *cluster) addRules(t *testing.T) {
	t.Helper()
	c.deployStored(t, "rules")
	c.run(t, "n1", "net", "block", "198.51.100.0/24", "2001:db8:bad::/48")
	c.run(t, "n1", "net", "block", "203.0.113.9", "--for", "24h")
	_, err := c.inside(t, c.mustServe(t, "rules_web")[0]).whoami(c.vip(t, "rules_db") + ":8080")
	mustDo(t, err)
	c.awaitRecords(t, "calls")
}

// keepMirror fills a mirrored volume, and keeps both copies with their marks, and a listing of the files.
func (c *cluster) keepMirror(t *testing.T, commit string) {
	t.Helper()
	c.deployStored(t, "mirrored")
	primary, second := c.awaitMirrors(t, "n1", "mirrored_data")
	data := inside(t, c, c.mustServe(t, "mirrored_files")[0], "/data")
	mustDo(t, oddtree.Make(data))
	listing, err := oddtree.Listing(data)
	mustDo(t, err)
	writeStored(t, "mirror-"+commit+".txt", []byte(listing))

	copies := t.TempDir()
	shell(t, copies, `fsfreeze --freeze "$1"; trap 'fsfreeze --unfreeze "$1"' EXIT
		cp -a --sparse=always "$2/mirrors" primary; cp -a --sparse=always "$3/mirrors" second`,
		data, c.find(primary).StateDir, c.find(second).StateDir)
	pack(t, copies, "mirror-"+commit+".tar.gz", "--sparse", "primary", "second")
}

// awaitRecords waits until the state has a record of each kind.
func (c *cluster) awaitRecords(t *testing.T, kinds ...string) {
	t.Helper()
	await(t, patience, "the records are stored", func() error {
		_, snap := c.backUpState(t)
		for _, kind := range kinds {
			if len(api.RecordKind[json.RawMessage]{Name: kind}.Encoded(snap)) == 0 {
				return fmt.Errorf("the state has no %s record", kind)
			}
		}
		return nil
	})
}

// fillStore backs up the stack shop, and keeps the store with its key and its newest state.
func (c *cluster) fillStore(t *testing.T, commit string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "store")
	key := strings.TrimSpace(c.run(t, "n1", "volume", "store", "create", "-q", "offsite", dir))
	c.deployStored(t, "shop")
	c.sql(t, "CREATE TABLE prices (item text PRIMARY KEY, cents int); INSERT INTO prices VALUES ('tea', 250), ('crème', 410); CREATE ROLE clerk")
	shell(t, inside(t, c, c.mustServe(t, "shop_files")[0], "/data"),
		`mkdir -m 750 docs; echo hello >docs/note; chmod 640 docs/note; chown 1000:1001 docs/note; ln docs/note hard; ln -s docs/note soft`)
	c.run(t, "n1", "volume", "backup", "shop_db", "shop_files")
	c.run(t, "n1", "volume", "verify", "shop_files")
	c.awaitSavedState(t)

	copied := t.TempDir()
	await(t, patience, "a copy of the idle store", func() error {
		return exec.CommandContext(t.Context(), "sh", "-c", `rm -rf "$1"/*; cp -a "$0"/. "$1" && diff -r "$0" "$1" && test -z "$(ls "$1/locks")"`, dir, copied).Run()
	})
	shell(t, copied, `find . -type d -empty -path './data/*' -delete`)
	pack(t, copied, "store-"+commit+".tar.gz", ".")
	writeStored(t, "store-"+commit+".key", []byte(key+"\n"))
	saved, req := store.New(), &api.RestoreFromStoreRequest{Store: api.StoreLocation{Repository: copied}}
	req.Key = key
	if _, err := backups.FetchState(t.Context(), backups.Config{RunDir: t.TempDir()}, req, cryptorand.Reader, saved.Restore); err != nil {
		t.Fatal(err)
	}
	writeObjects(t, commit+"-store", saved.Snapshot())
}

// addSettings fills the lists of api.Cluster, and adds the records that stay. All addresses are the lab's.
func (c *cluster) addSettings(t *testing.T) {
	t.Helper()
	client := lab.ClientAddr.String()
	c.secret(t, "dns", `{"Nameserver": "`+client+`:53", "TSIGKey": "orch", "TSIGSecret": "c2VjcmV0", "TSIGAlgorithm": "hmac-sha256"}`)
	for _, command := range []string{
		"cluster update --ui --trusted-proxies " + client + "/32,list:office,lists_tunnel --http-email ops@example.com --http-dns example.com=rfc2136:dns",
		"ui --link --role viewer",
		"join-token worker --rotate",
		"user add alice --role admin -o -",
		"user add bob --role viewer -o -",
		"user add ci --role deployer --stack shop --grant store=offsite --grant port=25 -o -",
		"address add 10.201.0.200 --api",
		"notify add team http://" + client + ":9/orch --deploys",     // nothing listens there, so messages wait
		"notify add patient http://" + client + ":9/orch --after 1h", // its timer runs for the failure of the first target
	} {
		c.run(t, "n1", strings.Fields(command)...)
	}
	c.deployStored(t, "features")
	c.run(t, "n1", "job", "run", "features_report")

	// The creation of this repository fails, so its key stays pending.
	dangling := filepath.Join(t.TempDir(), "dangling")
	if err := os.Symlink("absent/absent", dangling); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Orch(t.Context(), "n1", "volume", "store", "create", "broken", dangling); err == nil {
		t.Fatal("a store was created behind a dangling link")
	}
}

// addDockerRecords writes a network, a service and a node through Docker's API.
func (c *cluster) addDockerRecords(t *testing.T) {
	t.Helper()
	socket := c.dockerSocket("n1")
	cli := socket.cli(t, currentDocker)
	cli.run(t, "network", "create", "-d", "overlay", "--attachable", "--ipv6", "--label", "team=web", "shared")
	cli.run(t, "service", "create", "-d", "--no-resolve-image", "--name", "tool", "--replicas", "0", "--network", "shared", probeImage("v1"))
	cli.run(t, "service", "update", "-d", "--no-resolve-image", "--env-add", "A=1", "tool")
	await(t, patience, "n2 has a name in Docker's API", func() error {
		version := strings.TrimSpace(cli.run(t, "node", "inspect", "-f", "{{.Version.Index}}", "n2"))
		res := socket.request(t, http.MethodPost, "/nodes/n2/update?version="+version, `{"Name": "second", "Role": "worker", "Availability": "active"}`)
		if res.status != http.StatusOK {
			return errors.New(string(res.body))
		}
		return nil
	})
}

// beginSlowWork starts a move, a removal and a rotation of the CA. None of them can end.
func (c *cluster) beginSlowWork(t *testing.T) {
	t.Helper()
	c.deployStored(t, "leaving")
	c.run(t, "n1", "stack", "rm", "-d", "leaving")
	c.run(t, "n1", "volume", "move", "-d", "-y", "features_data", "--node", c.names(c.mustServe(t, "features_mover")[0].NodeName)[0])
	c.run(t, "n1", "ca", "rotate") // it waits for the users
	await(t, patience, "the move holds the volume", func() error {
		_, snap := c.backUpState(t)
		if hold, err := api.VolumeHolds.Get(snap, "features_data"); hold == nil {
			return errors.Join(errors.New("no hold"), err)
		}
		return nil
	})
}

// keepState keeps the state directory of n1, a backup with its key, and their objects. All have the same index.
func (c *cluster) keepState(t *testing.T, name string) {
	t.Helper()
	await(t, patience, "the state is the same before and after its copy", func() error {
		_, before := c.backUpState(t)
		if err := c.Pause("n1"); err != nil {
			t.Fatal(err)
		}
		pack(t, c.find("n1").StateDir, "state-"+name+".tar.gz", "node.json", "raft")
		if err := c.Resume("n1"); err != nil {
			t.Fatal(err)
		}
		file, after := c.backUpState(t)
		if before.Index != after.Index {
			return fmt.Errorf("the index went from %d to %d", before.Index, after.Index)
		}
		writeStored(t, name+".backup", file)
		writeStored(t, name+".key", []byte(c.run(t, "n1", "cluster", "backup-key", "-q")))
		writeObjects(t, name, after)
		return nil
	})
}

// backUpState returns a backup of the cluster's state, and its objects.
func (c *cluster) backUpState(t *testing.T) ([]byte, *api.Snapshot) {
	t.Helper()
	file := []byte(c.run(t, "n1", "cluster", "backup", "-"))
	key, err := seal.ParseUnlockKey(strings.TrimSpace(c.run(t, "n1", "cluster", "backup-key", "-q")))
	if err != nil {
		t.Fatal(err)
	}
	saved := store.New()
	if _, err := statefile.Read(bytes.NewReader(file), key, cryptorand.Reader, saved.Restore); err != nil {
		t.Fatal(err)
	}
	return file, saved.Snapshot()
}

func writeObjects(t *testing.T, name string, snap *api.Snapshot) {
	t.Helper()
	text, err := json.MarshalIndent(snap, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	writeStored(t, "state-"+name+".json", append(text, '\n'))
}

func writeStored(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := os.WriteFile(released.File(t, name), content, 0o644); err != nil {
		t.Fatal(err)
	}
}

// pack writes files of a directory to an archive of the test data.
func pack(t *testing.T, dir, archive string, files ...string) {
	t.Helper()
	shell(t, dir, `tar --numeric-owner -czf "$@"`, append([]string{released.File(t, archive)}, files...)...)
}
