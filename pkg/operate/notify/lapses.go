package notify

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/news"
)

// tellLapses queues a message about what a plan loses or exposes. The message and the change are one Raft entry, so
// a new leader still sends it. Records that this version cannot read stop no change, and are problems of their own.
func tellLapses(p *change.Plan) {
	targets, _ := listeners(p.After())
	for _, name := range api.SortedKeys(targets) {
		m := news.NewLapses(p.Lapses(), p.By())
		m.ID, m.Time = p.NewID(), p.Now().UTC().Truncate(time.Second)
		if queued, err := changeQueue(p.After(), name, func(q *queue) { q.push(&m) }); err == nil {
			p.Add(queued...)
		}
	}
}
