package e2e

import (
	"context"
	"crypto"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/crypto/acme"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	nodeid "github.com/orch-dev/orch/pkg/node/identity"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/pebble"
)

// diskCopy is what a copy of a node's directory has.
type diskCopy struct {
	nodeid.Identity
	state *api.Snapshot // nil for a worker
}

// copyDisk copies a node's identity and its Raft state, and reads them without the daemon.
func (c *cluster) copyDisk(t *testing.T, node string) diskCopy {
	t.Helper()
	from, to := c.find(node), t.TempDir()
	mustDo(t, c.Pause(node)) // Raft's file must not change during the copy
	data, err := os.ReadFile(filepath.Join(from.StateDir, "node.json"))
	if err == nil && from.Manager {
		err = os.CopyFS(filepath.Join(to, "raft"), os.DirFS(filepath.Join(from.StateDir, "raft")))
	}
	mustDo(t, errors.Join(err, c.Resume(node)))
	mustDo(t, os.WriteFile(filepath.Join(to, "node.json"), data, 0o600))
	file, err := nodeid.Load(to)
	mustDo(t, err)
	if !from.Manager {
		return diskCopy{Identity: file.Get()}
	}
	keys, err := file.Unlock(nil)
	mustDo(t, err)
	noPeers := func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
	raft, err := consensus.New(consensus.Config{
		ID: file.Get().Node, Dir: file.RaftDir(), Keys: keys, FSM: store.New(), Log: slog.New(slog.DiscardHandler),
		Transport: consensus.NewStreamLayer(&net.TCPAddr{}, noPeers),
	})
	mustDo(t, err)
	state := store.New()
	_, err = raft.Replay(state)
	mustDo(t, errors.Join(err, raft.Shutdown()))
	return diskCopy{file.Get(), state.Snapshot()}
}

// sign returns new credentials that a manager's copy of the CA's key has signed.
func (d *diskCopy) sign(t *testing.T, role api.Role, id api.NodeID) *pki.Credentials {
	t.Helper()
	cluster := d.state.Cluster
	authority, err := pki.LoadAuthority(cluster.Authority)
	mustDo(t, err)
	key, request := newKeyRequest(t)
	certificate, err := authority.Issue(cryptorand.Reader, request, pki.Identity{Cluster: cluster.ID, Role: role, Node: id}, time.Hour, time.Now())
	mustDo(t, err)
	credentials, err := pki.NewCredentials(key, api.Certificate{Node: certificate, Roots: cluster.Roots()})
	mustDo(t, err)
	return credentials
}

func newKeyRequest(t *testing.T) (key, request []byte) {
	t.Helper()
	key, err := pki.NewKey(cryptorand.Reader)
	mustDo(t, err)
	request, err = pki.Request(key)
	mustDo(t, err)
	return key, request
}

// An attemptToEnter returns nil if a node has accepted its secret.
type attemptToEnter func() error

// intruder collects the ways into some nodes. It calls from the lab's client, and trusts every server.
type intruder struct {
	*cluster
	t        *testing.T
	targets  []*api.Node
	attempts map[string]attemptToEnter // by their descriptions
	streams  map[string]*atomic.Bool   // whether each has ended
}

// newIntruder returns an intruder for the nodes of a state, other than the compromised one.
func (c *cluster) newIntruder(t *testing.T, state *api.Snapshot, compromised string) *intruder {
	in := &intruder{cluster: c, t: t, attempts: map[string]attemptToEnter{}, streams: map[string]*atomic.Bool{}}
	for _, n := range api.Sorted(state.Nodes) {
		if n.Hostname != compromised {
			in.targets = append(in.targets, n)
		}
	}
	return in
}

// getsIn waits until each attempt has succeeded, and checks that all streams are open.
func (in *intruder) getsIn() {
	in.t.Helper()
	for _, name := range api.SortedKeys(in.attempts) {
		await(in.t, patience, name+" is accepted", in.attempts[name])
	}
	for name, ended := range in.streams {
		if ended.Load() {
			in.t.Fatalf("%s has ended too early", name)
		}
	}
}

