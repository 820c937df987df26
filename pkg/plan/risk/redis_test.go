package risk_test

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/tests/images/public"
)

// A mirror has only the writes that Redis puts into its files.
func TestRedisOnAMirror(t *testing.T) {
	for _, tt := range []struct{ more, lost, unknown string }{
		{more: "", lost: "blog_db loses the writes since its last snapshot in blog_db, up to an hour | run CONFIG SET appendonly yes, then add --appendonly yes to its command"},
		{more: "command: redis-server --appendonly yes"},
		{more: "command: redis-server /etc/redis.conf", unknown: "whether the mirror blog_db gets each write of blog_db: that needs appendonly yes in its settings"},
	} {
		c := newCluster(t, 3, 0)
		file := fileOf(public.Redis, "'db:/data'", tt.more)
		c.deploy(file)
		c.runImage(public.Redis, public.Redis.DataDir)
		safe := c.override(risk.MirrorOffer{Size: 2 << 30})
		compare(t, tt.lost != "", strings.Contains(safe, "add --appendonly yes"))
		c.deploy(file, "volumes: {db: {x-orch: {copies: 2, size: 1g}}}")
		compare(t, tt.lost, strings.Join(c.lostData(), "\n"))
		var unknown []string
		for _, q := range c.forecast().Unknown {
			unknown = append(unknown, q.Text)
		}
		compare(t, tt.unknown, strings.Join(unknown, "\n"))
	}
}
