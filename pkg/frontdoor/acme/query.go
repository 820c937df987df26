package acme

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/miekg/dns"
)

// askServers asks authoritative name servers, until one answers.
func askServers(ctx context.Context, servers []string, name string, kind uint16) (*dns.Msg, error) {
	query := new(dns.Msg).SetQuestion(name, kind)
	query.RecursionDesired = false
	return exchange(ctx, servers, query)
}

// askResolver asks the node's resolvers, until one answers.
func (m *Manager) askResolver(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	return exchange(ctx, m.resolvers(), new(dns.Msg).SetQuestion(name, kind))
}

// exchange returns the first reply that is no failure. "No such name" is such a reply.
func exchange(ctx context.Context, servers []string, query *dns.Msg) (*dns.Msg, error) {
	const udpSize = 1232 // fits into any IPv6 packet
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	query.SetEdns0(udpSize, false)
	failure := errors.New("no name server is known")
	for _, server := range servers {
		reply, _, err := new(dns.Client).ExchangeContext(ctx, query, server)
		if err == nil && reply.Truncated {
			reply, _, err = (&dns.Client{Net: "tcp"}).ExchangeContext(ctx, query, server)
		}
		switch {
		case err != nil:
			failure = err
		case reply.Rcode == dns.RcodeSuccess, reply.Rcode == dns.RcodeNameError:
			return reply, nil
		default:
			failure = fmt.Errorf("%s answers %s", server, dns.RcodeToString[reply.Rcode])
		}
	}
	return nil, failure
}

// recordsOf returns a name's records of one type.
func recordsOf[T dns.RR](section []dns.RR, name string) (records []T) {
	for _, rr := range section {
		if record, is := rr.(T); is && strings.EqualFold(rr.Header().Name, name) {
			records = append(records, record)
		}
	}
	return records
}

// resolvers returns the addresses of the name servers in file. For an unusable file, it returns the system's.
func resolvers(file string) (servers []string) {
	config, err := dns.ClientConfigFromFile(file)
	if err != nil || len(config.Servers) == 0 {
		if file != systemResolvConf {
			return resolvers(systemResolvConf)
		}
		return []string{"127.0.0.1:53"} // see resolv.conf(5)
	}
	for _, server := range config.Servers {
		servers = append(servers, net.JoinHostPort(server, config.Port))
	}
	return servers
}

const systemResolvConf = "/etc/resolv.conf"

// resolver returns a resolver that asks the first name server in file. For /etc/resolv.conf, it returns the system's resolver.
func resolver(file string) *net.Resolver {
	if file == systemResolvConf {
		return net.DefaultResolver
	}
	server := resolvers(file)[0]
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	}}
}
