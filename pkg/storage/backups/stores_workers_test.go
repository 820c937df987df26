package backups

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
	"github.com/orch-dev/orch/tests/stores"
)

// putRESTStore gives a leader the store "nas", in a repository whose key is quick to open.
func putRESTStore(t *testing.T, s *server, servers *stores.REST) api.StoreAccess {
	stores.Fill(t, filepath.Join(servers.Dir, "one"))
	access := api.StoreAccess{Name: "nas", StoreLocation: servers.Full.Location("one"), Password: stores.Password}
	repo := checked(s.cfg.Open(access, 0))(t)
	defer repo.Close()
	st := &store{Access: access, RepositoryID: checked(repo.ID(t.Context()))(t)}
	checked(s.Replica.Commit(t.Context(), checked(storeRecords.Put(s.Replica.Snapshot(), "nas", st))(t)))(t)
	return access
}

func TestWorkerLoginIsTested(t *testing.T) {
	t.Parallel()
	stores.EachRestic(t, func(t *testing.T, program string) {
		s, ctx, servers := newLeader(t, "c"), t.Context(), stores.StartREST(t, stores.Place{})
		runDir := t.TempDir()
		s.cfg.Machine = &work.Machine{Open: func(access api.StoreAccess, _ time.Duration) (work.Repository, error) {
			return restic.Open(access, restic.Options{RunDir: runDir, Program: program})
		}}
		putRESTStore(t, s, servers)
		var shown []string
		update := func(workers api.StoreLocation, rights api.WorkerRights, says string) {
			t.Helper()
			res, err := s.updateStore(ctx, &api.UpdateStoreRequest{Name: "nas", Workers: &workers})
			said := fmt.Sprint(err)
			if err == nil {
				said = strings.Join(res.Warnings, "\n")
			}
			entry := checked(s.listStores(ctx, nil))(t).Stores[0]
			if entry.Workers != rights || !strings.Contains(said, says) || (said == "") != (says == "") {
				t.Errorf("got %q and %q, want %q and %q", entry.Workers, said, rights, says)
			}
			shown = append(shown, said, fmt.Sprint(entry))
		}
		update(servers.Full.Location("one"), api.WorkersCanDelete, "can delete backups")
		var facts api.NodeFacts
		if addFacts(s.Replica.Snapshot(), s.Now(), &facts); len(facts.StoreWarnings) != 1 {
			t.Errorf("orch doctor learns %q", facts.StoreWarnings)
		}
		limited := servers.AppendOnly.Location("one")
		update(limited, api.WorkersAppendOnly, "")
		if locks := checked(os.ReadDir(filepath.Join(servers.Dir, "one", "locks")))(t); len(locks) > 0 {
			t.Errorf("the test has left the locks %v", locks)
		}

		// A refusal leaves the login as it was.
		update(api.StoreLocation{Env: map[string]string{"RESTIC_REST_PASSWORD": "a-wrong-password"}}, api.WorkersAppendOnly, "access is denied")
		update(api.StoreLocation{Repository: strings.Replace(limited.Repository, "://", "://user:password-in-url@", 1)}, api.WorkersAppendOnly, "give them with --worker-env")
		stores.Fill(t, filepath.Join(servers.Dir, "copy"))
		update(servers.AppendOnly.Location("copy"), api.WorkersAppendOnly, "or a copy of it")
		if diff := cmp.Diff(limited, checked(workerLogins.Get(s.Replica.Snapshot(), "nas"))(t).Given); diff != "" {
			t.Errorf("the login (-want +got):\n%s", diff)
		}
		for _, secret := range []string{stores.FullPassword, stores.AppendPassword, "a-wrong-password", "password-in-url"} {
			if strings.Contains(fmt.Sprint(shown), secret) {
				t.Errorf("%q is shown: %q", secret, shown)
			}
		}
		checked(s.updateStore(ctx, &api.UpdateStoreRequest{Name: "nas", NoWorkerLogin: true}))(t)
		if got := checked(s.listStores(ctx, nil))(t).Stores[0].Workers; got != api.WorkersHaveFullLogin {
			t.Errorf("without their login, workers have %q", got)
		}
	})
}

