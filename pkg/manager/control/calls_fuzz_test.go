package control

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/anything"
)

// fuzzedCalls are the procedures that call no other node, with their requests.
var fuzzedCalls = []struct {
	procedure string
	request   func([]byte) (any, error)
}{
	{api.CallUpdateNode.Path, request[api.UpdateNodeRequest]},
	{api.CallScale.Path, request[api.ScaleRequest]},
	{api.CallSteer.Path, request[api.SteerRequest]},
	{api.CallRebalance.Path, request[api.RebalanceRequest]},
	{api.CallRemoveStacks.Path, request[api.RemoveStacksRequest]},
	{api.CallServices.Path, request[api.ServicesRequest]},
	{api.CallRemoveServices.Path, request[api.RemoveServicesRequest]},
	{api.CallNetworks.Path, request[api.NetworksRequest]},
	{api.CallCreateNetwork.Path, request[api.CreateNetworkRequest]},
	{api.CallRemoveNetwork.Path, request[api.NetworkRequest]},
	{api.CallForgetVolume.Path, request[api.ForgetVolumeRequest]},
	{api.CallTasks.Path, request[api.TasksRequest]},
	{api.CallWhy.Path, request[api.WhyRequest]},
	{api.CallReport.Path, request[api.Report]},
	{api.CallTaskFiles.Path, request[api.TaskFilesRequest]},
	{api.CallCreateFile.Path, request[api.CreateFileRequest]},
	{api.CallFiles.Path, request[api.FilesRequest]},
	{api.CallFile.Path, request[api.FileRequest]},
	{api.CallRemoveFile.Path, request[api.FileRequest]},
	{api.CallUpdateCluster.Path, request[api.UpdateClusterRequest]},
	{api.CallUnlockKey.Path, request[api.UnlockKeyRequest]},
	{api.CallRotateToken.Path, request[api.RotateTokenRequest]},
	{api.CallAddUser.Path, request[api.AddUserRequest]},
	{api.CallRemoveUser.Path, request[api.RemoveUserRequest]},
	{api.CallRenew.Path, request[api.RenewRequest]},
}

func request[T any](data []byte) (any, error) {
	return anything.Of[T](data, append(words, "first", "w", "t1", "admin", "viewer", "worker", "active", "drain", "pause")...)
}

// FuzzCalls looks for requests that make a manager panic or return an internal error.
func FuzzCalls(f *testing.F) {
	s := newSite(f)
	must(s.Replica.Commit(f.Context(), []api.Change{
		{Node: &api.Node{ID: "w", Hostname: "w", Role: api.RoleWorker, Availability: api.AvailabilityActive}},
		{Service: &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web", 8080)}},
		{Task: &api.Task{ID: "t1", ServiceID: "web", ServiceName: "blog_web", Slot: 1, NodeID: "w", Status: api.TaskStatus{State: api.TaskRunning}}},
	}))
	for i := range fuzzedCalls {
		f.Add(byte(i), []byte{})
		f.Add(byte(i), []byte{3, 9, 1, 2, 5, 1, 1, 8, 40, 3, 1, 0, 1, 1, 7, 2})
	}
	f.Fuzz(func(t *testing.T, which byte, data []byte) {
		call := fuzzedCalls[int(which)%len(fuzzedCalls)]
		req, err := call.request(data)
		if err != nil {
			t.Fatal(err)
		}
		body := string(must(json.Marshal(req)))
		r := httptest.NewRequest(http.MethodPost, call.procedure, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		answer := httptest.NewRecorder()
		s.mux.ServeHTTP(unhurried{answer}, r.WithContext(rpc.WithCaller(r.Context(), rpc.Caller{Local: true})))
		if answer.Code == http.StatusInternalServerError {
			t.Errorf("%s %s: %s", call.procedure, body, answer.Body)
		}
	})
}

// unhurried accepts write deadlines, which httptest's response does not.
type unhurried struct{ *httptest.ResponseRecorder }

func (unhurried) SetReadDeadline(time.Time) error { return nil }
