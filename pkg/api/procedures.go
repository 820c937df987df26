package api

// To add a procedure, add a row below, and its request and response to this package. A feature or a part of
// pkg/manager/control serves it with rpc.Serve, and clients call it with rpc.Do. The compiler checks both against the row.
// The tests of pkg/api, pkg/manager/control and pkg/node check every row's access. pkg/manager/audit says what the audit trail
// records of a procedure that users call.

// Answered by a node on its local socket.
var (
	CallInit    = unary[InitRequest, InitResponse]("/orch.node/Init", AccessLocal, ByNode, Writes)
	CallJoin    = unary[JoinRequest, JoinResponse]("/orch.node/Join", AccessLocal, ByNode, Writes)
	CallLeave   = stream[LeaveRequest, LeaveProgress]("/orch.node/Leave", AccessLocal, ByNode, Writes)
	CallUnlock  = unary[UnlockRequest, Empty]("/orch.node/Unlock", AccessLocal, ByNode, Writes)
	CallRestore = upload[RestoreRequest]("/orch.node/Restore", AccessLocal, ByNode, Writes)
	CallSurvey  = unary[Empty, Survey]("/orch.node/Survey", AccessLocal, ByNode, Reads)            // on managers
	CallRecover = unary[RecoverRequest, Survey]("/orch.node/Recover", AccessLocal, ByNode, Writes) // on managers
	CallInfo    = unary[Empty, Info]("/orch.node/Info", AccessViewer, ByNode, Reads)

	CallRestoreFromStore = unary[RestoreFromStoreRequest, RestoredCluster]("/orch.node/RestoreFromStore", AccessLocal, ByNode, Writes)
	// CallRestored describes the daemon's last restore, because CallRestore has no response. Empty: there was none.
	CallRestored = unary[Empty, RestoredCluster]("/orch.node/Restored", AccessLocal, ByNode, Reads)
)

// Answered by a node to managers.
var (
	CallRaft         = unary[Empty, RaftInfo]("/orch.agent/Raft", AccessManager, ByNode, Reads) // on managers
	CallGroup        = unary[Empty, Group]("/orch.agent/Group", AccessManager, ByNode, Reads)   // on managers
	CallDisk         = unary[Empty, Disk]("/orch.agent/Disk", AccessManager, ByNode, Reads)     // on managers
	CallClock        = unary[Empty, Clock]("/orch.agent/Clock", AccessManager, ByNode, Reads)
	CallDiagnose     = unary[Empty, NodeFacts]("/orch.agent/Diagnose", AccessManager, ByNode, Reads)
	CallBypassed     = unary[BypassRequest, Bypassed]("/orch.agent/Bypassed", AccessManager, ByNode, Reads)
	CallLoad         = unary[LoadRequest, Load]("/orch.agent/Load", AccessManager, ByNode, Reads)
	CallClientTotals = unary[Empty, ClientTotals]("/orch.agent/ClientTotals", AccessManager, ByNode, Reads)
	CallDoorFailures = unary[Empty, DoorFailures]("/orch.agent/DoorFailures", AccessManager, ByNode, Reads)
	CallTaskLogs     = stream[TaskLogsRequest, LogChunk]("/orch.agent/TaskLogs", AccessManager, ByNode, Reads)
	CallKeptLogs     = unary[KeptLogsRequest, KeptLogs]("/orch.agent/KeptLogs", AccessManager, ByNode, Reads)
	CallMissingPaths = unary[Paths, Paths]("/orch.agent/MissingPaths", AccessManager, ByNode, Writes) // returns the paths that do not exist on the node
	CallListeners    = unary[Empty, Listeners]("/orch.agent/Listeners", AccessManager, ByNode, Reads)
	CallMadeVolumes  = unary[VolumeNames, MadeVolumes]("/orch.agent/MadeVolumes", AccessManager, ByNode, Reads)
	CallNetFrontends = unary[Empty, NetFrontends]("/orch.agent/NetFrontends", AccessManager, ByNode, Reads)
	CallNetDrops     = unary[Empty, NetDrops]("/orch.agent/NetDrops", AccessManager, ByNode, Reads)
	CallNetFlows     = unary[NetFlowsRequest, NetFlows]("/orch.agent/NetFlows", AccessManager, ByNode, Reads)
	CallNetTrace     = unary[NetTraceRequest, NetTrace]("/orch.agent/NetTrace", AccessManager, ByNode, Reads)
	CallTaskAttach   = duplex[AttachRequest]("/orch.agent/Attach", AccessManager, ByNode, Writes)

	// With a grant it writes: another node may read the image from this one.
	CallImageStatus = unary[ImageStatusRequest, ImageStatus]("/orch.agent/ImageStatus", AccessManager, ByNode, ReadsOrWrites)
)

