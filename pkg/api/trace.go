package api

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// ParseTrace reads a client, ADDRESS[:PORT], and its destination, [ADDRESS:]PORT[/udp].
func ParseTrace(client, dest string) (*NetTraceRequest, error) {
	req := &NetTraceRequest{Protocol: TCP}
	var err error
	if req.Client, err = netip.ParseAddrPort(client); err != nil {
		addr, err := netip.ParseAddr(client)
		if err != nil {
			return nil, fmt.Errorf("client %q: give ADDRESS or ADDRESS:PORT", client)
		}
		req.Client = netip.AddrPortFrom(addr, 0)
	}
	port, protocol, ok := strings.Cut(dest, "/")
	if ok {
		req.Protocol = Protocol(protocol)
	}
	if req.Protocol != TCP && req.Protocol != UDP {
		return nil, fmt.Errorf("destination %q: the protocol is tcp or udp", dest)
	}
	if to, err := netip.ParseAddrPort(port); err == nil {
		req.Addr, req.Port = to.Addr(), to.Port()
		return req, nil
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return nil, fmt.Errorf("destination %q: give PORT, PORT/udp or ADDRESS:PORT", dest)
	}
	req.Port = uint16(n)
	return req, nil
}
