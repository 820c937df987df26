package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// summary is what a record says about a request.
type summary struct {
	class Class
	// detail names the objects of the request. It never has a value that may be a secret, such as a variable, an
	// argument, a label, a URL or the content of a file.
	detail string
	// continues is set if one command makes the same call many times. Such calls have one record in repeatSpan.
	continues bool
}

// unrecorded is the class of a request that changes nothing and reveals no key. Only its refusal is recorded.
const unrecorded Class = ""

// summaries has the function that sums up a procedure's request, by path.
var summaries = make(map[string]func(req any) summary)

// summarize sums up a user's request. A procedure without an entry in summaries is recorded without details, unless it
// is a read that viewers may make. Those show no secret.
func summarize(procedure string, req any) summary {
	if of := summaries[procedure]; of != nil {
		return of(req)
	}
	switch p := api.Procedures[procedure]; {
	case p.Effect != api.Reads:
		return summary{class: Changes}
	case p.Access == api.AccessViewer:
		return summary{class: unrecorded}
	}
	return summary{class: Keys}
}

func init() {
	sumUpMembers()
	sumUpKeys()
	sumUpServices()
	sumUpVolumes()
	sumUpRoutine()
	for _, path := range []string{
		// Viewers may not make these reads, but their responses have no key.
		api.CallSurvey.Path, api.CallRestored.Path, api.CallLeader.Path, api.CallUsers.Path, api.CallImageOffer.Path,
		api.CallPlan.Path, api.CallPlanRollBack.Path, api.CallPlanReboots.Path, api.CallBreakIn.Path, api.CallAskBypassed.Path,
		// Commands on a worker ask their own node for these.
		api.CallDiagnose.Path, api.CallBypassed.Path, api.CallNetFrontends.Path, api.CallNetFlows.Path, api.CallNetDrops.Path, api.CallNetTrace.Path,
		// A manager has the leader find the task for a recorded call of Attach.
		api.CallOpenTask.Path,
	} {
		summaries[path] = func(any) summary { return summary{class: unrecorded} }
	}
}

func sumUpMembers() {
	plain(Access, api.CallInit.Path, api.CallJoin.Path, api.CallUnlock.Path, api.CallRestore.Path, api.CallRestoreFromStore.Path,
		api.CallLeave.Path, api.CallRecover.Path, api.CallRotateGossipKey.Path, api.CallFinishRotation.Path)
	unary(api.CallAdmit, func(r *api.AdmitRequest) summary { return of(Access, r.Node.Hostname, r.Node.Addr.String()) })
	unary(api.CallEndBreakIn, func(r *api.BreakInRequest) summary { return of(Access, strings.Join(r.Nodes, ", "), given(r, "nodes")) })
	unary(api.CallRemoveNode, func(r *api.RemoveNodeRequest) summary { return of(Access, r.Node, given(r, "node")) })
	unary(api.CallUpdateNode, func(r *api.UpdateNodeRequest) summary {
		labels := named("labels", strings.Join(slices.Concat(api.SortedKeys(r.AddLabels), r.RemoveLabels), " "))
		if r.Role != "" {
			return of(Access, r.Node, named("role", r.Role), string(r.Availability), labels)
		}
		return of(Changes, r.Node, string(r.Availability), labels)
	})
	unary(api.CallAddUser, func(r *api.AddUserRequest) summary {
		return of(Access, r.Name, named("role", r.Role), when(r.Renew, "renewed"), scope(r.Scope))
	})
	unary(api.CallUpdateUser, func(r *api.UpdateUserRequest) summary {
		return of(Access, r.Name, named("adds", scope(&r.Add)), named("removes", scope(&r.Remove)))
	})
	unary(api.CallRemoveUser, func(r *api.RemoveUserRequest) summary { return of(Access, r.Name) })
	unary(api.CallUpdateCluster, func(r *api.UpdateClusterRequest) summary { return of(Access, given(r)) })
	unary(api.CallRotateToken, func(r *api.RotateTokenRequest) summary { return of(Access, string(r.Role)) })
	unary(api.CallRotateAuthority, func(r *api.RotateAuthorityRequest) summary { return of(Access, "grace "+r.Grace.String()) })
	unary(api.CallReplaceCertificates, func(r *api.ReplaceCertificatesRequest) summary {
		return of(Access, when(r.All, "all"), list(r.Hosts...))
	})
	unary(api.CallAddNotify, func(r *api.AddNotifyRequest) summary { return of(Changes, r.Name) })
	unary(api.CallRemoveNotify, func(r *api.NotifyRequest) summary { return of(Changes, r.Name) })
	unary(api.CallTestNotify, func(r *api.NotifyRequest) summary { return of(Changes, r.Name) })
}