// Answered by a manager to another one that has no leader.
var CallQuorumWatch = unary[Empty, QuorumWatch]("/orch.agent/QuorumWatch", AccessManager, ByNode, Reads)

// CallDismiss makes a node leave its cluster. The node answers once the cluster has removed it, and then cleans up.
var CallDismiss = unary[Empty, Empty]("/orch.agent/Dismiss", AccessManager, ByNode, Writes)

// Answered by a node to the new holder of a floating address.
var CallFollowHolder = unary[FollowHolderRequest, OpenFlows]("/orch.agent/FollowHolder", AccessMember, ByNode, Writes)

// Transfer of images: from a node to another with a manager's grant, and from a user to a node.
var (
	CallImageManifest = unary[ImageRequest, ImageManifest]("/orch.agent/ImageManifest", AccessMember, ByNode, Reads)
	CallImageLayer    = download[ImageLayerRequest]("/orch.agent/ImageLayer", AccessMember, ByNode, Reads)
	CallImageOffer    = unary[ImageOffer, ImageWants]("/orch.agent/ImageOffer", AccessAdmin, ByNode, Reads)
	CallImageUpload   = upload[LayerUpload]("/orch.agent/ImageUpload", AccessAdmin, ByNode, Writes)
	CallImageCommit   = unary[ImageCommit, ImageRequest]("/orch.agent/ImageCommit", AccessAdmin, ByNode, Writes)
)

// A connection to a node's Docker Engine, for builds. Users call a manager, which calls the node.
var (
	CallBuilder     = duplex[BuilderRequest]("/orch.cluster/Builder", AccessAdmin, ByManager, Writes)
	CallNodeBuilder = duplex[Empty]("/orch.agent/Builder", AccessManager, ByNode, Writes)
)

// Removal of old images. Users call the leader, which calls the nodes.
var (
	CallImageBuilt  = unary[BuiltImage, Empty]("/orch.cluster/ImageBuilt", AccessAdmin, ByLeader, Writes)
	CallPruneImages = unary[PruneImagesRequest, PrunedImages]("/orch.cluster/PruneImages", AccessAdmin, ByLeader, Writes)

	CallClaimImage  = unary[BuiltImage, Empty]("/orch.agent/ClaimImage", AccessManager, ByNode, Writes)
	CallNodeImages  = unary[NodeImagesRequest, NodeImages]("/orch.agent/NodeImages", AccessManager, ByNode, Writes)
	CallRemoveImage = unary[ImageRequest, Empty]("/orch.agent/RemoveImage", AccessManager, ByNode, Writes) // by the engine's ID
	CallCopyImage   = unary[CopyImageRequest, Empty]("/orch.agent/CopyImage", AccessManager, ByNode, Writes)
)

// Work on a node's volumes. Managers order it, and another node reads a volume with a manager's grant.
var (
	CallVolumeSizes    = unary[VolumeNames, VolumeSizes]("/orch.agent/VolumeSizes", AccessManager, ByNode, Reads)
	CallCheckStore     = unary[StoreAccess, Empty]("/orch.agent/CheckStore", AccessManager, ByNode, Reads)
	CallTakeBackup     = stream[TakeRequest, BackupProgress]("/orch.agent/TakeBackup", AccessManager, ByNode, Writes)
	CallStageBackup    = stream[StageRequest, Progress]("/orch.agent/StageBackup", AccessManager, ByNode, Writes)
	CallLoadDump       = stream[LoadDumpRequest, Progress]("/orch.agent/LoadDump", AccessManager, ByNode, Writes)
	CallGrantVolume    = unary[VolumeGrant, Granted]("/orch.agent/GrantVolume", AccessManager, ByNode, Writes)
	CallPullVolume     = stream[PullVolumeRequest, Progress]("/orch.agent/PullVolume", AccessManager, ByNode, Writes)
	CallReadVolume     = duplex[VolumeGrant]("/orch.agent/ReadVolume", AccessMember, ByNode, Reads)
	CallInstallVolumes = unary[InstallRequest, VolumeNames]("/orch.agent/InstallVolumes", AccessManager, ByNode, Writes) // returns the Kept volumes that exist
	CallDeleteVolumes  = unary[VolumeNames, Empty]("/orch.agent/DeleteVolumes", AccessManager, ByNode, Writes)           // a missing one is no error
)

