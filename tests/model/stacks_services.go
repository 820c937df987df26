package model

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

var serviceOperations = []operation{
	{name: "create a shared object", weight: 2, early: true, calls: []string{api.CallCreateNetwork.Path, api.CallCreateFile.Path}, run: createShared},
	{name: "remove a shared object", weight: 1, calls: []string{api.CallRemoveNetwork.Path, api.CallRemoveFile.Path}, run: removeShared},
	{name: "service create", weight: 2, calls: []string{api.CallSetService.Path}, run: try(createService)},
	{name: "service update", weight: 3, calls: []string{api.CallSetService.Path}, run: try(updateService)},
	{name: "service update by a Go program", weight: 1, calls: []string{api.CallUpdate.Path}, run: updateFromGo},
	{name: "service scale", weight: 3, calls: []string{api.CallScale.Path}, run: try(scaleService)},
	{name: "service rm", weight: 1, calls: []string{api.CallRemoveServices.Path}, run: try(removeService)},
	{name: "restart", weight: 2, calls: []string{api.CallRestart.Path}, run: try(restartService)},
	{name: "steer an update", weight: 4, calls: []string{api.CallSteer.Path}, run: try(steerUpdate)},
	{name: "pause an update", weight: 1, calls: []string{api.CallSteer.Path}, run: pauseUpdate},
	{name: "rebalance", weight: 1, calls: []string{api.CallRebalance.Path}, run: func(s *step) { s.orch("rebalance %s %s", s.maybe(20, "--detach"), s.maybe(50, "--singles")) }},
	{name: "run", weight: 2, calls: []string{api.CallAttach.Path, api.CallRunTask.Path, api.CallTaskAttach.Path}, run: runIn("run")},
	{name: "exec", weight: 1, calls: []string{api.CallAttach.Path, api.CallOpenTask.Path, api.CallTaskAttach.Path}, run: runIn("exec")},
	{name: "http retry", weight: 1, calls: []string{api.CallRetryCertificate.Path}, run: retryCertificate},
}

func createShared(s *step) {
	line := oneOf(s, "network create "+s.maybe(40, "--opt encrypted ")+sharedNetwork, "secret create "+sharedSecret+" -", "config create "+sharedConfig+" -")
	c := &command{door: s.anyDoor(), args: strings.Fields(line), losesAnswer: s.chance(30)}
	if c.args[0] != "network" {
		c.stdin = fmt.Sprintln(when(c.args[0] == "secret", secretPrefix) + fmt.Sprint(s.IntN(100)))
	}
	s.execute(c)
}

func removeShared(s *step) {
	line := oneOf(s, "network rm "+sharedNetwork, "secret rm "+sharedSecret, "config rm "+sharedConfig)
	if s.chance(25) { // the shared network is nearly always in use
		s.orch("network create spare")
		line = "network rm spare"
	}
	s.execute(&command{door: s.anyDoor(), args: strings.Fields(line), losesAnswer: s.chance(30)})
}

// labelMark tells which command has created a service.
const labelMark = "mark"

func createService(s *step) order {
	mark, shared := fmt.Sprintf("%08x", s.Uint32()), composeService{network: sharedNetwork, secret: sharedSecret}
	s.dropAbsent(&shared)
	flags := []string{
		s.maybe(30, "--name "+oneOf(s, "cache", "tool")),
		oneOf(s, "", "--replicas 2", "--replicas 3", "--mode global"),
		s.maybe(40, "--publish "+oneOf(s, "80", "9000:80", "9001:80", "published=9001,target=80,mode=host")),
		s.maybe(50, when(shared.network != "", "--network "+sharedNetwork)),
		s.maybe(50, when(shared.secret != "", "--secret "+sharedSecret)),
		s.maybe(20, "--mount source="+oneOf(s, "cache", "shop_uploads")+",target=/data"),
		s.maybe(30, "--update-order start-first"),
	}
	return s.newOrder(func(o *outcome) string {
		made := slices.DeleteFunc(api.Sorted(o.state.Services), func(svc *api.Service) bool { return svc.Spec.Labels[labelMark] != mark })
		if len(made) != 1 {
			return fmt.Sprintf("it has created %d services", len(made))
		}
		return o.serviceRuns(made[0].Spec.Name)
	}, "service create --label %s=%s %s app:%s", labelMark, mark, strings.Join(flags, " "), oneOf(s, "1", "1", "1", "2", "2", tagCrash))
}

// nextImage draws another tag of a service's image.
func (s *step) nextImage(name string) string {
	repository := "app"
	if svc := s.state.ServiceByName(name); svc != nil {
		repository, _, _ = strings.Cut(svc.Spec.Task.Image, ":")
	}
	return repository + ":" + oneOf(s, "1", "2", "3", "4", "5", "6", tagCrash)
}

