package deployers

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// rule judges the requests of a procedure, and removes other stacks from its responses.
type rule struct {
	request, response func(j *judge, message any)
}

// rules has the procedures that a deployer may call, by path. All others are refused.
var rules = make(map[string]rule)

func init() {
	unary(api.CallRenew, harmless, harmless)
	unary(api.CallLeader, harmless, harmless)
	unary(api.CallInfo, harmless, func(_ *judge, res *api.Info) {
		res.Node.Info.Volumes, res.Node.Info.SharedVolumes, res.Node.Info.Stamps = nil, nil, nil
		res.Node.Info.RemovedVolumes, res.Node.Info.ForeignStamps = nil, nil
	})

	unary(api.CallImageHolders, func(j *judge, req *api.ImageRequest) { j.imageID(req.ID) }, harmless)
	unary(api.CallImageBuilt, (*judge).imageBuilt, harmless)
	unary(api.CallImageOffer, harmless, harmless)
	allow[api.LayerUpload, api.Empty](api.CallImageUpload.Path, harmless, harmless) // a layer is checked against its digest
	unary(api.CallImageCommit, func(j *judge, req *api.ImageCommit) { j.imageName(req.Name) }, harmless)

	// feature.LimitForecast keeps other stacks out of the plans and warnings in these responses.
	unary(api.CallDeploy, (*judge).deploy, harmless)
	unary(api.CallPlan, (*judge).plan, harmless)
	unary(api.CallSetService, (*judge).setService, harmless)
	unary(api.CallUpdate, (*judge).update, harmless)
	unary(api.CallScale, (*judge).scale, harmless)
	unary(api.CallRemoveStacks, (*judge).removeStacks, harmless)
	unary(api.CallSteer, (*judge).steer, harmless)
	unary(api.CallRemoveServices, func(j *judge, req *api.RemoveServicesRequest) { j.services(req.Services) }, harmless)
	unary(api.CallRestart, (*judge).restart, harmless)
	unary(api.CallRunJob, func(j *judge, req *api.JobRequest) { j.startsAgain(j.service(&req.Job)) }, harmless)
	unary(api.CallStopJob, func(j *judge, req *api.JobRequest) { j.service(&req.Job) }, harmless)
	allow[api.AttachRequest, api.Empty](api.CallAttach.Path, (*judge).attach, harmless)

	unary(api.CallReleases, func(j *judge, req *api.ReleasesRequest) { j.optionalStack(req.Stack) }, func(j *judge, res *api.ReleaseList) {
		keep(&res.Releases, func(r api.Release) bool { return j.owns(r.Stack) })
	})
	unary(api.CallDiffReleases, func(j *judge, req *api.ReleaseDiffRequest) { j.stack(req.Stack) }, harmless)
	unary(api.CallRollBackStack, func(j *judge, req *api.RollBackStackRequest) { j.stack(req.Stack) }, harmless)
	unary(api.CallPlanRollBack, func(j *judge, req *api.RollBackStackRequest) { j.stack(req.Stack) }, harmless)

	allowReads()
}

func allowReads() {
	stream(api.CallWatchStack, (*judge).watchStack, (*judge).stackStatus)
	stream(api.CallStackLogs, func(j *judge, req *api.StackLogsRequest) { j.stack(req.Stack) }, harmless)
	stream(api.CallServiceLogs, (*judge).serviceLogs, harmless)
	stream(api.CallEvents, harmless, func(j *judge, res *api.Events) {
		keep(&res.Events, func(e api.ClusterEvent) bool { return j.owns(e.Stack) })
	})
	unary(api.CallNetCalls, func(j *judge, req *api.StackRequest) { j.stack(req.Stack) }, harmless)
	unary(api.CallLists, harmless, func(j *judge, res *api.ListEntries) {
		for i := range res.Lists {
			keep(&res.Lists[i].Services, j.ownsNamed)
		}
	})
	unary(api.CallRisks, func(j *judge, req *api.RisksRequest) { j.stack(req.Stack) }, func(j *judge, res *api.RiskReport) {
		keep(&res.Risks, func(r api.Risk) bool { return j.owns(r.Stack) || r.Kind == api.RiskNoLeader })
		keep(&res.Unknown, func(q api.OpenQuestion) bool { return j.owns(q.Stack) })
	})
	unary(api.CallWhy, (*judge).why, harmless)
	unary(api.CallStacks, harmless, func(j *judge, res *api.StackList) {
		keep(&res.Stacks, func(s api.StackEntry) bool { return j.owns(s.Name) })
	})
	unary(api.CallServices, func(j *judge, req *api.ServicesRequest) {
		j.optionalStack(req.Stack)
		j.services(req.Services)
	}, func(j *judge, res *api.ServiceList) {
		keep(&res.Services, func(s api.ServiceEntry) bool { return j.ownsService(&s.Service) })
		keep(&res.Problems, func(p api.Problem) bool {
			return p.Code == api.ProblemPathBroken || (p.Kind == api.KindService && j.ownsNamed(p.Name)) // a deploy warns of both
		})
	})
	unary(api.CallTasks, (*judge).tasks, func(j *judge, res *api.TaskList) {
		keep(&res.Tasks, func(t api.TaskEntry) bool { return j.ownsTask(&t.Task) })
	})
	unary(api.CallRoutes, harmless, func(j *judge, res *api.RouteList) {
		keep(&res.Routes, func(r api.RouteEntry) bool { return j.ownsNamed(r.Service) })
	})
	unary(api.CallNetworks, (*judge).networks, func(j *judge, res *api.NetworkList) {
		keep(&res.Networks, func(n api.NetworkEntry) bool { return j.owns(n.Stack) })
		for i := range res.Networks {
			keep(&res.Networks[i].UsedBy, j.ownsNamed)
		}
	})
	unary(api.CallFiles, harmless, func(j *judge, res *api.FileList) {
		keep(&res.Files, func(f api.FileEntry) bool { return j.owns(f.Stack) })
		for i := range res.Files {
			keep(&res.Files[i].UsedBy, j.ownsNamed)
		}
	})
	unary(api.CallFile, (*judge).fileRequest, func(j *judge, res *api.FileEntry) { keep(&res.UsedBy, j.ownsNamed) })
}

// harmless is the verdict for a message that has nothing of other stacks.
func harmless[T any](*judge, *T) {}

// keep filters a list. It leaves the old list as it is, because other calls may share it.
func keep[T any](list *[]T, wanted func(T) bool) {
	*list = slices.DeleteFunc(slices.Clone(*list), func(entry T) bool { return !wanted(entry) })
}

func unary[Req, Res any](call api.UnaryCall[Req, Res], request func(*judge, *Req), response func(*judge, *Res)) {
	allow(call.Path, request, response)
}

func stream[Req, Res any](call api.StreamCall[Req, Res], request func(*judge, *Req), response func(*judge, *Res)) {
	allow(call.Path, request, response)
}

func allow[Req, Res any](path string, request func(*judge, *Req), response func(*judge, *Res)) {
	rules[path] = rule{
		request:  func(j *judge, req any) { request(j, req.(*Req)) },
		response: func(j *judge, res any) { response(j, res.(*Res)) },
	}
}