// Answered by managers to nodes.
var (
	CallAdmit        = unary[AdmitRequest, AdmitResponse]("/orch.cluster/Admit", AccessAnyone, ByLeader, Writes) // authorized by its token
	CallAddToGroup   = unary[AddToGroupRequest, Empty]("/orch.cluster/AddMember", AccessManager, ByLeader, Writes)
	CallDepart       = unary[DepartRequest, Empty]("/orch.cluster/Depart", AccessMember, ByLeader, Writes)
	CallRenew        = unary[RenewRequest, Certificate]("/orch.cluster/Renew", AccessKnown, ByManager, Writes) // the leader issues a user's
	CallStreamState  = stream[StreamStateRequest, StateUpdate]("/orch.cluster/Session", AccessMember, ByManager, Reads)
	CallReport       = unary[Report, ReportResponse]("/orch.cluster/Report", AccessMember, ByLeader, Writes)
	CallTaskFiles    = unary[TaskFilesRequest, TaskFiles]("/orch.cluster/TaskFiles", AccessMember, ByManager, Reads)          // for a task on the calling node
	CallDoorSecrets  = stream[Empty, DoorSecrets]("/orch.cluster/DoorSecrets", AccessMember, ByManager, Reads)                // from a node with a front door
	CallImageSources = unary[ImageSourcesRequest, ImageSources]("/orch.cluster/ImageSources", AccessMember, ByLeader, Writes) // the sources get a grant
)

// ProposeMirrorPath is the procedure by which a node changes the record of a mirror. pkg/plan/volume has its messages.
var ProposeMirrorPath = row("/orch.cluster/ProposeMirror", AccessMember, ByLeader, Writes)

// MirrorRoomPath is the procedure that asks a node how much room it has for mirrors. pkg/storage/mirrors has its response.
var MirrorRoomPath = row("/orch.agent/MirrorRoom", AccessManager, ByNode, Reads)

// FetchImagePath is the procedure that has a node get an image before a task needs it. pkg/manager/feature has its messages.
var FetchImagePath = row("/orch.agent/FetchImage", AccessManager, ByNode, Writes)

// ShutdownPath is the procedure by which a node tells the leader that its machine shuts down. pkg/plan/reboot has its request.
var ShutdownPath = row("/orch.cluster/Shutdown", AccessMember, ByLeader, Writes)

// AuditTrailPath is the procedure by which a manager copies the audit trail of another. pkg/manager/audit has its messages.
var AuditTrailPath = row("/orch.cluster/AuditTrail", AccessManager, ByManager, Reads)

// Forecasts and reboots.
var (
	CallRisks        = unary[RisksRequest, RiskReport]("/orch.cluster/Risks", AccessViewer, ByLeader, Reads)
	CallRiskOverride = unary[StackRequest, RiskOverride]("/orch.cluster/RiskOverride", AccessViewer, ByLeader, Reads)
	CallPlanReboots  = unary[RebootPlanRequest, RebootPlan]("/orch.cluster/PlanReboots", AccessAdmin, ByLeader, Reads)
	CallReboot       = unary[RebootRequest, RebootProgress]("/orch.cluster/Reboot", AccessAdmin, ByLeader, Writes)
)

// CallLeader succeeds if there is a leader, and says what all nodes understand. Clients ask before their first write, and
// before they repeat one with an unknown outcome.
var CallLeader = unary[Empty, ClusterProtocol]("/orch.cluster/MayRepeat", AccessAnyone, ByLeader, Reads)

