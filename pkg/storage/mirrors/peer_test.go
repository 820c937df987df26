package mirrors

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// A daemon of version 0.6 sends these requests for a process of 0.4.
func TestRequestsForAProcessOf04AreRefused(t *testing.T) {
	for message, want := range map[string]string{
		`{"Volume":"data","ID":"data","Epoch":6,"Link":"fill","Size":4096}`: "upgrade the primary's node",
		`{"Volume":"data","ID":"data","Epoch":5,"Compare":true}`:            "does not know this request",
	} {
		d := newDesk(newWorld(t, "data"), "b")
		var req peerRequest
		d.commit(nil, receive(strings.NewReader(message), &req))
		if req.Epoch > d.mirror("data").Epoch {
			d.does("data", "a", volume.GoAlone)
		}
		if err := d.local.handleRequest(t.Context(), "a", &req); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", message, err, want)
		}
		if note, _ := d.local.Note(); !note.Whole || d.local.Size() == 0 {
			t.Errorf("%s: the copy has the note %+v, and %d bytes", message, note, d.local.Size())
		}
	}
}

// pipeConn is a connection that no process can take.
type pipeConn struct{ net.Conn }

func (pipeConn) Detach() (*os.File, []byte, error) {
	return nil, nil, errors.New("the link goes to the process")
}

// A daemon of version 0.6 needs both Link and Resync. Only its own Resync shows that its process can serve the join.
func TestInvitationFitsVersion06(t *testing.T) {
	for response, wantRefused := range map[string]string{
		`{"Refusal":"","Resync":true}`: "the link goes to the process",
		`{"Refusal":""}`:               "its mirror process has ended, or is from version 0.4",
	} {
		d := newDesk(newWorld(t, "data"), "a")
		near, far := net.Pipe()
		d.local.Dial = func(context.Context, *api.Node) (rpc.MirrorConn, error) { return pipeConn{near}, nil }
		d.local.ViewChanged = func() <-chan struct{} { return nil }
		var got map[string]any
		d.loops.Go(func() {
			defer far.Close()
			_ = json.NewDecoder(far).Decode(&got) // got shows a failure
			_, _ = io.WriteString(far, response)
		})
		d.local.invite(t.Context(), d.mirror("data"), blockdev.Status{JoinStatus: blockdev.JoinStatus{Probed: true}})
		d.loops.Wait()
		want := map[string]any{"Volume": "data", "ID": "data", "Epoch": 5.0, "Link": "fill", "Resync": true, "Size": 4096.0}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the invitation (-want +got):\n%s", diff)
		}
		if refused := d.local.primary.refused; refused != wantRefused {
			t.Errorf("after %s, the join ends with %q, want %q", response, refused, wantRefused)
		}
	}
}
