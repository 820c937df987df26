package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// stackNames are the operator's stacks.
var stackNames = []string{"shop", "blog", "wiki"}

// stacks is what the operator keeps of them, and what the checks remember.
type stacks struct {
	files    map[string][]*composeFile // all versions, oldest first
	deployed []*composeFile            // of all stacks and users, oldest first

	started []*container        // all that have ever run
	runs    map[string]int      // of the commands in tasks, by their mark
	lost    map[api.TaskID]bool // with their nodes or engines
	recent  *effects            // nil unless a plan is being checked
}

var stackOperations = []operation{
	{name: "deploy", weight: 14, early: true, calls: []string{api.CallDeploy.Path}, run: try(deployStack)},
	{name: "stack rollback", weight: 3, calls: []string{api.CallRollBackStack.Path}, run: try(rollBackStack)},
	{name: "stack rm", weight: 1, calls: []string{api.CallRemoveStacks.Path}, run: try(removeStack)},
	{name: "many deploys", weight: 1, run: deployOften},
}

// order is a command on stacks or services, with what it promises.
type order struct {
	*command
	// promise says what is not so after the command has succeeded; "": all is. Optional.
	promise func(*outcome) string
}

// newOrder prepares a command line, whose words contain no spaces.
func (s *step) newOrder(promise func(*outcome) string, format string, args ...any) order {
	return order{&command{door: s.anyDoor(), args: strings.Fields(fmt.Sprintf(format, args...))}, promise}
}

// try returns an operation that gives an order, whatever else happens meanwhile.
func try(draw func(*step) order) func(*step) {
	return func(s *step) {
		o := draw(s)
		o.losesAnswer, o.givesUp = s.chance(15), s.chance(20)
		if s.chance(20) && o.promise != nil {
			o.args = o.argsWith("--detach")
		}
		s.execute(o.command)
		s.checkOutcome(o, false)
	}
}

// argsWith returns the command's arguments with further flags. They come before the first operand, because the flags of
// some commands end there.
func (c *command) argsWith(flags ...string) []string {
	words := 1
	if slices.Contains([]string{"stack", "service", "node"}, c.args[0]) {
		words = 2
	}
	return slices.Concat(c.args[:words], flags, c.args[words:])
}

func deployStack(s *step) order {
	f, prune := s.editFile(s.anyStack()).clone(), s.chance(85)
	c := deployCommand(s.anyDoor(), f, when(prune, "--prune"), s.maybe(10, "--take-routes"), s.maybe(20, "--atomic"))
	return order{c, func(o *outcome) string { return o.deployed(f, prune) }}
}

func rollBackStack(s *step) order {
	stack := s.deployedStack()
	return s.newOrder(func(o *outcome) string { return o.stackRuns(stack) }, "stack rollback %s %s", s.maybe(40, fmt.Sprint("--to ", oneOf(s, 1, 1, 2, 3))), stack)
}

func removeStack(s *step) order {
	stack := s.deployedStack()
	return s.newOrder(func(o *outcome) string {
		return o.gone(func(_, itsStack string) bool { return itsStack == stack })
	}, "stack rm %s", stack)
}

// deployOften makes more releases than the cluster keeps, each with another secret.
func deployOften(s *step) {
	f := s.editFile(s.anyStack())
	f.services[0].secret = "password"
	for range oneOf(s, 3, 3, api.MaxReleases+2) {
		f.password++
		if !s.deploy(s.anyDoor(), f, "--prune --detach").succeeded() {
			return
		}
		s.sleep(s.ctx, time.Duration(s.IntN(600))*time.Millisecond)
	}
}

// deployedStack chooses one of stackNames that has a service.
func (s *step) deployedStack() string {
	if svc := s.serviceWhere(func(svc *api.Service) bool { return slices.Contains(stackNames, svc.Stack) }); svc != nil {
		return svc.Stack
	}
	return stackNames[0]
}

// anyStack chooses a stack, which need not be deployed. The first ones are more likely.
func (s *step) anyStack() string { return stackNames[oneOf(s, 0, 0, 0, 0, 0, 0, 1, 1, 1, 2)] }

// file returns the present version of a stack's file. A change of it stays.
func (s *step) file(stack string) *composeFile {
	versions := s.stacks.files[stack]
	if len(versions) == 0 {
		return s.keepFile(s.newFile(stack))
	}
	return versions[len(versions)-1]
}

// editFile makes and returns the next version of a stack's file. Sometimes that is an older one again.
func (s *step) editFile(stack string) *composeFile {
	versions := s.stacks.files[stack]
	switch {
	case len(versions) == 0:
		return s.file(stack)
	case s.chance(10):
		return s.keepFile(oneOf(s, versions...).clone())
	default:
		return s.keepFile(s.edited(s.file(stack)))
	}
}

func (w *world) keepFile(f *composeFile) *composeFile {
	if w.stacks.files == nil {
		w.stacks.files = map[string][]*composeFile{}
	}
	w.stacks.files[f.stack] = append(w.stacks.files[f.stack], f)
	return f
}

// deploy deploys a file. Flags may be empty.
func (w *world) deploy(at door, f *composeFile, flags ...string) *command {
	return w.execute(deployCommand(at, f, flags...))
}

func deployCommand(at door, f *composeFile, flags ...string) *command {
	return &command{door: at, args: strings.Fields("deploy -c - " + strings.Join(flags, " ") + " " + f.stack), stdin: f.write(), file: f.clone()}
}

// serviceWhere chooses a service of the cluster, but not the front door. It returns nil if none matches.
func (s *step) serviceWhere(match func(*api.Service) bool) *api.Service {
	byName := map[string]*api.Service{}
	for _, svc := range s.state.Services {
		if !svc.Spec.Task.Door && match(svc) {
			byName[svc.Spec.Name] = svc
		}
	}
	return byName[pick(s, api.SortedKeys(byName))]
}

// nameWhere is like serviceWhere, but returns a name. If no service matches, that is the fallback.
func (s *step) nameWhere(fallback string, match func(*api.Service) bool) string {
	if svc := s.serviceWhere(match); svc != nil {
		return svc.Spec.Name
	}
	return fallback
}

// anyService chooses a service that is no job of any kind.
func (s *step) anyService() string {
	return s.nameWhere("shop_web", func(svc *api.Service) bool { return !svc.Spec.Mode.Job() && svc.Spec.Task.Attended == nil })
}

// anyJob chooses a job with triggers.
func (s *step) anyJob() string {
	return s.nameWhere("shop_report", func(svc *api.Service) bool { return svc.Spec.Job != nil })
}