// Answered by managers to users, about the cluster.
var (
	CallClusterSettings = unary[Empty, ClusterSettings]("/orch.cluster/ClusterSettings", AccessViewer, ByLeader, Reads)
	CallUpdateCluster   = unary[UpdateClusterRequest, UpdateClusterResponse]("/orch.cluster/UpdateCluster", AccessAdmin, ByLeader, Writes)
	CallRotateGossipKey = unary[Empty, Empty]("/orch.cluster/RotateGossipKey", AccessAdmin, ByLeader, Writes)
	CallUnlockKey       = unary[UnlockKeyRequest, UnlockKey]("/orch.cluster/UnlockKey", AccessAdmin, ByLeader, ReadsOrWrites)
	CallBackup          = download[Empty]("/orch.cluster/Backup", AccessAdmin, ByLeader, Reads)
	CallBackupKey       = unary[BackupKeyRequest, BackupKey]("/orch.cluster/BackupKey", AccessAdmin, ByLeader, ReadsOrWrites)

	CallAuthority       = unary[Empty, AuthorityStatus]("/orch.cluster/Authority", AccessViewer, ByLeader, Reads)
	CallRotateAuthority = unary[RotateAuthorityRequest, AuthorityStatus]("/orch.cluster/RotateAuthority", AccessAdmin, ByLeader, Writes)
	CallFinishRotation  = unary[Empty, AuthorityStatus]("/orch.cluster/FinishRotation", AccessAdmin, ByLeader, Writes)

	CallUsers      = unary[Empty, UserList]("/orch.cluster/Users", AccessAdmin, ByLeader, Reads)
	CallAddUser    = unary[AddUserRequest, UserAccess]("/orch.cluster/AddUser", AccessAdmin, ByLeader, Writes)
	CallUpdateUser = unary[UpdateUserRequest, User]("/orch.cluster/UpdateUser", AccessAdmin, ByLeader, Writes)
	CallRemoveUser = unary[RemoveUserRequest, Empty]("/orch.cluster/RemoveUser", AccessAdmin, ByLeader, Writes)

	// Sessions of the web page. Workers get no link.
	CallUILink    = unary[UILinkRequest, UILink]("/orch.cluster/UILink", AccessKnown, ByLeader, Writes)
	CallUISignIn  = unary[UISecret, UISecret]("/orch.cluster/UISignIn", AccessManager, ByLeader, Writes) // exchanges a link's code for a token
	CallUISignOut = unary[UISecret, Empty]("/orch.cluster/UISignOut", AccessManager, ByLeader, Writes)   // takes a token

	CallJoinTokens  = unary[Empty, JoinTokens]("/orch.cluster/JoinTokens", AccessAdmin, ByLeader, Reads)
	CallRotateToken = unary[RotateTokenRequest, JoinTokens]("/orch.cluster/RotateToken", AccessAdmin, ByLeader, Writes)
	CallNodes       = unary[NodesRequest, NodeList]("/orch.cluster/Nodes", AccessViewer, ByLeader, Reads)
	CallUpdateNode  = unary[UpdateNodeRequest, UpdateNodeResponse]("/orch.cluster/UpdateNode", AccessAdmin, ByLeader, Writes)
	CallRemoveNode  = unary[RemoveNodeRequest, Empty]("/orch.cluster/RemoveNode", AccessAdmin, ByLeader, Writes)

	CallBreakIn    = unary[BreakInRequest, BreakIn]("/orch.cluster/BreakIn", AccessAdmin, ByLeader, Reads) // the plan, or the progress
	CallEndBreakIn = unary[BreakInRequest, BreakIn]("/orch.cluster/EndBreakIn", AccessAdmin, ByLeader, Writes)
)

