package notify

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

func TestRunIsNoNews(t *testing.T) {
	list := api.ServiceList{Services: make([]api.ServiceEntry, 2)}
	list.Services[0].Spec = api.ServiceSpec{Name: "web_run_1", Task: api.TaskSpec{Attended: &api.Attended{}}}
	list.Services[1].Spec.Name = "web"
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	daemon := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		_ = json.NewEncoder(w).Encode(list) // the other procedures find none of their fields
	})}
	daemon.Protocols = new(http.Protocols)
	daemon.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = daemon.Serve(listener) }()
	defer daemon.Close()
	w := &watcher{server: server{Manager: &feature.Manager{}}, client: rpc.NewLocalClient(socket)}
	defer w.client.Close()
	w.Now = time.Now
	cluster, err := w.look(t.Context())
	if err != nil || len(cluster.Services) != 1 || cluster.Services[0].Spec.Name != "web" {
		t.Errorf("%+v: %v", cluster, err)
	}
}