// The workers' key has the manual's policy: it may delete only below locks/. Amazon refuses without the words "access denied".
func TestWorkerLoginOnAmazon(t *testing.T) {
	t.Parallel()
	s, workers := behindPolicy(t, func(r *http.Request) bool {
		return r.Method == http.MethodDelete && !strings.Contains(r.URL.Path, "/locks/")
	})
	res := checked(s.updateStore(t.Context(), &api.UpdateStoreRequest{Name: "one", Workers: &workers}))(t)
	if got := checked(s.listStores(t.Context(), nil))(t).Stores[0].Workers; got != api.WorkersAppendOnly {
		t.Errorf("the workers' login is %q: %q", got, res.Warnings)
	}
}

// behindPolicy returns a leader with the store "one" on S3, and a further way to it that refuses some requests in Amazon's words.
func behindPolicy(t *testing.T, refuses func(*http.Request) bool) (*server, api.StoreLocation) {
	s, access := newLeader(t, "c"), stores.StartS3(t, stores.Place{}).Repository("one")
	repo := checked(s.cfg.Open(access, 0))(t)
	defer repo.Close()
	st := &store{Access: access, RepositoryID: checked(repo.ID(t.Context()))(t)}
	checked(s.Replica.Commit(t.Context(), checked(storeRecords.Put(s.Replica.Snapshot(), "one", st))(t)))(t)

	bucket := checked(url.Parse(strings.TrimPrefix(access.Repository, "s3:")))(t)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: bucket.Host})
	policy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !refuses(r) {
			proxy.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>AccessDenied</Code><Message>User: arn:aws:iam::1:user/workers is not authorized to perform: s3:DeleteObject</Message></Error>")
	}))
	t.Cleanup(policy.Close)
	return s, api.StoreLocation{Repository: "s3:" + policy.URL + bucket.Path, Env: access.Env}
}

func TestUpdateFindsAStoreThatTakesNoBackup(t *testing.T) {
	t.Parallel()
	for _, method := range []string{http.MethodPut, http.MethodDelete} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			s, limited := behindPolicy(t, func(r *http.Request) bool { return r.Method == method })
			res := checked(s.updateStore(t.Context(), &api.UpdateStoreRequest{Name: "one", StoreLocation: limited}))(t)
			if len(res.Unusable) != 1 || !strings.Contains(strings.Join(res.Warnings, "\n"), "takes no backup") {
				t.Errorf("the update says %+v", res)
			}
		})
	}
}

