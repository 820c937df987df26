package metrics

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

var (
	dnsQueries  = describe("dns_queries_total", "DNS queries of this node's tasks, by the calling service, the source of the reply and the result.", "service", "source", "result")
	dnsDuration = describe("dns_forward_seconds", "How long these queries waited for name servers outside the cluster.", "service")
)

// collectNames fetches the name server's counters. It omits them if the name server does not respond. Each service with
// a task here has series before its first query, and for all results, so that rate() sees the first failure.
func (s Sources) collectNames(ch chan<- prometheus.Metric) {
	known := s.labels()
	if known == nil || s.Names == nil {
		return
	}
	counted, err := s.Names(known.Tasks)
	if err != nil {
		return // the daemon logs and replaces a name server that hangs
	}
	stats := dns.Stats{"": {}}
	for _, service := range known.Tasks {
		stats[service] = &dns.Counts{}
	}
	maps.Copy(stats, counted)
	for service, counts := range stats {
		count := func(source string, results map[dns.Result]uint64, all ...dns.Result) (total uint64) {
			for _, result := range all {
				ch <- counter(dnsQueries, results[result], service, source, string(result))
				total += results[result]
			}
			return total
		}
		count("cluster", counts.Cluster, dns.Answered, dns.NoSuchName, dns.NotInReach, dns.Failed)
		forwarded := count("forwarded", counts.Forwarded, dns.Answered, dns.NoSuchName, dns.NotInReach, dns.Failed, dns.TimedOut)
		buckets := make(map[float64]uint64)
		for i, limit := range dns.DurationLimits {
			buckets[limit.Seconds()] = counts.Durations[i]
		}
		ch <- prometheus.MustNewConstHistogram(dnsDuration, forwarded, counts.Total.Seconds(), buckets, plain.Labels([]string{service})...)
	}
}