// isLockedOut makes each attempt once, and all must fail. It then waits for the end of the streams.
func (in *intruder) isLockedOut() {
	in.t.Helper()
	var running sync.WaitGroup
	for name, enter := range in.attempts {
		running.Go(func() {
			if enter() == nil {
				in.t.Errorf("%s is still accepted", name)
			}
		})
	}
	running.Wait()
	for name, ended := range in.streams {
		await(in.t, requestTime, name+" has ended", func() error {
			if !ended.Load() {
				return errors.New("it is open")
			}
			return nil
		})
	}
}

func (in *intruder) managers() (managers []*api.Node) {
	for _, n := range in.targets {
		if n.Role == api.RoleManager {
			managers = append(managers, n)
		}
	}
	return managers
}

// A connector returns a connection to a node's API port.
type connector func() (net.Conn, error)

// connector returns one that opens a new connection for each call. own is nil for a guest.
func (in *intruder) connector(own *pki.Credentials, to *api.Node, protocol string) connector {
	config := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, InsecureSkipVerify: true} //nolint:gosec // only the server may refuse
	if own != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own.Certificate, nil }
	}
	return func() (net.Conn, error) {
		socket, err := in.outside().dial(in.t.Context(), "tcp", to.APIAddr())
		if err != nil {
			if in.t.Context().Err() == nil {
				in.t.Errorf("%s cannot be reached, which is no refusal: %v", to.Hostname, err)
			}
			return nil, err
		}
		in.t.Cleanup(func() { socket.Close() })
		conn := tls.Client(socket, config)
		return struct{ net.Conn }{conn}, conn.HandshakeContext(in.t.Context()) // net/http must not see the TLS
	}
}

// opened returns a connector with connections that are opened now. It opens no later ones.
func (in *intruder) opened(connect connector, count int) connector {
	open := make(chan net.Conn, count)
	for range count {
		conn, err := connect()
		mustDo(in.t, err)
		open <- conn
	}
	close(open)
	return func() (net.Conn, error) {
		if conn, left := <-open; left {
			return conn, nil
		}
		return nil, errors.New("the open connection has ended")
	}
}

// clientOver returns a client that keeps its connection, and repeats no call.
func clientOver(connect connector) *rpc.Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: protocols, DialContext: func(context.Context, string, string) (net.Conn, error) { return connect() }}
	return rpc.NewPoolOver(func(_, _ string) http.RoundTripper { return transport }).Manager("")
}

// addCall adds a procedure twice: over new connections, and over one that stays open.
func addCall[Req, Res any](in *intruder, who string, own *pki.Credentials, to *api.Node, call api.UnaryCall[Req, Res], req *Req) {
	connect := in.connector(own, to, "h2")
	ask := func(client *rpc.Client) error {
		_, err := rpc.Do(in.t.Context(), client, call, req)
		return err
	}
	name := fmt.Sprintf("%s for %s at %s", who, call.Path, to.Hostname)
	kept := clientOver(in.opened(connect, 1))
	in.attempts[name] = func() error { return ask(clientOver(connect)) }
	in.attempts[name+", on an open connection"] = func() error { return ask(kept) }
}

// addCertificate adds all that a certificate's role may use.
func (in *intruder) addCertificate(who string, own *pki.Credentials) {
	_, request := newKeyRequest(in.t)
	role := own.Identity.Role
	for _, n := range in.targets {
		if n.Role == api.RoleManager {
			addCall(in, who, own, n, api.CallRenew, &api.RenewRequest{Request: request})
		}
		if role == api.RoleUser && n.Role == api.RoleManager {
			addCall(in, who, own, n, api.CallJoinTokens, &api.Empty{})
		}
		if role == api.RoleManager {
			addCall(in, who, own, n, api.CallClock, &api.Empty{})
		}
		if role == api.RoleManager && n.Role == api.RoleManager {
			in.addRaft(who, own, n)
		}
		if role != api.RoleUser {
			in.addImage(who, own, n)
			in.addMirror(who, own, n)
		}
	}
}

// addImage adds the copy of an image, for which the certificate's node has a grant.
func (in *intruder) addImage(who string, own *pki.Credentials, to *api.Node) {
	grant := &api.ImageStatusRequest{Image: probeImage("v1"), Ask: api.AskNever, Grant: own.Identity.Node}
	image, err := query(in.t.Context(), in.cluster, to.Hostname, api.CallImageStatus, grant)
	mustDo(in.t, err)
	addCall(in, who, own, to, api.CallImageManifest, &api.ImageRequest{ID: image.ID})
}

