package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/wait"
)

// A second copy on a node of version 0.4 knows no marks. QEMU's job fills it from nothing.

// fill fills the second copy, and leads the writes to it.
func (j *join) fill() error {
	defer j.other.Close()
	m, err := dialMonitor(quorumSocket + ".qmp")
	if err != nil {
		return err
	}
	defer m.conn.Close()
	defer m.clearFill(j.life)
	carrying, err := carryFill(j.ctx, j.other)
	if err != nil {
		return err
	}
	// Until the copy is filled, the end of the fill's connection ends the join.
	stopWatching := context.AfterFunc(carrying, func() { j.end(context.Cause(carrying)) })
	err = j.fillAndHandOver(m)
	fillHasHeld := stopWatching()
	if err != nil || !fillHasHeld {
		j.end(errors.Join(context.Cause(carrying), err)) // before clearFill, which may wait for the writes
		return nil
	}
	j.whileLinked(func() {
		j.setState(Mirrored)
		j.status.Filled = 100
	})
	return nil
}

// fillAndHandOver has QEMU's job fill the second copy. It then leads the writes over the leg, and ends the job.
func (j *join) fillAndHandOver(m *monitor) error {
	if err := m.beginFill(j.ctx, j.marker.imageSize()); err != nil {
		return err
	}
	err := m.awaitFill(j.ctx, func(job fillJob) bool {
		if !job.ready() {
			j.inEpoch(func() { j.status.Filled = job.percent() })
		}
		return job.ready()
	})
	if err != nil {
		return err
	}
	j.leadWrites() // the job still carries each write, so none is lost in the change
	return m.finishFill(j.ctx)
}

// carryFill carries QEMU's next connection to the socket of Fill. The returned context ends with that connection.
func carryFill(ctx context.Context, l *link) (context.Context, error) {
	_ = os.Remove(string(Fill))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: string(Fill)})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false) // the next join may have the name by then
	carrying, end := context.WithCancelCause(ctx)
	context.AfterFunc(carrying, func() { listener.Close() })
	go func() {
		qemu, err := listener.Accept()
		if err != nil {
			end(err)
			return
		}
		end(l.carry(carrying, qemu))
	}()
	return carrying, nil
}

// fillNode has the options of the job's target, as members of a JSON object.
const fillNode = `"driver": "nbd", "node-name": "fill", "export": "v", "server": {"type": "unix", "path": "` + string(Fill) + `"}`

// fillJob is the state of QEMU's job that fills the second copy.
type fillJob struct {
	Status, Error string
	Offset, Len   int64 // bytes that it has copied, and that it has to copy in all
}

func (j fillJob) ready() bool     { return j.Status == "ready" }
func (j fillJob) concluded() bool { return j.Status == "concluded" }
func (j fillJob) percent() int    { return int(100 * j.Offset / max(j.Len, 1)) }

// beginFill copies an image of size bytes to the socket of Fill. Each write also goes there, and waits for it.
//
// The target may unmap, because QEMU otherwise throttles the zeroes of unused space like data. But it gets that
// option only after the job's start. A job that starts with it first zeroes the whole target, and then forgets
// which writes are in progress. It can then overwrite such a write in the target with zeroes or older data.
func (m *monitor) beginFill(ctx context.Context, size int64) error {
	if _, err := m.call("blockdev-add", fillNode); err != nil {
		return err
	}
	job := fmt.Sprint(`"job-id": "j", "device": "both", "target": "fill", "sync": "full", "copy-mode": "write-blocking", `,
		`"auto-dismiss": false, "buf-size": 1048576, "speed": `, sendRate)
	if _, err := m.call("blockdev-mirror", job); err != nil {
		return err
	}
	started := func(j fillJob) bool { return j.Len >= size || j.ready() }
	if err := m.awaitFill(ctx, started); err != nil {
		return err
	}
	_, err := m.call("blockdev-reopen", `"options": [{`+fillNode+`, "discard": "unmap"}]`)
	return err
}

// awaitFill waits until done accepts the job's state. It fails if the job does.
func (m *monitor) awaitFill(ctx context.Context, done func(fillJob) bool) (err error) {
	wait.Poll(ctx, 20*time.Millisecond, func() bool {
		var job fillJob
		job, err = m.queryFill()
		return err != nil || done(job)
	})
	return errors.Join(err, context.Cause(ctx))
}

// queryFill returns the job's state, or an error if the job has failed or is gone.
func (m *monitor) queryFill() (fillJob, error) {
	reply, err := m.call("query-block-jobs", "")
	if err != nil {
		return fillJob{}, err
	}
	var jobs []fillJob
	if err := json.Unmarshal(reply, &jobs); err != nil {
		return fillJob{}, err
	}
	if len(jobs) != 1 {
		return fillJob{}, errors.New("the copying has ended")
	}
	if jobs[0].Error != "" {
		return fillJob{}, errors.New("the copying has failed: " + jobs[0].Error)
	}
	return jobs[0], nil
}

// finishFill ends a job that is ready. Without an error, the copy is equal and flushed.
func (m *monitor) finishFill(ctx context.Context) error {
	if _, err := m.call("block-job-cancel", `"device": "j"`); err != nil {
		return err
	}
	return m.awaitFill(ctx, fillJob.concluded)
}

// clearFill removes the job and its target, in whatever state they are.
func (m *monitor) clearFill(life context.Context) {
	_, _ = m.call("block-job-cancel", `"device": "j", "force": true`)
	_ = m.awaitFill(life, fillJob.concluded)
	_, _ = m.call("block-job-dismiss", `"id": "j"`)
	_, _ = m.call("blockdev-del", `"node-name": "fill"`)
}
