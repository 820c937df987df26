package control

import (
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/keyed"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/audit"
	"github.com/orch-dev/orch/pkg/manager/control/agents"
	"github.com/orch-dev/orch/pkg/manager/control/attach"
	"github.com/orch-dev/orch/pkg/manager/control/images"
	"github.com/orch-dev/orch/pkg/manager/control/internal/breakin"
	"github.com/orch-dev/orch/pkg/manager/control/members"
	"github.com/orch-dev/orch/pkg/manager/control/observe"
	"github.com/orch-dev/orch/pkg/manager/control/resources"
	"github.com/orch-dev/orch/pkg/manager/control/services"
	"github.com/orch-dev/orch/pkg/manager/control/settings"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what a Server needs.
type Config struct {
	*feature.Manager
	// Version is that of the program.
	Version string
	// Sign is nil without an external CA.
	Sign members.Signer
	// Refused returns why other nodes refuse this node, and what to do; nil if they accept it.
	// The error says that nothing was done. Optional.
	Refused func() error
	// HistoryDir is the directory for the past load and past events. Optional.
	HistoryDir string
	// Trail is the node's audit trail, which this manager shows to admins and to other managers. Optional.
	Trail *audit.Trail
}

// Server checks a call's access, finds the manager that must answer, and hands the call to its subject or feature.
type Server struct {
	Config

	Services  *services.Server
	Images    *images.Server
	Resources *resources.Server
	Attach    *attach.Server
	Observe   *observe.Server
	Members   *members.Server
	Settings  *settings.Server
	Agents    *agents.Server

	nodeWrites nodeWrites

	mux      *rpc.Mux
	attempts keyed.Mutex
	calls    wait.Mutex             // read-locked by each call in progress, except streams
	finish   func() <-chan struct{} // refuseCalls, once
}

// New returns the server of a manager.
func New(cfg Config) *Server {
	m := cfg.Manager
	s := &Server{
		Config: cfg, mux: rpc.NewMux(), nodeWrites: newNodeWrites(m.Now),
		Images: &images.Server{Manager: m}, Resources: &resources.Server{Manager: m}, Observe: observe.New(m, cfg.HistoryDir),
		Members: &members.Server{Manager: m, Sign: cfg.Sign}, Settings: &settings.Server{Manager: m}, Agents: agents.New(m),
	}
	s.Agents.Program = cfg.Version
	s.Observe.Trail = cfg.Trail
	s.Services, s.Attach = &services.Server{Manager: m, Images: s.Images}, &attach.Server{Manager: m, Self: rpc.NewHandlerClient(s)}
	m.CheckDeploy, m.ImageSources = s.Services.CheckDeploy, s.Images.SourcesFor
	m.Features = append(slices.Clip(m.Features), breakin.New(s.Members))
	s.finish = sync.OnceValue(s.refuseCalls)
	for _, subject := range []interface{ Serve(*rpc.Mux) }{s.Services, s.Images, s.Resources, s.Attach, s.Observe, s.Members, s.Settings, s.Agents} {
		subject.Serve(s.mux)
	}
	rpc.Serve(s.mux, api.CallLeader, s.protocol)
	for _, f := range m.Features {
		if f.ServeManager != nil {
			f.ServeManager(s.mux, m)
		}
	}
	return s
}
