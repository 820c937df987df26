// Package webpages serves the cluster's web page.
//
// The browser gets one small program (browser/), which asks for the view at its address. The server
// renders that view (views/), and sends it again whenever it changes (live.go). All data come from
// the same procedures that the command line calls.
//
// Browsers send the session token in a header, never in a cookie. Cookies go to all ports of a host,
// including the ports that untrusted tasks publish.
//
//	server.go       addresses, headers and sessions
//	loopback.go     sessions of `orch ui`
//	shared.go       the page on managers, with `orch cluster update --ui`
//	limits.go       what strangers and viewers may use of a manager
//	visit.go        what a view knows of the cluster; feed.go keeps events, recent.go slow answers
//	actions.go      what admins can change; plans.go shows the consequences first
package webpages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Visitor is a user who has signed in.
type Visitor struct {
	Name string // of a user; empty: unknown
	Role api.UserRole
}

// Sessions decides who may see the page.
type Sessions interface {
	// SignIn exchanges a code for the token of a session.
	SignIn(ctx context.Context, code string) (token string, err error)
	SignOut(ctx context.Context, token string) error
	// Visitor returns the owner of a session that has not ended.
	Visitor(token string) (Visitor, bool)
}

// Refused records that the web UI has turned a visitor away without a call of the API. It may be nil.
type Refused func(by api.Author, action, why string)

func (f Refused) record(by api.Author, action, why string) {
	if f != nil {
		f(by, action, why)
	}
}

// Server is the page of one cluster.
type Server struct {
	Client   *rpc.Client // of a manager
	Sessions Sessions
	Name     string // of the cluster or the manager, for the page's header
	Log      *slog.Logger
	Refused  Refused

	connState func(net.Conn, http.ConnState) // optional
	feed      feed
	recent    recent
	views     counts // by user
}

const (
	// maxRequest limits the header and the body of a request, in bytes.
	maxRequest = 16 << 10
	// ioTime limits how long a browser may take for a request, and for each message of an answer.
	ioTime = 30 * time.Second
)

// Serve answers browsers until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	s.feed.ctx, s.feed.client = ctx, s.Client
	server := &http.Server{
		Handler: s.handler(), BaseContext: func(net.Listener) context.Context { return ctx },
		ReadTimeout: ioTime, WriteTimeout: ioTime, MaxHeaderBytes: maxRequest, ConnState: s.connState,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, MaxReadFrameSize: maxRequest, MaxReceiveBufferPerConnection: 4 * maxRequest,
			WriteByteTimeout: ioTime, // WriteTimeout cannot end a request while its connection is blocked
		},
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug), // mostly browsers that distrust the certificate
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// views has the views by their addresses.
var views = map[string]view{
	"/{$}":                               {"overview", overviewView},
	"/services":                          {"services", servicesView},
	"/services/{name}":                   {"service", serviceView},
	"/services/{name}/definition":        {"definition", definitionView},
	"/tasks/{name}":                      {"task", taskView},
	"/releases":                          {"releases", releasesView},
	"/releases/{name}/{number}":          {"release", releaseView},
	"/releases/{name}/{number}/rollback": {"rollback", rollbackView},
	"/nodes":                             {"nodes", nodesView},
	"/nodes/{name}":                      {"node", nodeView},
	"/nodes/{name}/drain":                {"drain", drainView},
	"/hosts":                             {"hosts", hostsView},
	"/volumes":                           {"volumes", volumesView},
	"/volumes/{name}":                    {"volume", volumeView},
	"/network":                           {"network", networkView},
	"/events":                            {"events", eventsView},
	"/logs":                              {"logs", logsView},
	"/":                                  {"", unknownView},
}