func sumUpKeys() {
	key := func(rotate bool) summary {
		if rotate {
			return of(Access, "rotate")
		}
		return of(Keys)
	}
	plain(Keys, api.CallJoinTokens.Path, api.CallBackup.Path)
	unary(api.CallUnlockKey, func(r *api.UnlockKeyRequest) summary { return key(r.Rotate) })
	unary(api.CallBackupKey, func(r *api.BackupKeyRequest) summary { return key(r.Rotate) })
	unary(api.CallStoreKey, func(r *api.StoreRequest) summary { return of(Keys, r.Name) })
	stream(api.CallCapture, func(r *api.CaptureRequest) summary { return of(Changes, r.Name) }) // packets may have any secret
}

func sumUpServices() {
	unary(api.CallDeploy, func(r *api.DeployRequest) summary { return of(Changes, r.Stack, when(r.Prune, "prune")) })
	unary(api.CallRemoveStacks, func(r *api.RemoveStacksRequest) summary { return of(Changes, r.Stacks...) })
	unary(api.CallRollBackStack, func(r *api.RollBackStackRequest) summary { return of(Changes, r.Stack) })
	unary(api.CallRemoveServices, func(r *api.RemoveServicesRequest) summary { return of(Changes, r.Services...) })
	unary(api.CallScale, func(r *api.ScaleRequest) summary {
		var services []string
		for _, name := range api.SortedKeys(r.Replicas) {
			services = append(services, fmt.Sprintf("%s=%d", name, r.Replicas[name]))
		}
		return of(Changes, services...)
	})
	unary(api.CallSetService, func(r *api.SetServiceRequest) summary { return of(Changes, cmp.Or(r.Spec.Name, string(r.Service))) })
	unary(api.CallUpdate, func(r *api.UpdateRequest) summary { return of(Changes, r.Service, given(r, "service")) })
	unary(api.CallSteer, func(r *api.SteerRequest) summary { return of(Changes, r.Service, string(r.Action)) })
	unary(api.CallRestart, func(r *api.RestartRequest) summary { return of(Changes, r.Names...) })
	unary(api.CallRebalance, func(r *api.RebalanceRequest) summary { return of(unlessPlanned(r.Plan)) })
	unary(api.CallRunJob, func(r *api.JobRequest) summary { return of(Changes, r.Job) })
	unary(api.CallStopJob, func(r *api.JobRequest) summary { return of(Changes, r.Job) })
	unary(api.CallRetryCertificate, func(r *api.RetryRequest) summary { return of(Changes, r.Host, given(r, "host")) })
	unary(api.CallCreateNetwork, func(r *api.CreateNetworkRequest) summary { return of(Changes, r.Spec.Name) })
	unary(api.CallRemoveNetwork, func(r *api.NetworkRequest) summary { return of(Changes, r.Network) })
	unary(api.CallCreateFile, func(r *api.CreateFileRequest) summary { return of(Changes, named(string(r.Spec.Class), r.Spec.Name)) })
	unary(api.CallRemoveFile, func(r *api.FileRequest) summary { return of(Changes, named(string(r.Class), r.File)) })
	unary(api.CallDockerChange, dockerChange)
	unary(api.CallAddAddress, func(r *api.FloatingAddress) summary { return of(Changes, r.Addr.String()) })
	unary(api.CallRemoveAddress, func(r *api.AddressRequest) summary { return of(Changes, r.Addr.String()) })
	unary(api.CallMoveAddress, func(r *api.MoveAddressRequest) summary { return of(Changes, r.Addr.String(), named("to", r.Node)) })
	unary(api.CallRemoveList, func(r *api.ListRequest) summary { return of(Changes, string(r.Name)) })
	unary(api.CallImageCommit, func(r *api.ImageCommit) summary { return of(Changes, r.Name) })
	unary(api.CallImageBuilt, func(r *api.BuiltImage) summary { return of(Changes, r.Names...) })
	unary(api.CallPruneImages, func(r *api.PruneImagesRequest) summary { return of(unlessPlanned(r.Plan)) })
	unary(api.CallRunTask, func(r *api.RunTaskRequest) summary { return of(Changes, r.Service) })
	duplex(api.CallBuilder, func(r *api.BuilderRequest) summary { return of(Changes, named("on node", r.Node)) })
	duplex(api.CallAttach, attach)
	duplex(api.CallTaskAttach, attach)
}