// The worker's backup fails, and it calls its own snapshot and those of others torn.
func TestLeaderDeletesTornSnapshots(t *testing.T) {
	t.Parallel()
	s, ctx, servers := newLeader(t, "c"), t.Context(), stores.StartREST(t, stores.Place{})
	nodes, worker := addNodes(t, s)
	repo := checked(s.cfg.Open(putRESTStore(t, s, servers), 0))(t)
	defer repo.Close()
	checked(s.Replica.Commit(ctx, checked(planWorkerLogin(s.Replica.Snapshot(), "nas", &workerLogin{Given: servers.AppendOnly.Location("one")}))(t)))(t)
	write := func(host string, tags restic.Tags) string {
		return checked(repo.BackupStream(ctx, restic.DumpFile, strings.NewReader("rows"), restic.Backup{Tags: tags, Host: host}))(t).ID
	}
	own := backupTags("c", "data")
	others := []string{write("n2", own), write("n3", own), write("n2", backupTags("c", "another")), write("n2", stateTags), write("n2", backupTags("other", "data"))}
	checked(s.Replica.Commit(ctx, checked(backupRecords.Put(s.Replica.Snapshot(), others[0], &api.VolumeBackup{ID: others[0], Volume: "data", Store: "nas"}))(t)))(t)
	torn := write("n2", own)
	rpc.ServeStream(worker, api.CallTakeBackup, func(_ context.Context, req *api.TakeRequest, send func(*api.BackupProgress) error) error {
		nodes.note("n2", req.Volumes[0].Store)
		return errors.Join(send(&api.BackupProgress{Torn: append(slices.Clone(others), torn[:8])}), api.Errorf(api.CodeConflict, "a task has started"))
	})
	_, err := s.take(ctx, "", newCatalog(s.Replica.Snapshot()).copies["data"], "nas", nil)
	wantRefusal(t, err, "a task has started")
	if diff := cmp.Diff(others, snapshotIDs(t, repo)); diff != "" {
		t.Errorf("snapshots (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"n2 " + stores.AppendPassword}, nodes.logins); diff != "" {
		t.Errorf("logins (-want +got):\n%s", diff)
	}
}

func TestWorkerLoginTakesNoCredentialsFromTheFullOne(t *testing.T) {
	c := newCluster(t, oneDatabase)
	full := api.StoreAccess{Name: "offsite", StoreLocation: api.StoreLocation{Repository: "s3:host/bucket", Env: map[string]string{
		"AWS_ACCESS_KEY_ID": "full", "AWS_SECRET_ACCESS_KEY": "full", "AWS_SESSION_TOKEN": "full", "HTTPS_PROXY": "http://user:full@proxy", "AWS_DEFAULT_REGION": "north",
	}}}
	given := &api.StoreLocation{Env: map[string]string{"AWS_ACCESS_KEY_ID": "id"}}
	_, err := nextWorkerLogin(c.snap(), full, given)
	wantRefusal(t, err, "--worker-env AWS_SECRET_ACCESS_KEY")
	given.Env["AWS_SECRET_ACCESS_KEY"] = "secret"
	want := api.StoreLocation{Repository: "s3:host/bucket", Env: map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_DEFAULT_REGION": "north"}}
	if diff := cmp.Diff(want, checked(nextWorkerLogin(c.snap(), full, given))(t).beside(full).StoreLocation); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAWorkerCannotClaimWork(t *testing.T) {
	c := newCluster(t, `
services:
  db: {image: db, volumes: ["data:/data"], deploy: {mode: global, placement: {constraints: [node.hostname==n1]}}}
volumes:
  data: {x-orch: {backup: {to: offsite}}}
`)
	c.changeNode("n2", func(n *api.Node) { n.Role = api.RoleWorker })
	c.list("n2", "shop_data")
	c.settle()
	cat := newCatalog(c.snap())
	if diff := cmp.Diff(map[api.NodeID]bool{"n1": true}, cat.nodesBackingUpTo("offsite")); diff != "" {
		t.Errorf("nodes with work (-want +got):\n%s", diff)
	}
	if cat.isOnlyClaimed(cat.on("shop_data", "n1")) || !cat.isOnlyClaimed(cat.on("shop_data", "n2")) {
		t.Error("only the copy on n2 is a mere claim")
	}
	if n, _ := cat.testNode(&api.VolumeBackup{Volume: "shop_data", Node: "n2"}, c.now); n != nil && n.ID == "n2" {
		t.Error("n2 gets a test restore")
	}
}

// Pruning may take hours, and the store is only busy meanwhile.
func TestWriteTestDoesNotAwaitPruning(t *testing.T) {
	t.Parallel()
	s, res := newLeader(t, "c"), &api.StoreResponse{}
	release, _ := s.locks.tryAlone("one")
	defer release()
	ended, cancel := context.WithCancel(t.Context()) // a wait would end with an error
	cancel()
	if s.checkWrites(ended, nil, "one", res); len(res.Unusable)+len(res.Warnings) > 0 {
		t.Errorf("the update says %+v", res)
	}
}