// actions has the actions by their addresses.
var actions = map[string]action{
	"/services/{name}/scale":             scaleService,
	"/services/{name}/restart":           restartService,
	"/services/{name}/{action}":          steerUpdate,
	"/releases/{name}/{number}/rollback": rollBackStack,
	"/nodes/{name}/drain":                setAvailability(api.AvailabilityDrain, "draining"),
	"/nodes/{name}/activate":             setAvailability(api.AvailabilityActive, "active"),
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	for path, v := range views {
		mux.Handle("GET /api/view"+path, s.signedIn(func(w http.ResponseWriter, r *http.Request, who Visitor) { s.follow(w, r, who, v) }))
	}
	for path, do := range actions {
		mux.Handle("POST /api"+path, s.act(do))
	}
	mux.HandleFunc("POST /api/sign-in", func(w http.ResponseWriter, r *http.Request) {
		ctx := api.WithAuthor(r.Context(), Visitor{}.author(r))
		token, err := s.Sessions.SignIn(ctx, r.PostFormValue("code"))
		answer(w, message{Token: token}, err)
	})
	mux.HandleFunc("POST /api/sign-out", func(w http.ResponseWriter, r *http.Request) {
		who, _ := s.Sessions.Visitor(tokenOf(r))
		answer(w, message{}, s.Sessions.SignOut(api.WithAuthor(r.Context(), who.author(r)), tokenOf(r)))
	})
	mux.HandleFunc("GET /", serveShell)
	return http.MaxBytesHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Referrer-Policy", "no-referrer")
		mux.ServeHTTP(w, r)
	}), maxRequest)
}

func tokenOf(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// sessionCheck is the interval at which a request in progress checks that its session still exists.
const sessionCheck = time.Second

// signedIn refuses requests without a session, and ends a request with its session.
func (s *Server) signedIn(next func(http.ResponseWriter, *http.Request, Visitor)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := tokenOf(r)
		who, ok := s.Sessions.Visitor(token)
		if !ok {
			if token != "" || r.Method != http.MethodGet { // otherwise a browser has only opened the page
				s.Refused.record(Visitor{}.author(r), "UISession", "the browser is not signed in")
			}
			w.Header().Set("WWW-Authenticate", "Bearer")
			writeMessage(w, http.StatusUnauthorized, message{Error: "you are not signed in"})
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		go func() {
			defer cancel()
			for valid := true; valid && wait.Sleep(ctx, sessionCheck); {
				_, valid = s.Sessions.Visitor(token)
			}
		}()
		next(w, r.WithContext(ctx), who)
	})
}

// message is an answer to the browser's program, or a line of a stream. An empty one shows that the
// stream is alive.
type message struct {
	Title  string `json:"title,omitempty"`
	Header string `json:"header,omitempty"` // HTML
	View   string `json:"view,omitempty"`   // HTML
	Lines  string `json:"lines,omitempty"`  // HTML, to append to a log
	Alarm  string `json:"alarm,omitempty"`  // text of the red bar, in each message but those with Lines
	Token  string `json:"token,omitempty"`
	Done   string `json:"done,omitempty"` // the result of an action
	Error  string `json:"error,omitempty"`
	// Warnings belong to Done.
	Warnings []string `json:"warnings,omitempty"`
	// Accept belongs to Error. If the visitor agrees, the action is sent again with this value in the field "accept".
	Accept string `json:"accept,omitempty"`
}

var statuses = map[api.Code]int{
	api.CodeInvalid: http.StatusBadRequest, api.CodeNotFound: http.StatusNotFound,
	api.CodeConflict: http.StatusConflict, api.CodeDenied: http.StatusForbidden,
}

// answer writes a message, or the error if there is one.
func answer(w http.ResponseWriter, m message, err error) {
	status := http.StatusOK
	if err != nil {
		m, status = message{Error: errorText(err), Accept: api.JoinLapseIDs(api.Unaccepted(err))}, cmp.Or(statuses[api.CodeOf(err)], http.StatusServiceUnavailable)
	}
	writeMessage(w, status, m)
}

func writeMessage(w http.ResponseWriter, status int, m message) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(m) // the browser has left
}
