package control

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func certificateFile(host, pem string, version api.Index) api.Change {
	data := must(json.Marshal(api.CertificateState{PEM: []byte(pem)}))
	return api.Change{File: &api.File{ID: api.FileID("c-" + host), Class: api.ClassCertificate, Name: host, Data: data, Meta: api.Meta{Modified: version}}}
}

// A node with a front door gets all certificates and users, and then only what changes, until the front
// door ends.
func TestDoorSecrets(t *testing.T) {
	s := newSite(t)
	ctx := deadline(t)
	entrance, other := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker)
	door := &api.Task{ID: "d", ServiceID: "door", ServiceName: api.DoorServiceName, NodeID: entrance.node.ID,
		Desired: api.DesiredRun, Spec: api.TaskSpec{Door: true}, Status: api.TaskStatus{State: api.TaskRunning}}
	secret := func(name, id, text string) api.Change {
		return api.Change{File: &api.File{ID: api.FileID(id), Class: api.ClassSecret, Name: name, Data: []byte(text)}}
	}
	web := &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "blog_web", HTTP: []api.HTTPRoute{
		{Host: "a.example"}, {Host: "c.example", Certificate: "a.example", Auth: "staff"}}}}
	must(s.Replica.Commit(ctx, []api.Change{
		{Task: door}, {Service: web}, secret("a.example", "s1", "own"), secret("staff", "s2", "ann:x"), secret("other", "s3", "hidden"),
		certificateFile("a.example", "first", 0), certificateFile("b.example", "", 0),
	}))

	if err := rpc.Follow(ctx, other.client, api.CallDoorSecrets, &api.Empty{}, func(*api.DoorSecrets) error { return nil }); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a node without a front door: %v", err)
	}
	messages, ended := make(chan *api.DoorSecrets), make(chan error, 1)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		ended <- rpc.Follow(ctx, entrance.client, api.CallDoorSecrets, &api.Empty{}, func(m *api.DoorSecrets) error {
			select {
			case messages <- m:
			case <-ctx.Done():
			}
			return nil
		})
	}()
	next := func(want *api.DoorSecrets) {
		t.Helper()
		select {
		case got := <-messages:
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		case err := <-ended:
			t.Fatal("the stream has ended:", err)
		case <-ctx.Done():
			t.Fatal("no message")
		}
	}
	mac := hmac.New(sha256.New, []byte(s.Replica.Snapshot().Cluster.ManagerToken))
	mac.Write([]byte("stateless reset of QUIC"))
	key := mac.Sum(nil)
	next(&api.DoorSecrets{
		ResetKey:        key,
		Certificates:    map[string][]byte{"a.example": []byte("first")},
		OwnCertificates: map[string][]byte{"a.example": []byte("own")},
		Users:           map[string][]byte{"staff": []byte("ann:x")},
	})

	version := func() api.Index { return s.Replica.Snapshot().Files["c-a.example"].Meta.Modified }
	must(s.Replica.Commit(ctx, []api.Change{{Node: &api.Node{ID: "n", Role: api.RoleWorker}}})) // causes no message
	must(s.Replica.Commit(ctx, []api.Change{certificateFile("a.example", "second", version())}))
	next(&api.DoorSecrets{Update: true, Certificates: map[string][]byte{"a.example": []byte("second")}})

	routes := *s.Replica.Snapshot().Services["web"]
	routes.Spec.HTTP = routes.Spec.HTTP[:1]
	must(s.Replica.Commit(ctx, []api.Change{{Service: &routes}}))
	next(&api.DoorSecrets{Update: true, OwnCertificates: map[string][]byte{"a.example": nil}, Users: map[string][]byte{"staff": nil}})

	over := *s.Replica.Snapshot().Tasks["d"]
	over.Status.State = api.TaskShutdown
	must(s.Replica.Commit(ctx, []api.Change{{Task: &over}}))
	select {
	case err := <-ended:
		if api.CodeOf(err) != api.CodeDenied {
			t.Error("after the front door's end:", err)
		}
	case <-time.After(time.Minute):
		t.Error("the stream outlives the front door")
	}
}