// Answered by managers to users, about services.
var (
	CallDeploy       = unary[DeployRequest, DeployResponse]("/orch.cluster/Deploy", AccessAdmin, ByLeader, Writes)
	CallPlan         = unary[PlanRequest, Plan]("/orch.cluster/Plan", AccessAdmin, ByLeader, Reads)
	CallWatchStack   = stream[StackRequest, StackStatus]("/orch.cluster/WatchStack", AccessViewer, ByLeader, Reads)
	CallStacks       = unary[Empty, StackList]("/orch.cluster/Stacks", AccessViewer, ByLeader, Reads)
	CallRemoveStacks = unary[RemoveStacksRequest, RemoveStacksResponse]("/orch.cluster/RemoveStacks", AccessAdmin, ByLeader, Writes)

	CallServices       = unary[ServicesRequest, ServiceList]("/orch.cluster/Services", AccessViewer, ByLeader, Reads)
	CallRemoveServices = unary[RemoveServicesRequest, RemoveServicesResponse]("/orch.cluster/RemoveServices", AccessAdmin, ByLeader, Writes)
	CallServiceLogs    = stream[ServiceLogsRequest, LogChunk]("/orch.cluster/ServiceLogs", AccessViewer, ByLeader, Reads)
	CallStackLogs      = stream[StackLogsRequest, LogChunk]("/orch.cluster/StackLogs", AccessViewer, ByLeader, Reads)
	CallTasks          = unary[TasksRequest, TaskList]("/orch.cluster/Tasks", AccessViewer, ByLeader, Reads)
	CallScale          = unary[ScaleRequest, ScaleResponse]("/orch.cluster/Scale", AccessAdmin, ByLeader, Writes)
	CallSetService     = unary[SetServiceRequest, SetServiceResponse]("/orch.cluster/SetService", AccessAdmin, ByLeader, Writes)
	CallUpdate         = unary[UpdateRequest, UpdateResponse]("/orch.cluster/Update", AccessAdmin, ByLeader, Writes)
	CallSteer          = unary[SteerRequest, UpdateResponse]("/orch.cluster/Steer", AccessAdmin, ByLeader, Writes)
	CallRestart        = unary[RestartRequest, RestartResponse]("/orch.cluster/Restart", AccessAdmin, ByLeader, Writes)
	CallRebalance      = unary[RebalanceRequest, Rebalancing]("/orch.cluster/Rebalance", AccessViewer, ByLeader, ReadsOrWrites)
	CallRoutes         = unary[RoutesRequest, RouteList]("/orch.cluster/Routes", AccessViewer, ByLeader, Reads)
	CallWhy            = unary[WhyRequest, Why]("/orch.cluster/Why", AccessViewer, ByLeader, Reads)
	CallEvents         = stream[EventsRequest, Events]("/orch.cluster/Events", AccessViewer, ByLeader, Reads)
	CallImageHolders   = unary[ImageRequest, ImageHolders]("/orch.cluster/ImageHolders", AccessViewer, ByLeader, Reads)

	CallAttach   = duplex[AttachRequest]("/orch.cluster/Attach", AccessAdmin, ByManager, Writes)
	CallOpenTask = unary[OpenTaskRequest, OpenedTask]("/orch.cluster/OpenTask", AccessManager, ByLeader, Writes)
	CallRunTask  = unary[RunTaskRequest, OpenedRun]("/orch.cluster/RunTask", AccessManager, ByLeader, Writes)

	CallRetryCertificate = unary[RetryRequest, RetryResponse]("/orch.cluster/RetryCertificate", AccessAdmin, ByLeader, Writes)

	CallReplaceCertificates    = unary[ReplaceCertificatesRequest, ReplacedCertificates]("/orch.cluster/ReplaceCertificates", AccessAdmin, ByLeader, Writes)
	CallCertificateReplacement = unary[Empty, CertificateReplacement]("/orch.cluster/CertificateReplacement", AccessViewer, ByLeader, Reads)

	CallForgetVolume = unary[ForgetVolumeRequest, ForgetVolumeResponse]("/orch.cluster/ForgetVolume", AccessAdmin, ByLeader, Writes)

	CallNetworks      = unary[NetworksRequest, NetworkList]("/orch.cluster/Networks", AccessViewer, ByLeader, Reads)
	CallCreateNetwork = unary[CreateNetworkRequest, NetworkEntry]("/orch.cluster/CreateNetwork", AccessAdmin, ByLeader, Writes)
	CallRemoveNetwork = unary[NetworkRequest, NetworkEntry]("/orch.cluster/RemoveNetwork", AccessAdmin, ByLeader, Writes)

	// Secrets and configs.
	CallCreateFile = unary[CreateFileRequest, FileEntry]("/orch.cluster/CreateFile", AccessAdmin, ByLeader, Writes)
	CallFiles      = unary[FilesRequest, FileList]("/orch.cluster/Files", AccessViewer, ByLeader, Reads)
	CallFile       = unary[FileRequest, FileEntry]("/orch.cluster/File", AccessViewer, ByLeader, Reads)
	CallRemoveFile = unary[FileRequest, FileEntry]("/orch.cluster/RemoveFile", AccessAdmin, ByLeader, Writes)
)