func sumUpVolumes() {
	plain(Changes, api.CallCancelCall.Path)
	unary(api.CallForgetVolume, func(r *api.ForgetVolumeRequest) summary { return of(Changes, r.Volume) })
	unary(api.CallRemoveVolume, func(r *api.RemoveVolumeRequest) summary {
		return of(Changes, r.Volume, named("on", r.Node), when(r.Backups, "with backups"))
	})
	unary(api.CallUnmirror, func(r *api.VolumeRequest) summary { return of(Changes, r.Volume) })
	unary(api.CallExpireBackups, func(r *api.ExpireRequest) summary { return of(unlessPlanned(r.DryRun), r.Volume) })
	stream(api.CallBackUpVolume, func(r *api.BackUpRequest) summary { return of(Changes, r.Volume, named("to", r.Store)) })
	stream(api.CallVerifyBackup, func(r *api.VolumeRequest) summary { return of(Changes, r.Volume) })
	unary(api.CallStartTransfer, func(r *api.TransferRequest) summary {
		if r.Stack != nil {
			return of(unlessPlanned(r.DryRun), string(r.Kind), named("stack", r.Stack.Into), named("from", r.Stack.From))
		}
		return of(unlessPlanned(r.DryRun), string(r.Kind), list(r.Volumes...), named("to", r.Node))
	})
	unary(api.CallCancelTransfer, func(r *api.TransferRef) summary { return of(Changes, r.Volume, r.ID) })
	// A store gets the cluster's state with all secrets, so it is a matter of access.
	unary(api.CallCreateStore, func(r *api.CreateStoreRequest) summary { return of(Access, r.Name) })
	unary(api.CallUpdateStore, func(r *api.UpdateStoreRequest) summary { return of(Access, r.Name) })
	unary(api.CallRemoveStore, func(r *api.StoreRequest) summary { return of(Access, r.Name) })
}

func sumUpRoutine() {
	plain(Routine, api.CallRenew.Path, api.CallUISignIn.Path, api.CallUISignOut.Path)
	unary(api.CallUILink, func(r *api.UILinkRequest) summary { return of(Routine, named("role", r.Role)) })
	unary(api.CallBlock, func(r *api.BlockRequest) summary {
		return of(Routine, when(r.Remove, "remove"), words(r.Clients[:min(len(r.Clients), maxDetail)]))
	})
	unary(api.CallSetList, func(r *api.SetListRequest) summary {
		return of(Routine, string(r.Name), when(!r.KeepRanges, fmt.Sprint(len(r.Ranges), " ranges")))
	})
	unary(api.CallReboot, func(r *api.RebootRequest) summary {
		return summary{class: Routine, detail: list(string(r.Step), named("node", r.Node)), continues: true}
	})
	summaries[api.CallImageUpload.Path] = typed(func(r *api.LayerUpload) summary {
		return summary{class: Routine, detail: r.DiffID, continues: true}
	})
}

// attach sums up each stream, whatever its session's ID is.
func attach(r *api.AttachRequest) summary {
	what, program := r.Describe()
	switch {
	case r.Exec != nil, r.Run != nil:
		return of(Changes, what+" "+r.Task, program)
	case r.Forward != nil && r.Copy == nil:
		return summary{class: Changes, detail: list(what+" "+r.Task, when(r.Forward.Port != 0, fmt.Sprint("port ", r.Forward.Port))), continues: true}
	case r.Copy != nil:
		return of(Changes, "cp "+r.Task, named(string(r.Copy.Action), r.Copy.Path))
	}
	return of(Changes, r.Task)
}

func dockerChange(r *api.DockerChange) summary {
	var spec struct{ Name string }
	_ = json.Unmarshal(r.Spec, &spec) // the handler refuses an invalid spec
	return of(Changes, string(r.Action)+" "+string(r.Kind), cmp.Or(spec.Name, r.Object))
}

func scope(s *api.Scope) string {
	if s == nil {
		return ""
	}
	return list(named("stacks", words(s.Stacks)), named("grants", words(s.Grants)))
}

func unlessPlanned(plan bool) Class {
	if plan {
		return unrecorded
	}
	return Changes
}

// given returns the JSON names of the fields that a request sets, without their values. It skips the fields in except.
func given(req any, except ...string) string {
	var names []string
	for field, value := range reflect.ValueOf(req).Elem().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if !value.IsZero() && !slices.Contains(except, name) {
			names = append(names, name)
		}
	}
	return named("sets", list(names...))
}

func of(class Class, details ...string) summary {
	return summary{class: class, detail: list(details...)}
}

// list joins the parts that are not empty.
func list(parts ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == "" }), ", ")
}

func words[T any](values []T) string {
	return strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(values), "["), "]")
}

// named returns a value after its name, or "" for an empty value.
func named[T ~string](name string, value T) string { return when(value != "", name+" "+string(value)) }

func when(applies bool, text string) string {
	if applies {
		return text
	}
	return ""
}

// plain adds procedures whose records have no details.
func plain(class Class, paths ...string) {
	for _, path := range paths {
		summaries[path] = func(any) summary { return summary{class: class} }
	}
}

func unary[Req, Res any](call api.UnaryCall[Req, Res], sum func(*Req) summary) {
	summaries[call.Path] = typed(sum)
}

func stream[Req, Res any](call api.StreamCall[Req, Res], sum func(*Req) summary) {
	summaries[call.Path] = typed(sum)
}

func duplex[Req any](call api.DuplexCall[Req], sum func(*Req) summary) {
	summaries[call.Path] = typed(sum)
}

func typed[Req any](sum func(*Req) summary) func(any) summary {
	return func(req any) summary { return sum(req.(*Req)) }
}