// isAnswered sends a message, and returns nil if a response arrives.
func isAnswered(conn net.Conn, message string) error {
	if _, err := io.WriteString(conn, message); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(requestTime))
	_, err := conn.Read(make([]byte, 4096))
	return err
}

// sending returns the attempt that sends a message over a connector's next connection.
func sending(connect connector, message string) attemptToEnter {
	return func() error {
		conn, err := connect()
		if err != nil {
			return err
		}
		return isAnswered(conn, message)
	}
}

func (in *intruder) addRaft(who string, own *pki.Credentials, to *api.Node) {
	const requestVote = "\x01\x80" // without fields, so it changes nothing
	connect := in.connector(own, to, "orch-raft/1")
	name := fmt.Sprintf("%s for Raft at %s", who, to.Hostname)
	kept, err := connect()
	mustDo(in.t, err)
	in.attempts[name] = sending(connect, requestVote)
	in.attempts[name+", on an open connection"] = func() error { return isAnswered(kept, requestVote) }
}

// addMirror adds the requests between the daemons of a mirror. A connection takes one request, so two are opened.
func (in *intruder) addMirror(who string, own *pki.Credentials, to *api.Node) {
	const asksRoom = `{"Volume":"any","AsksRoom":true}`
	connect := in.connector(own, to, "orch-mirror/1")
	name := fmt.Sprintf("%s for mirrors at %s", who, to.Hostname)
	in.attempts[name] = sending(connect, asksRoom)
	in.attempts[name+", on an open connection"] = sending(in.opened(connect, 2), asksRoom)
}

// addJoinSecrets adds both secrets. The joining node has a member's address, so it is refused after its secret was accepted.
func (in *intruder) addJoinSecrets(cluster *api.Cluster) {
	_, request := newKeyRequest(in.t)
	to := in.managers()[0]
	joining := api.Node{ID: api.NodeID(api.NewID(cryptorand.Reader)), Hostname: "intruder", Addr: to.Addr, APIPort: to.APIPort, GossipPort: to.GossipPort}
	joining.Info = joining.Info.WithProtocol()
	for role, secret := range map[api.Role]string{api.RoleWorker: cluster.WorkerToken, api.RoleManager: cluster.ManagerToken} {
		in.attempts[fmt.Sprintf("the join secret of %ss", role)] = func() error {
			req := &api.AdmitRequest{Secret: secret, Node: joining, Request: request, AnyVXLANPort: true}
			_, err := rpc.Do(in.t.Context(), clientOver(in.connector(nil, to, "h2")), api.CallAdmit, req)
			if api.CodeOf(err) == api.CodeConflict {
				return nil
			}
			return err
		}
	}
}

// addGossipKey adds a ping that is encrypted with a key. The intruder also gets the node's present key for the response,
// because a node may still accept a key with which it no longer encrypts.
func (in *intruder) addGossipKey(key []byte) {
	for _, n := range in.targets {
		in.attempts["the gossip key at "+n.Hostname] = func() error {
			file, err := nodeid.Load(in.find(n.Hostname).StateDir)
			if err != nil {
				in.t.Error(err)
				return err
			}
			return in.ping(n, key, file.Get().GossipKey)
		}
	}
}

func (in *intruder) ping(to *api.Node, key, responseKey []byte) error {
	config := memberlist.DefaultLANConfig()
	config.BindAddr, config.BindPort = lab.ClientAddr.String(), 0
	config.ProbeInterval, config.ProbeTimeout = time.Minute, time.Second
	config.LogOutput = io.Discard
	var list *memberlist.Memberlist
	err := in.InClient(func() (err error) {
		if config.Keyring, err = memberlist.NewKeyring([][]byte{responseKey}, key); err != nil {
			return err
		}
		list, err = memberlist.Create(config)
		return err
	})
	if err != nil {
		in.t.Error(err)
		return err
	}
	_, err = list.Ping(string(to.ID), net.UDPAddrFromAddrPort(netip.AddrPortFrom(to.Addr, to.GossipPort)))
	return errors.Join(err, list.Shutdown())
}