// Answered by the leader to the Docker sockets of managers.
var CallDockerChange = unary[DockerChange, DockerChanged]("/orch.cluster/DockerChange", AccessAdmin, ByLeader, Writes)

// Answered by managers to users, about the releases of stacks.
var (
	CallReleases      = unary[ReleasesRequest, ReleaseList]("/orch.cluster/Releases", AccessViewer, ByLeader, Reads)
	CallDiffReleases  = unary[ReleaseDiffRequest, ReleaseDiff]("/orch.cluster/DiffReleases", AccessViewer, ByLeader, Reads)
	CallRollBackStack = unary[RollBackStackRequest, DeployResponse]("/orch.cluster/RollBackStack", AccessAdmin, ByLeader, Writes)
	CallPlanRollBack  = unary[RollBackStackRequest, Plan]("/orch.cluster/PlanRollBack", AccessAdmin, ByLeader, Reads)
)

// Answered by managers to users, about the data in volumes.
var (
	CallVolumes       = unary[VolumesRequest, VolumeList]("/orch.cluster/Volumes", AccessViewer, ByLeader, Reads)
	CallExpireBackups = unary[ExpireRequest, ExpiredBackups]("/orch.cluster/ExpireBackups", AccessAdmin, ByLeader, Writes)
	CallRemoveVolume  = unary[RemoveVolumeRequest, RemovedVolume]("/orch.cluster/RemoveVolume", AccessAdmin, ByLeader, Writes)
	CallUnmirror      = unary[VolumeRequest, Empty]("/orch.cluster/Unmirror", AccessAdmin, ByLeader, Writes)
	CallVolumeBackups = unary[VolumeRequest, VolumeBackups]("/orch.cluster/VolumeBackups", AccessViewer, ByLeader, Reads)
	CallBackUpVolume  = stream[BackUpRequest, BackupProgress]("/orch.cluster/BackUpVolume", AccessAdmin, ByLeader, Writes)
	CallVerifyBackup  = stream[VolumeRequest, BackupProgress]("/orch.cluster/VerifyBackup", AccessAdmin, ByLeader, Writes) // a test restore of the newest
	CallCancelCall    = unary[CancelCallRequest, Empty]("/orch.cluster/CancelCall", AccessAdmin, ByLeader, Writes)

	CallStartTransfer  = unary[TransferRequest, Transfer]("/orch.cluster/StartTransfer", AccessAdmin, ByLeader, Writes)
	CallWatchTransfer  = stream[TransferRef, Transfer]("/orch.cluster/WatchTransfer", AccessViewer, ByLeader, Reads) // until it has ended
	CallCancelTransfer = unary[TransferRef, Transfer]("/orch.cluster/CancelTransfer", AccessAdmin, ByLeader, Writes)

	CallStores      = unary[Empty, StoreList]("/orch.cluster/Stores", AccessViewer, ByLeader, Reads)
	CallCreateStore = unary[CreateStoreRequest, StoreResponse]("/orch.cluster/CreateStore", AccessAdmin, ByLeader, Writes)
	CallUpdateStore = unary[UpdateStoreRequest, StoreResponse]("/orch.cluster/UpdateStore", AccessAdmin, ByLeader, Writes)
	CallStoreKey    = unary[StoreRequest, StoreResponse]("/orch.cluster/StoreKey", AccessAdmin, ByLeader, Reads)
	CallRemoveStore = unary[StoreRequest, Empty]("/orch.cluster/RemoveStore", AccessAdmin, ByLeader, Writes) // the repository stays
)

// Answered by managers to users, about jobs with triggers. CallServices returns the jobs with their runs.
var (
	CallRunJob  = unary[JobRequest, JobResponse]("/orch.cluster/RunJob", AccessAdmin, ByLeader, Writes)
	CallStopJob = unary[JobRequest, JobResponse]("/orch.cluster/StopJob", AccessAdmin, ByLeader, Writes)
)