func updateService(s *step) order {
	name := s.anyService()
	image := s.maybe(50, s.nextImage(name))
	flag := oneOf(s, "--force", fmt.Sprint("--env-add BY_HAND=", s.IntN(3)), fmt.Sprint("--replicas ", s.IntN(4)), "--publish-add 9001:80",
		"--publish-rm 80", "--constraint-add node.hostname!=n1", "--update-order start-first", "--update-failure-action rollback",
		"--network-add "+sharedNetwork, "--secret-add "+sharedSecret)
	if image != "" {
		flag = "--image " + image
	}
	return s.newOrder(func(o *outcome) string {
		if svc := o.state.ServiceByName(name); svc != nil && image != "" && svc.Spec.Task.Image != image && !o.canaryFailed(svc) {
			return "the service has the image " + svc.Spec.Task.Image
		}
		return o.serviceRuns(name)
	}, "service update %s %s", flag, name)
}

// updateFromGo calls a procedure for users that no command calls.
func updateFromGo(s *step) {
	at, name := s.anyDoor(), s.anyService()
	c := &command{door: at, args: []string{"CallUpdate"}}
	request := &api.UpdateRequest{Service: name, Image: s.nextImage(name)}
	s.say("%s$ # a Go program gives %s the image %s", at.prompt, name, request.Image)
	defer s.begin(c)()
	ctx, interrupt := context.WithCancel(s.ctx)
	defer interrupt()
	c.interrupt = interrupt
	s.awaitEnd(c, printsNothing)
	if _, err := call(ctx, s.world, at.client, api.CallUpdate, request); err != nil {
		s.say("# it failed: %.200s", err)
	}
}

func scaleService(s *step) order {
	name, replicas := s.anyService(), s.IntN(5)
	return s.newOrder(func(o *outcome) string {
		if svc := o.state.ServiceByName(name); svc != nil && svc.Spec.Replicas != replicas {
			return fmt.Sprintf("the service has %d replicas", svc.Spec.Replicas)
		}
		return o.serviceRuns(name)
	}, "service scale %s=%d", name, replicas)
}

func removeService(s *step) order {
	name := s.anyService()
	return s.newOrder(func(o *outcome) string {
		return o.gone(func(service, _ string) bool { return service == name })
	}, "service rm %s", name)
}

func restartService(s *step) order {
	name, one := s.anyService(), s.chance(30)
	return s.newOrder(func(o *outcome) string {
		return cmp.Or(o.serviceRuns(name), o.restarted(name, one))
	}, "restart %s%s", name, when(one, ".1"))
}

// steerUpdate prefers an update that waits for a user.
func steerUpdate(s *step) order {
	action, name := "rollback", s.nameWhere(s.anyService(), (*api.Service).HasPreviousTasks)
	if svc := s.serviceWhere(func(svc *api.Service) bool { return svc.InCanary() || svc.Update.Paused() }); svc != nil {
		action, name = oneOf(s, "rollback", "resume", "resume"), svc.Spec.Name
		if action == "resume" && !svc.Update.Paused() {
			action = "promote"
		}
	}
	return s.newOrder(func(o *outcome) string { return o.serviceRuns(name) }, "service %s %s", action, name)
}

// pauseUpdate stops an update on its way. A later step may resume it.
func pauseUpdate(s *step) {
	name := s.anyService()
	s.orch("service update --detach --image %s %s", s.nextImage(name), name)
	s.sleep(s.ctx, s.awhile()/10)
	s.orch("service pause %s", name)
}

// runIn returns an operation that runs a program in a task. The program runs once, and its exit code is the command's.
func runIn(verb string) func(*step) {
	return func(s *step) {
		mark, line := fmt.Sprintf("MARK=%08x", s.Uint32()), oneOf(s, "true", "false", "sleep 4")
		c := s.orch("%s -T -e %s %s %s", verb, mark, s.anyService(), line)
		switch runs := s.stacks.runs[mark]; {
		case runs > 1:
			s.violate(writtenOnce, "the program of `orch %s` has run %d times", verb, runs)
		case c.succeeded() && (runs == 0 || line == "false"):
			s.violate(successIsTrue, "`orch %s %s` has succeeded, and the program has run %d times", verb, line, runs)
		}
	}
}

// countRun counts the start of a program with these variables.
func (s *stacks) countRun(env []string) {
	if s.runs == nil {
		s.runs = map[string]int{}
	}
	for _, variable := range env {
		s.runs[variable]++
	}
}

// retryCertificate gets no certificate: the model has no authority.
func retryCertificate(s *step) {
	host := "shop.example.com"
	if svc := s.serviceWhere(func(svc *api.Service) bool { return len(svc.Spec.HTTP) > 0 && !svc.Spec.HTTP[0].Plain }); svc != nil {
		host = svc.Spec.HTTP[0].Host
	}
	s.orch("http retry --timeout 1m %s", host)
}
