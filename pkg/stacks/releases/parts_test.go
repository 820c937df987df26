package releases

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestPartsAreOneRelease(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(service("db", "db:1"), service("web", "web:1"), service("worker", "worker:1")))
	part := func(name, image string) {
		c.start(change.Func(func(p *change.Plan) error {
			must(0, p.Apply(change.Part{Message: "in parts"}))
			return p.Apply(change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_" + name, Image: image}})
		}))
	}
	part("db", "db:2")
	part("web", "web:2")
	part("web", "web:3") // a second time
	c.run(time.Minute)
	part("worker", "worker:2") // after a pause
	c.run(time.Minute)
	var got []string
	for _, r := range must(must(historyOf(c.snap(), "shop")).releases())[1:] {
		line := fmt.Sprintf("%d %s, %s:", r.Number, r.Message, r.Outcome)
		for _, image := range r.Images {
			if image.Changed {
				line += " " + image.Image
			}
		}
		got = append(got, line)
	}
	equal(t, "history", []string{"2 in parts, superseded: db:2 web:2", "3 in parts, succeeded: web:3", "4 in parts, succeeded: worker:2"}, got)
}
