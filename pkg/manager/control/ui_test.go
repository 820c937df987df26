package control

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func refusedWith(t *testing.T, what string, err error, says string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), says) {
		t.Errorf("%s: %v, want it to say %q", what, err, says)
	}
}

func TestUISettings(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	m := g.leader(t)
	update := func(req api.UpdateClusterRequest) error {
		_, err := m.Settings.UpdateCluster(deadline(t), &req)
		return err
	}
	port := func() uint16 { return must(m.Settings.ClusterSettings(deadline(t), &api.Empty{})).UIPort }
	m.ports.Store(netip.MustParseAddrPort("0.0.0.0:22"), true)
	g.commit(t, func(*api.Snapshot) []api.Change {
		ports := []api.Port{{Published: 8443, Target: 443, Protocol: api.TCP}}
		return []api.Change{{Service: &api.Service{ID: "web", Ports: ports, Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Ports: ports}}}}
	})
	refusedWith(t, "a port alone", update(api.UpdateClusterRequest{UIPort: new(uint16(9000))}), "give --ui")
	for n, says := range map[uint16]string{0: "from 1 to", 22: "taken on m0", 8443: "published by service web"} {
		refusedWith(t, "a bad port", update(api.UpdateClusterRequest{UI: new(true), UIPort: &n}), says)
	}
	for _, step := range []struct {
		req  api.UpdateClusterRequest
		want uint16
	}{
		{api.UpdateClusterRequest{UI: new(true)}, api.DefaultUIPort},
		{api.UpdateClusterRequest{UIPort: new(uint16(9000))}, 9000},
		{api.UpdateClusterRequest{UI: new(true)}, 9000},
		{api.UpdateClusterRequest{UI: new(false)}, 0},
		{api.UpdateClusterRequest{UI: new(true), UIPort: new(uint16(9000))}, 9000}, // before the page has closed its port
	} {
		if err := update(step.req); err != nil || port() != step.want {
			t.Errorf("port %d, want %d: %v", port(), step.want, err)
		}
		m.ports.Store(netip.AddrPortFrom(netip.IPv4Unspecified(), step.want), true) // the page itself
	}
}

func TestUISessions(t *testing.T) {
	const uiLinkLife, uiSessionLife, maxUISessionsPerUser, uiLinkBurst = time.Hour, 7 * 24 * time.Hour, 32, 64
	s := newSite(t)
	viewer := s.client(must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}))).Client
	admin := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))).Client
	link := func(c *rpc.Client, role api.UserRole) (*api.UILink, error) {
		return rpc.Do(deadline(t), c, api.CallUILink, &api.UILinkRequest{Role: role})
	}
	signIn := func(code string) (*api.UISecret, error) {
		return callLocally(deadline(t), s.Server, api.CallUISignIn, &api.UISecret{Secret: code})
	}
	roleAfter := func(token *api.UISecret, d time.Duration) api.UserRole {
		if session := s.Replica.Snapshot().Cluster.UISession(token.Secret, time.Now().Add(d)); session != nil && !session.Link {
			return session.Role
		}
		return ""
	}
	switchPage := func(on bool) {
		must(s.Settings.UpdateCluster(rpc.WithCaller(deadline(t), rpc.Caller{Local: true}), &api.UpdateClusterRequest{UI: &on}))
	}

	_, err := link(admin, "")
	refusedWith(t, "while the page is off", err, "orch cluster update --ui")
	switchPage(true)
	_, err = link(viewer, api.UserAdmin)
	refusedWith(t, "an admin's link for a viewer", err, "vera is a viewer")
	_, err = link(s.member(t, api.RoleWorker).client, "")
	refusedWith(t, "a link for a worker", err, "only users and managers")

	code := must(link(viewer, "")).Code
	if s.Replica.Snapshot().Cluster.UISession(code, time.Now().Add(uiLinkLife)) != nil {
		t.Error("a link does not expire")
	}
	_, err = rpc.Do(deadline(t), viewer, api.CallUISignIn, &api.UISecret{Secret: code})
	refusedWith(t, "a user who signs in without the page", err, "may not call")
	veras := must(signIn(code))
	for _, secret := range []string{code, veras.Secret, ""} {
		_, err = signIn(secret)
		refusedWith(t, "no unused code", err, "has been used")
	}
	adas, guests := must(signIn(must(link(admin, "")).Code)), must(signIn(must(link(admin, api.UserViewer)).Code))
	if roleAfter(veras, 0) != api.UserViewer || roleAfter(guests, 0) != api.UserViewer || roleAfter(adas, uiLinkLife) != api.UserAdmin || roleAfter(adas, uiSessionLife) != "" {
		t.Errorf("sessions: %+v", s.Replica.Snapshot().Cluster.UI.Sessions)
	}

	for range maxUISessionsPerUser {
		must(link(viewer, ""))
	}
	must(callLocally(deadline(t), s.Server, api.CallUISignOut, guests))
	if roleAfter(veras, 0) != "" || roleAfter(guests, 0) != "" || roleAfter(adas, 0) != api.UserAdmin {
		t.Error("too many links, or a sign-out, ended other sessions than their own")
	}
	err = nil
	for i := 0; err == nil && i < 10*uiLinkBurst; i++ {
		_, err = link(viewer, "")
	}
	refusedWith(t, "links without end", err, "links in a row")
	switchPage(false)
	switchPage(true)
	if roleAfter(adas, 0) != "" {
		t.Error("a session has survived while the page was off")
	}
}
