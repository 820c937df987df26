package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

const (
	ports   = 1100
	scrapes = 20
)

// portsFile returns a stack of 203 services with 12 tasks. Three services have the ports.
func portsFile() string {
	var file strings.Builder
	file.WriteString("services:\n")
	for i, published := range []string{"20000-20499:20000-20499/udp", "21000-21499:21000-21499/udp", "22000-22099:22000-22099"} {
		fmt.Fprintf(&file, "  ports%d: {image: %q, ports: [%q]}\n", i, programs.Image("v1"), published)
	}
	for i := range 200 {
		replicas := 0
		if i < 9 {
			replicas = 1
		}
		fmt.Fprintf(&file, "  idle%d: {image: %q, deploy: {replicas: %d}}\n", i, programs.Image("v1"), replicas)
	}
	return file.String()
}

func reportScrape(ctx context.Context, out *figures.Report, c *stack.Cluster) error {
	if err := c.Deploy(ctx, "many", portsFile()); err != nil {
		return err
	}
	var text []byte
	err := stack.Await(ctx, "each port has a backend", func() (err error) {
		text, err = scrape(ctx, c)
		if found := bytes.Count(text, []byte("\norch_backend_packets_total{")); err == nil && found < ports {
			return fmt.Errorf("%d have one", found)
		}
		return err
	})
	if err != nil {
		return err
	}
	daemon := &meter{pids: []int{c.Status(c.Node(1)).PID}}
	daemon.learnIdle()
	used := daemon.start()
	for range scrapes {
		if text, err = scrape(ctx, c); err != nil {
			return err
		}
	}
	each := used() / time.Duration(scrapes)
	table := figures.Table{{"a scrape of a manager", "series", "size", "the daemon's CPU time"}}
	series := bytes.Count(text, []byte("\n")) - bytes.Count(text, []byte("\n#")) - 1
	table.Add("203 services, 1,000 UDP and 100 TCP ports", figures.Count(series), figures.Number(float64(len(text))/1e6)+" MB", figures.Duration(each))
	out.Block("scrape", fmt.Sprintf("Mean of %d scrapes of an idle cluster, without compression", scrapes), table)
	return nil
}

func scrape(ctx context.Context, c *stack.Cluster) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s:%d/metrics", c.Node(1).Addr, api.MetricsPort), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity")
	res, err := c.HTTP("n1").Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	return io.ReadAll(res.Body)
}
