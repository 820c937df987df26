package httpproxy

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const proxySignature = "\r\n\r\n\x00\r\nQUIT\n"

var proxyLine = regexp.MustCompile(`^PROXY (?:UNKNOWN(?: [^\n]*)?|TCP([46]) ([[:xdigit:].:]+) ([[:xdigit:].:]+) (0|[1-9]\d*) (0|[1-9]\d*))\r\n$`)

// splitProxied is a plain reference for the PROXY protocol. It returns the client that a header names, if any, and
// the bytes after the header. An invalid header has neither.
func splitProxied(sent []byte) (client netip.AddrPort, rest []byte) {
	switch {
	case bytes.HasPrefix(sent, []byte("PROXY")):
		return splitVersion1(sent)
	case bytes.HasPrefix(sent, []byte(proxySignature)):
		return splitVersion2(sent[len(proxySignature):])
	}
	return client, sent
}

func splitVersion1(sent []byte) (client netip.AddrPort, rest []byte) {
	length := bytes.IndexByte(sent, '\n') + 1
	words := proxyLine.FindStringSubmatch(string(sent[:length]))
	if words == nil || length > 107 {
		return client, nil
	}
	if words[1] == "" {
		return client, sent[length:]
	}
	format := map[string]string{"4": "%s:%s", "6": "[%s]:%s"}[words[1]]
	from, errFrom := netip.ParseAddrPort(fmt.Sprintf(format, words[2], words[4]))
	_, errTo := netip.ParseAddrPort(fmt.Sprintf(format, words[3], words[5]))
	if errFrom != nil || errTo != nil {
		return client, nil
	}
	return from, sent[length:]
}

func splitVersion2(sent []byte) (client netip.AddrPort, rest []byte) {
	const local, proxy, tcp4, tcp6, longest = 0x20, 0x21, 0x11, 0x21, 4096
	if len(sent) < 4 {
		return client, nil
	}
	command, family, length, body := sent[0], sent[1], int(binary.BigEndian.Uint16(sent[2:])), sent[4:]
	needed, known := map[byte]int{0: 0, tcp4: 12, 0x12: 12, tcp6: 36, 0x22: 36, 0x31: 216, 0x32: 216}[family]
	switch {
	case !known || length > min(len(body), longest):
		return client, nil
	case command == local:
		return client, body[length:]
	case command != proxy || family == 0 || length < needed:
		return client, nil
	case family == tcp4 || family == tcp6:
		size := (needed - 4) / 2
		addr, _ := netip.AddrFromSlice(body[:size])
		client = netip.AddrPortFrom(addr, binary.BigEndian.Uint16(body[2*size:]))
	}
	return client, body[length:]
}

// checkProxied returns a check that sends bytes to a door that trusts loopback. It compares the client and the
// content of the accepted connection. An invalid client stands for the sender.
func checkProxied(f *testing.F) func(t *testing.T, sent []byte, client netip.AddrPort, content []byte) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { tcp.Close() })
	d := New(Config{})
	if err := d.Apply(f.Context(), &api.DoorPlan{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}); err != nil {
		f.Fatal(err)
	}
	return func(t *testing.T, sent []byte, client netip.AddrPort, content []byte) {
		t.Helper()
		balancer := connect(t, tcp.Addr().String()).(*net.TCPConn)
		accepted, err := listener{tcp, d}.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		accepted.(*balancedConn).SetLinger(0) // closed connections must not use up the ports
		balancer.Write(sent)
		balancer.CloseWrite()
		if !client.IsValid() {
			client = addrPortOf(balancer.LocalAddr())
		}
		if got := addrPortOf(accepted.RemoteAddr()); got.Addr() != client.Addr().Unmap() || got.Port() != client.Port() {
			t.Errorf("after %q, the client is %v, want %v", sent, got, client)
		}
		var got bytes.Buffer
		if _, err := io.Copy(&got, accepted); err != nil || !bytes.Equal(got.Bytes(), content) {
			t.Errorf("of %q, the door reads %q, want %q: %v", sent, got.Bytes(), content, err)
		}
	}
}