// Answered by managers to users, about notifications.
var (
	CallNotifyTargets = unary[Empty, NotifyList]("/orch.cluster/NotifyTargets", AccessViewer, ByLeader, Reads)
	CallAddNotify     = unary[AddNotifyRequest, AddNotifyResponse]("/orch.cluster/AddNotify", AccessAdmin, ByLeader, Writes)
	CallRemoveNotify  = unary[NotifyRequest, Empty]("/orch.cluster/RemoveNotify", AccessAdmin, ByLeader, Writes)
	CallTestNotify    = unary[NotifyRequest, NotifyTests]("/orch.cluster/TestNotify", AccessAdmin, ByLeader, Writes)
)

// Floating addresses. The nodes choose the holders, so a manager lists and moves addresses without a leader.
var (
	CallAddresses     = unary[Empty, AddressList]("/orch.cluster/Addresses", AccessViewer, ByManager, Reads)
	CallAddAddress    = unary[FloatingAddress, AddressEntry]("/orch.cluster/AddAddress", AccessAdmin, ByLeader, Writes)
	CallRemoveAddress = unary[AddressRequest, Empty]("/orch.cluster/RemoveAddress", AccessAdmin, ByLeader, Writes)
	CallMoveAddress   = unary[MoveAddressRequest, AddressEntry]("/orch.cluster/MoveAddress", AccessAdmin, ByManager, Writes)

	CallProbeAddress = unary[FloatingAddress, AddressProbe]("/orch.agent/ProbeAddress", AccessManager, ByNode, Reads)
	CallTakeAddress  = unary[AddressRequest, Empty]("/orch.agent/TakeAddress", AccessManager, ByNode, Writes)
)

// Answered by managers to users, about the rules of the network.
var (
	CallBlock    = unary[BlockRequest, BlockResponse]("/orch.cluster/Block", AccessAdmin, ByLeader, Writes)
	CallBlocks   = unary[Empty, BlockList]("/orch.cluster/Blocks", AccessViewer, ByLeader, Reads)
	CallNetCalls = unary[StackRequest, NetCalls]("/orch.cluster/NetCalls", AccessViewer, ByManager, Reads) // no stack: all
	CallCapture  = stream[CaptureRequest, Captured]("/orch.cluster/Capture", AccessAdmin, ByManager, Reads)

	CallSetList    = unary[SetListRequest, SetListResponse]("/orch.cluster/SetList", AccessAdmin, ByLeader, Writes)
	CallRemoveList = unary[ListRequest, Empty]("/orch.cluster/RemoveList", AccessAdmin, ByLeader, Writes)
	CallLists      = unary[Empty, ListEntries]("/orch.cluster/Lists", AccessViewer, ByLeader, Reads)
	CallList       = unary[ListRequest, ListContent]("/orch.cluster/List", AccessViewer, ByLeader, Reads)
)

// Forwarded by a manager to the nodes; works without a leader.
var (
	CallAskDiagnose  = unary[Ask[Empty], Answers[NodeFacts]]("/orch.cluster/Diagnose", AccessViewer, ByManager, Reads)
	CallAskBypassed  = unary[Ask[BypassRequest], Answers[Bypassed]]("/orch.cluster/Bypassed", AccessAdmin, ByManager, Reads)
	CallAskFrontends = unary[Ask[Empty], Answers[NetFrontends]]("/orch.cluster/NetFrontends", AccessViewer, ByManager, Reads)
	CallAskDrops     = unary[Ask[Empty], Answers[NetDrops]]("/orch.cluster/NetDrops", AccessViewer, ByManager, Reads)
	CallAskFlows     = unary[Ask[NetFlowsRequest], Answers[NetFlows]]("/orch.cluster/NetFlows", AccessViewer, ByManager, Reads)
	CallAskTrace     = unary[Ask[NetTraceRequest], Answers[NetTrace]]("/orch.cluster/NetTrace", AccessViewer, ByManager, Reads)
)

// Answered by a manager from its own samples of the nodes; works without a leader.
var (
	CallUsage   = unary[UsageRequest, ClusterUsage]("/orch.cluster/Usage", AccessViewer, ByManager, Reads)
	CallHistory = unary[HistoryRequest, History]("/orch.cluster/History", AccessViewer, ByManager, Reads)
)