// addSignIn signs a browser in by a link, and adds its session at each manager. The browser keeps one view open.
func (in *intruder) addSignIn(link string) {
	t := in.t
	browser := &http.Client{Transport: &http.Transport{DialContext: in.outside().dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // only the server may refuse
	t.Cleanup(browser.CloseIdleConnections)
	address := func(n *api.Node) string { return "https://" + in.addr(n.Hostname, api.DefaultUIPort) }
	_, code, _ := strings.Cut(strings.Fields(link)[0], "#code=")
	var session struct{ Token string }
	await(t, patience, "the browser signs in", func() error {
		res, err := browser.PostForm(address(in.managers()[0])+"/api/sign-in", url.Values{"code": {code}})
		if err != nil {
			return err
		}
		defer res.Body.Close()
		return json.NewDecoder(res.Body).Decode(&session)
	})
	view := func(n *api.Node) (io.ReadCloser, error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address(n)+"/api/view/nodes", nil)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+session.Token)
		res, err := browser.Do(req)
		if err != nil {
			return nil, err
		}
		if res.StatusCode != http.StatusOK {
			res.Body.Close()
			return nil, errors.New(res.Status)
		}
		return res.Body, nil
	}
	for _, n := range in.managers() {
		in.attempts["the browser's session at "+n.Hostname] = func() error {
			body, err := view(n)
			if err != nil {
				return err
			}
			return body.Close()
		}
	}
	open, err := view(in.managers()[0])
	mustDo(t, err)
	in.addStream("the browser's open view", func() {
		defer open.Close()
		_, _ = io.Copy(io.Discard, open)
	})
}

// addACMEAccount adds the use of a state's account at its authority.
func (in *intruder) addACMEAccount(state *api.Snapshot, authority *pebble.Server) {
	block, _ := pem.Decode(certs.Account(state).Key)
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	mustDo(in.t, err)
	in.attempts["the ACME account's key"] = func() error {
		client := &acme.Client{Key: key.(crypto.Signer), DirectoryURL: authority.Directory, HTTPClient: trusting(in.t, authority.Roots, in.outside().dial)}
		account, err := client.GetReg(in.t.Context(), "")
		if err == nil && account.Status != acme.StatusValid {
			return fmt.Errorf("the account is %s", account.Status)
		}
		return err
	}
}

// addStateStream adds the stream by which a node follows the state.
func (in *intruder) addStateStream(own *pki.Credentials) {
	began := make(chan struct{})
	begin := sync.OnceFunc(func() { close(began) })
	client := clientOver(in.connector(own, in.managers()[0], "h2"))
	in.addStream("the stream of the state", func() {
		defer begin()
		_ = rpc.Follow(in.t.Context(), client, api.CallStreamState, &api.StreamStateRequest{Node: own.Identity.Node}, func(*api.StateUpdate) error {
			begin()
			return nil
		})
	})
	<-began
}

// addStream runs a function that reads a stream to its end.
func (in *intruder) addStream(name string, read func()) {
	var ended atomic.Bool
	in.streams[name] = &ended
	go func() {
		defer ended.Store(true)
		read()
	}()
}

// keepRenewing asks the managers for new certificates again and again, as a thief would during the command. The
// returned function ends that, and returns the IDs of the authorities that have signed one.
func (in *intruder) keepRenewing(all ...*pki.Credentials) (issuers func() map[string]bool) {
	key, request := newKeyRequest(in.t)
	seen := map[string]bool{}
	ctx, stop := context.WithCancel(in.t.Context())
	var renewing sync.WaitGroup
	var clients []*rpc.Client
	for _, n := range in.managers() {
		for _, own := range all {
			clients = append(clients, clientOver(in.connector(own, n, "h2")))
		}
	}
	renewing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			pause(ctx, pollEach)
			issued, err := rpc.Do(ctx, clients[i%len(clients)], api.CallRenew, &api.RenewRequest{Request: request})
			if err != nil {
				continue
			}
			renewed, err := pki.NewCredentials(key, *issued)
			if err != nil {
				in.t.Error(err)
				return
			}
			seen[renewed.Issuer] = true
		}
	})
	in.t.Cleanup(renewing.Wait)
	return func() map[string]bool {
		stop()
		renewing.Wait()
		return seen
	}
}
