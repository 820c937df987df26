package notify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// The feature's records. A target has one of each kind, and one of news.ToldRecords, with its name as the ID.
var (
	targetRecords = api.RecordKind[send.Target]{Name: "notification target"}
	queueRecords  = api.RecordKind[queue]{Name: "notification queue"}
)

// timerRecords has a record for each target whose patience is running.
var timerRecords = api.RecordKind[news.Saved]{Name: "notification timers"}

// codeRecords has the codes of each queue's items, by the message's ID.
var codeRecords = api.RecordKind[map[string][]api.ProblemCode]{Name: "notification codes"}

const (
	maxQueue = 20
	// The pause after a failure doubles from firstRetry to lastRetry.
	firstRetry = 2 * time.Second
	lastRetry  = 5 * time.Minute
	// maxFailures in a row make a target a problem. As many refusals make the leader give up a message.
	maxFailures = 4
)

// queue has the messages that wait for a target, oldest first, and the outcome of the last attempts.
type queue struct {
	Messages []news.Message `json:"messages,omitempty"`
	Dropped  int            `json:"dropped,omitempty"`  // messages given up since the last delivery
	Refusals int            `json:"refusals,omitempty"` // of the first message
	LastSent time.Time      `json:"lastSent,omitzero"`
	attempts
}

// attempts are the failures since the last success.
type attempts struct {
	Failures int           `json:"failures,omitempty"`
	Failed   time.Time     `json:"failed,omitzero"`
	Pause    time.Duration `json:"pause,omitempty"` // from Failed to the next attempt
	Error    string        `json:"error,omitempty"`
}

func (a *attempts) fail(now time.Time, err *send.Error) {
	pause := wait.Backoff{First: firstRetry, Last: lastRetry, Factor: 2}.After(a.Failures + 1)
	*a = attempts{Failures: a.Failures + 1, Failed: now, Error: err.Reason, Pause: max(pause, err.RetryAfter)}
}

// mayRetry reports whether the pause is over. It is if the clock was set back by more.
func (a *attempts) mayRetry(now time.Time) bool { return now.Sub(a.Failed).Abs() >= a.Pause }

// push adds a message. A full queue drops its oldest, except the first, which may be on its way.
func (q *queue) push(m *news.Message) {
	if q.Messages = append(q.Messages, *m); len(q.Messages) > maxQueue {
		q.Messages, q.Dropped = slices.Delete(q.Messages, 1, 2), q.Dropped+1
	}
}

// next returns the message to send now, or nil. For a heartbeat it is empty.
func (q *queue) next(t *send.Target, now time.Time) *news.Message {
	switch {
	case t.Type == api.NotifyHeartbeat:
		if q.Failures > 0 && (q.mayRetry(now) || now.Sub(q.Failed) >= t.Every) || q.Failures == 0 && now.Sub(q.LastSent).Abs() >= t.Every {
			return &news.Message{}
		}
	case len(q.Messages) > 0 && q.mayRetry(now):
		m := q.Messages[0]
		m.Dropped = q.Dropped
		return &m
	}
	return nil
}

// settle records the outcome of an attempt to send m.
func (q *queue) settle(m *news.Message, now time.Time, err *send.Error) {
	first := len(q.Messages) > 0 && q.Messages[0].ID == m.ID
	if err == nil || err.Partial {
		q.attempts, q.LastSent = attempts{}, now
		if err != nil {
			q.Error = err.Reason
		}
		if first {
			q.Messages, q.Refusals, q.Dropped = q.Messages[1:], 0, max(q.Dropped-m.Dropped, 0)
		}
		return
	}
	q.fail(now, err)
	if first && err.Refused {
		if q.Refusals++; q.Refusals >= maxFailures {
			q.Messages, q.Refusals, q.Dropped = q.Messages[1:], 0, q.Dropped+1
		}
	}
}

// readQueue returns a target's queue with the codes of its items. A removed target has none.
func readQueue(snap *api.Snapshot, name string) (*queue, error) {
	q, err := queueRecords.Get(snap, name)
	codes, _ := codeRecords.Get(snap, name) // messages can go without their codes
	if q == nil || codes == nil {
		return q, err
	}
	for _, m := range q.Messages {
		for i, code := range (*codes)[m.ID] {
			m.Items[i].Code = code
		}
	}
	return q, nil
}

// changeQueue returns the changes that edit makes to a target's queue.
func changeQueue(snap *api.Snapshot, name string, edit func(*queue)) ([]api.Change, error) {
	q, err := readQueue(snap, name)
	if q == nil {
		return nil, err
	}
	edit(q)
	codes := make(map[string][]api.ProblemCode)
	for _, m := range q.Messages {
		for i, item := range m.Items {
			codes[m.ID] = append(codes[m.ID], item.Code)
			m.Items[i].Code = ""
		}
	}
	coded, _ := codeRecords.Put(snap, name, &codes)
	changes, err := queueRecords.Put(snap, name, q)
	return append(changes, coded...), err
}

// saveTimers returns the change that brings a target's saved timers up to date. Most looks need none.
func saveTimers(snap *api.Snapshot, name string, watch news.Watch) []api.Change {
	stored, _ := timerRecords.Get(snap, name)
	switch next := watch.Save(); {
	case !next.Outdates(stored):
		return nil
	case next == nil:
		return timerRecords.Delete(snap, name)
	default:
		changes, _ := timerRecords.Put(snap, name, next) // a newer version's record must not stop the messages
		return changes
	}
}

// problems returns the targets that keep failing.
func problems(snap *api.Snapshot, _ time.Time) (found []api.Problem) {
	queues, err := queueRecords.All(snap)
	if err != nil {
		return []api.Problem{{Kind: api.KindCluster, Name: "notifications", Code: api.ProblemUnreadable, Why: err.Error(), Do: "upgrade all managers to the same version of orch"}}
	}
	targets, _ := targetRecords.All(snap) // without its record, a target's advice only lacks the flags
	for _, name := range api.SortedKeys(queues) {
		if q := queues[name]; q.Failures >= maxFailures || q.Failures == 0 && q.Error != "" { // the second: a mail has missed a recipient
			found = append(found, api.Problem{
				Kind: api.KindNotify, Name: name, Code: api.ProblemNotifyFailed, Why: "notifications do not reach this target: " + q.Error,
				Do: fmt.Sprintf("fix the cause and run `orch notify test %s`, or give another URL with `%s`", shell.Word(name), replaceCommand(name, targets[name])),
			})
		}
	}
	return found
}

// exposed returns the step for the targets' URLs and passwords after a break-in. Only managers have them.
func exposed(snap *api.Snapshot, role api.Role) []string {
	names := api.SortedKeys(targetRecords.Encoded(snap))
	if role != api.RoleManager || len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Revoke the URLs and mail passwords of the notification targets %s. Then run `orch notify add --replace NAME URL`", strings.Join(names, ", "))}
}
