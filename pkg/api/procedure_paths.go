package api

// The paths of the older procedures, for programs that use rpc.Call and its like. Pass the replacements to rpc.Do and
// its like, where the compiler checks the request and the response. New procedures get no such name.
var (
	// Deprecated: Use [CallInit].
	ProcInit = CallInit.Path
	// Deprecated: Use [CallJoin].
	ProcJoin = CallJoin.Path
	// Deprecated: Use [CallLeave].
	ProcLeave = CallLeave.Path
	// Deprecated: Use [CallUnlock].
	ProcUnlock = CallUnlock.Path
	// Deprecated: Use [CallRestore].
	ProcRestore = CallRestore.Path
	// Deprecated: Use [CallSurvey].
	ProcSurvey = CallSurvey.Path
	// Deprecated: Use [CallRecover].
	ProcRecover = CallRecover.Path
	// Deprecated: Use [CallInfo].
	ProcInfo = CallInfo.Path
	// Deprecated: Use [CallRaft].
	ProcRaft = CallRaft.Path
	// Deprecated: Use [CallGroup].
	ProcGroup = CallGroup.Path
	// Deprecated: Use [CallDisk].
	ProcDisk = CallDisk.Path
	// Deprecated: Use [CallClock].
	ProcClock = CallClock.Path
	// Deprecated: Use [CallDiagnose].
	ProcDiagnose = CallDiagnose.Path
	// Deprecated: Use [CallLoad].
	ProcLoad = CallLoad.Path
	// Deprecated: Use [CallDoorFailures].
	ProcDoorFailures = CallDoorFailures.Path
	// Deprecated: Use [CallTaskLogs].
	ProcTaskLogs = CallTaskLogs.Path
	// Deprecated: Use [CallMissingPaths].
	ProcMissingPaths = CallMissingPaths.Path
	// Deprecated: Use [CallListeners].
	ProcListeners = CallListeners.Path
	// Deprecated: Use [CallMadeVolumes].
	ProcMadeVolumes = CallMadeVolumes.Path
	// Deprecated: Use [CallNetFrontends].
	ProcNetFrontends = CallNetFrontends.Path
	// Deprecated: Use [CallNetDrops].
	ProcNetDrops = CallNetDrops.Path
	// Deprecated: Use [CallNetFlows].
	ProcNetFlows = CallNetFlows.Path
	// Deprecated: Use [CallNetTrace].
	ProcNetTrace = CallNetTrace.Path
	// Deprecated: Use [CallTaskAttach].
	ProcTaskAttach = CallTaskAttach.Path
	// Deprecated: Use [CallImageStatus].
	ProcImageStatus = CallImageStatus.Path
	// Deprecated: Use [CallImageManifest].
	ProcImageManifest = CallImageManifest.Path
	// Deprecated: Use [CallImageLayer].
	ProcImageLayer = CallImageLayer.Path
	// Deprecated: Use [CallImageOffer].
	ProcImageOffer = CallImageOffer.Path
	// Deprecated: Use [CallImageUpload].
	ProcImageUpload = CallImageUpload.Path
	// Deprecated: Use [CallImageCommit].
	ProcImageCommit = CallImageCommit.Path
	// Deprecated: Use [CallAdmit].
	ProcAdmit = CallAdmit.Path
	// Deprecated: Use [CallAddToGroup].
	ProcAddToGroup = CallAddToGroup.Path
	// Deprecated: Use [CallDepart].
	ProcDepart = CallDepart.Path
	// Deprecated: Use [CallRenew].
	ProcRenew = CallRenew.Path
	// Deprecated: Use [CallStreamState].
	ProcStreamState = CallStreamState.Path
	// Deprecated: Use [CallReport].
	ProcReport = CallReport.Path
	// Deprecated: Use [CallTaskFiles].
	ProcTaskFiles = CallTaskFiles.Path
	// Deprecated: Use [CallDoorSecrets].
	ProcDoorSecrets = CallDoorSecrets.Path
	// Deprecated: Use [CallImageSources].
	ProcImageSources = CallImageSources.Path
	// Deprecated: Use [CallClusterSettings].
	ProcClusterSettings = CallClusterSettings.Path
	// Deprecated: Use [CallUpdateCluster].
	ProcUpdateCluster = CallUpdateCluster.Path
	// Deprecated: Use [CallRotateGossipKey].
	ProcRotateGossipKey = CallRotateGossipKey.Path
	// Deprecated: Use [CallUnlockKey].
	ProcUnlockKey = CallUnlockKey.Path
	// Deprecated: Use [CallBackup].
	ProcBackup = CallBackup.Path
	// Deprecated: Use [CallBackupKey].
	ProcBackupKey = CallBackupKey.Path
	// Deprecated: Use [CallAuthority].
	ProcAuthority = CallAuthority.Path
	// Deprecated: Use [CallRotateAuthority].
	ProcRotateAuthority = CallRotateAuthority.Path
	// Deprecated: Use [CallFinishRotation].
	ProcFinishRotation = CallFinishRotation.Path
	// Deprecated: Use [CallUsers].
	ProcUsers = CallUsers.Path
	// Deprecated: Use [CallAddUser].
	ProcAddUser = CallAddUser.Path
	// Deprecated: Use [CallRemoveUser].
	ProcRemoveUser = CallRemoveUser.Path
	// Deprecated: Use [CallUILink].
	ProcUILink = CallUILink.Path
	// Deprecated: Use [CallUISignIn].
	ProcUISignIn = CallUISignIn.Path
	// Deprecated: Use [CallUISignOut].
	ProcUISignOut = CallUISignOut.Path
	// Deprecated: Use [CallJoinTokens].
	ProcJoinTokens = CallJoinTokens.Path
	// Deprecated: Use [CallRotateToken].
	ProcRotateToken = CallRotateToken.Path
	// Deprecated: Use [CallNodes].
	ProcNodes = CallNodes.Path
	// Deprecated: Use [CallUpdateNode].
	ProcUpdateNode = CallUpdateNode.Path
	// Deprecated: Use [CallRemoveNode].
	ProcRemoveNode = CallRemoveNode.Path
	// Deprecated: Use [CallDeploy].
	ProcDeploy = CallDeploy.Path
	// Deprecated: Use [CallPlan].
	ProcPlan = CallPlan.Path
	// Deprecated: Use [CallWatchStack].
	ProcWatchStack = CallWatchStack.Path
	// Deprecated: Use [CallStacks].
	ProcStacks = CallStacks.Path
	// Deprecated: Use [CallRemoveStacks].
	ProcRemoveStacks = CallRemoveStacks.Path
	// Deprecated: Use [CallServices].
	ProcServices = CallServices.Path
	// Deprecated: Use [CallRemoveServices].
	ProcRemoveServices = CallRemoveServices.Path
	// Deprecated: Use [CallServiceLogs].
	ProcServiceLogs = CallServiceLogs.Path
	// Deprecated: Use [CallStackLogs].
	ProcStackLogs = CallStackLogs.Path
	// Deprecated: Use [CallTasks].
	ProcTasks = CallTasks.Path
	// Deprecated: Use [CallScale].
	ProcScale = CallScale.Path
	// Deprecated: Use [CallSetService].
	ProcSetService = CallSetService.Path
	// Deprecated: Use [CallUpdate].
	ProcUpdate = CallUpdate.Path
	// Deprecated: Use [CallSteer].
	ProcSteer = CallSteer.Path
	// Deprecated: Use [CallRestart].
	ProcRestart = CallRestart.Path
	// Deprecated: Use [CallRebalance].
	ProcRebalance = CallRebalance.Path
	// Deprecated: Use [CallRoutes].
	ProcRoutes = CallRoutes.Path
	// Deprecated: Use [CallWhy].
	ProcWhy = CallWhy.Path
	// Deprecated: Use [CallEvents].
	ProcEvents = CallEvents.Path
	// Deprecated: Use [CallImageHolders].
	ProcImageHolders = CallImageHolders.Path
	// Deprecated: Use [CallAttach].
	ProcAttach = CallAttach.Path
	// Deprecated: Use [CallOpenTask].
	ProcOpenTask = CallOpenTask.Path
	// Deprecated: Use [CallRunTask].
	ProcRunTask = CallRunTask.Path
	// Deprecated: Use [CallRetryCertificate].
	ProcRetryCertificate = CallRetryCertificate.Path
	// Deprecated: Use [CallForgetVolume].
	ProcForgetVolume = CallForgetVolume.Path
	// Deprecated: Use [CallNetworks].
	ProcNetworks = CallNetworks.Path
	// Deprecated: Use [CallCreateNetwork].
	ProcCreateNetwork = CallCreateNetwork.Path
	// Deprecated: Use [CallRemoveNetwork].
	ProcRemoveNetwork = CallRemoveNetwork.Path
	// Deprecated: Use [CallCreateFile].
	ProcCreateFile = CallCreateFile.Path
	// Deprecated: Use [CallFiles].
	ProcFiles = CallFiles.Path
	// Deprecated: Use [CallFile].
	ProcFile = CallFile.Path
	// Deprecated: Use [CallRemoveFile].
	ProcRemoveFile = CallRemoveFile.Path
	// Deprecated: Use [CallAskDiagnose].
	ProcAskDiagnose = CallAskDiagnose.Path
	// Deprecated: Use [CallAskFrontends].
	ProcAskFrontends = CallAskFrontends.Path
	// Deprecated: Use [CallAskDrops].
	ProcAskDrops = CallAskDrops.Path
	// Deprecated: Use [CallAskFlows].
	ProcAskFlows = CallAskFlows.Path
	// Deprecated: Use [CallAskTrace].
	ProcAskTrace = CallAskTrace.Path
	// Deprecated: Use [CallUsage].
	ProcUsage = CallUsage.Path
	// Deprecated: Use [CallHistory].
	ProcHistory = CallHistory.Path
)