// FuzzBalanced lets a trusted proxy send any bytes. The door must agree with the reference.
func FuzzBalanced(f *testing.F) {
	const addresses = "\xc0\x00\x02\x07\xc0\x00\x02\x01\x13\x88\x01\xbb"
	for _, header := range []string{
		"", "P", "\r\n\r\n", "PROXY UNKNOWN\r\n", "PROXY TCP4 nobody\r\n",
		"PROXY TCP4 192.0.2.7 192.0.2.1 5000 443\r\nPROXY TCP4 192.0.2.8 192.0.2.1 1 2\r\n",
		"PROXY TCP6 2001:db8::7 ::ffff:192.0.2.1 5000 443\r\n",
		proxySignature + "\x20\x00\x00\x00",
		proxySignature + "\x20\x11\x00\x0c" + addresses,
		proxySignature + "\x21\x11\x00\x0c" + addresses,
		proxySignature + "\x21\x12\x00\x0c" + addresses,
		proxySignature + "\x21\x21\x00\x24" + strings.Repeat(addresses, 3),
		proxySignature + "\x21\x11\x01\x2c" + strings.Repeat(addresses, 25), // longer than the reader's buffer
		proxySignature + "\x21\x11\xff\xff" + addresses,
	} {
		f.Add([]byte(header))
		f.Add([]byte(header + "POST / HTTP/1.1\r\nHost: example.com\r\n\r\n" + strings.Repeat("x", 200)))
	}
	check := checkProxied(f)
	f.Fuzz(func(t *testing.T, sent []byte) {
		sent = sent[:min(len(sent), 8<<10)] // fits into the socket's buffer
		client, rest := splitProxied(sent)
		check(t, sent, client, rest)
	})
}

// FuzzProxyHeader reads the header that the door writes for tasks, with any pair of address families.
func FuzzProxyHeader(f *testing.F) {
	for _, client := range []string{"192.0.2.7:5000", "[2001:db8::7]:1", "[::ffff:192.0.2.7]:65535", "[fe80::1%eth0]:80"} {
		f.Add(client, "10.128.0.7:80", []byte("GET / HTTP/1.1\r\n"))
		f.Add(client, "[fd00::7]:80", []byte(proxySignature))
	}
	check := checkProxied(f)
	f.Fuzz(func(t *testing.T, from, to string, content []byte) {
		client, errClient := netip.ParseAddrPort(from)
		server, errServer := netip.ParseAddrPort(to)
		if errClient != nil || errServer != nil || len(content) > 8<<10 {
			return
		}
		sent := append(proxyHeader(client, server), content...)
		check(t, sent, netip.AddrPortFrom(client.Addr().WithZone(""), client.Port()), content)
	})
}

// rawTask answers each request with the stored bytes, and closes the connection.
func rawTask(t testing.TB, response *atomic.Value) api.DoorBackend {
	return task(t, "t1", func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			io.WriteString(conn, response.Load().(string))
			conn.Close()
		}
	})
}

// finalResponse returns the status and the body after the informational responses. The status is 0 without a head.
func finalResponse(from io.Reader) (status int, body []byte, err error) {
	for in := bufio.NewReader(from); ; {
		response, err := http.ReadResponse(in, nil)
		if err != nil {
			return 0, nil, err
		}
		if response.StatusCode/100 != 1 || response.StatusCode == http.StatusSwitchingProtocols {
			body, err = io.ReadAll(response.Body)
			return response.StatusCode, body, err
		}
	}
}

// FuzzTaskResponse lets a task send any bytes. The client must get a valid response as it was sent, and the status 502
// for an invalid head. A body that is cut short must not look complete.
func FuzzTaskResponse(f *testing.F) {
	for _, response := range []string{
		"200 OK\r\nContent-Length: 2\r\n\r\nhi", "200 OK\r\nContent-Length: 9\r\n\r\nshort", "404 \r\nConnection: close, X\r\nX: 1\r\n\r\nuntil the end",
		"200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: Sum\r\n\r\n2\r\nhi\r\n0\r\nSum: 1\r\n\r\n", "200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n",
		"103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n",
		"101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", "101 Switching Protocols\r\n\r\n", "042 Odd\r\n\r\n", "",
	} {
		f.Add("HTTP/1.1 " + response)
	}
	var response atomic.Value
	backend := rawTask(f, &response)
	door, plan := start(f), planFor(backend)
	plan.Routes[0].Plain = true
	door.apply(plan)
	f.Fuzz(func(t *testing.T, sent string) {
		response.Store(sent)
		conn := connect(t, door.cfg.HTTP.Addr().String())
		conn.(*net.TCPConn).SetLinger(0) // closed connections must not use up the ports
		conn.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(conn, "GET / HTTP/1.1\r\nHost: example.com\r\n\r\n")
		status, body, err := finalResponse(conn)
		switch wantStatus, wantBody, cut := finalResponse(strings.NewReader(sent)); {
		case wantStatus < http.StatusOK:
			if status != http.StatusBadGateway || err != nil {
				t.Errorf("got %d %q, want the status 502: %v", status, body, err)
			}
		case cut != nil:
			if err == nil {
				t.Errorf("got %d %q, although the task's body is broken: %v", status, body, cut)
			}
		case err != nil || status != wantStatus || !bytes.Equal(body, wantBody):
			t.Errorf("got %d %q, want %d %q: %v", status, body, wantStatus, wantBody, err)
		}
	})
}
