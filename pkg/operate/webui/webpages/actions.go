package webpages

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// action changes the cluster, and returns a message for the visitor. It does not wait for tasks: the
// views show their progress.
type action func(*rpc.Client, *http.Request) (message, error)

// act serves an action to admins.
func (s *Server) act(do action) http.Handler {
	return s.signedIn(func(w http.ResponseWriter, r *http.Request, who Visitor) {
		if err := who.mayChange(); err != nil {
			s.Refused.record(who.author(r), "UIAction", r.URL.Path+", "+err.Error())
			answer(w, message{}, err)
			return
		}
		ctx, err := withAccepted(r)
		if err != nil {
			answer(w, message{}, err)
			return
		}
		done, err := do(s.Client, r.WithContext(api.WithAuthor(ctx, who.author(r))))
		answer(w, done, err)
	})
}

// withAccepted returns the context of an action, with the lapses that the visitor has confirmed.
func withAccepted(r *http.Request) (context.Context, error) {
	list := r.PostFormValue("accept")
	if list == "" {
		return r.Context(), nil
	}
	ids, err := api.ParseLapseIDs(list)
	return api.Accept(r.Context(), ids...), err
}

// author names the visitor in events and releases. A session has no user if its link was made on a manager's
// socket. Only the page on managers is believed: for `orch ui`, the manager knows the caller.
func (who Visitor) author(r *http.Request) api.Author {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return api.Author{User: cmp.Or(who.Name, "web UI"), From: host}
}

// mayChange guards actions and their plans. The page on managers calls the local socket, which allows everything.
func (who Visitor) mayChange() error {
	if who.Role != api.UserAdmin {
		return api.Errorf(api.CodeDenied, "you are a %s, and may only read: ask an admin", who.Role)
	}
	return nil
}

func scaleService(client *rpc.Client, r *http.Request) (message, error) {
	name, replicas := r.PathValue("name"), r.PostFormValue("replicas")
	n, err := strconv.Atoi(replicas)
	if err != nil {
		return message{}, api.Errorf(api.CodeInvalid, "replicas %q: give a whole number", replicas)
	}
	res, err := rpc.Do(r.Context(), client, api.CallScale, &api.ScaleRequest{Replicas: map[string]int{name: n}})
	if err != nil {
		return message{}, err
	}
	return message{Done: fmt.Sprintf("%s: scaled to %s", name, overview.Counted(n, "replica")), Warnings: res.Warnings}, nil
}

func restartService(client *rpc.Client, r *http.Request) (message, error) {
	res, err := rpc.Do(r.Context(), client, api.CallRestart, &api.RestartRequest{Names: []string{r.PathValue("name")}})
	if err != nil {
		return message{}, err
	}
	var lines []string
	for _, s := range res.Services {
		lines = append(lines, overview.Restarting(s))
	}
	return message{Done: strings.Join(lines, "\n"), Warnings: res.Warnings}, nil
}

func steerUpdate(client *rpc.Client, r *http.Request) (message, error) {
	res, err := rpc.Do(r.Context(), client, api.CallSteer, &api.SteerRequest{Service: r.PathValue("name"), Action: api.Steer(r.PathValue("action"))})
	if err != nil {
		return message{}, err
	}
	done := message{Done: res.Service + ": " + res.Action}
	if res.Warnings != nil {
		done.Warnings = *res.Warnings
	}
	return done, nil
}

// setAvailability returns the action that drains or activates a node.
func setAvailability(to api.Availability, done string) action {
	return func(client *rpc.Client, r *http.Request) (message, error) {
		name := r.PathValue("name")
		res, err := rpc.Do(r.Context(), client, api.CallUpdateNode, &api.UpdateNodeRequest{Node: name, Availability: to})
		if err != nil {
			return message{}, err
		}
		return message{Done: name + ": " + done, Warnings: res.Warnings}, nil
	}
}

func rollBackStack(client *rpc.Client, r *http.Request) (message, error) {
	to, err := releaseNumber(r.PathValue("number"))
	if err != nil {
		return message{}, err
	}
	req := &api.RollBackStackRequest{Stack: r.PathValue("name"), To: to, Message: r.PostFormValue("message")}
	res, err := rpc.Do(r.Context(), client, api.CallRollBackStack, req)
	if err != nil {
		return message{}, err
	}
	return message{Done: fmt.Sprintf("%s: rolling back to release %d", req.Stack, to), Warnings: res.Warnings}, nil
}
