using LogCluster.Rules;
using static LogCluster.Protocol.Rpc.RpcPermission;
using static LogCluster.Protocol.Rpc.RpcRetry;

namespace LogCluster.Protocol.Rpc;

/// <summary>
/// The table of all internal calls (docs/internals/protocol.md#internal-calls). Each row has the request and response types, the id, the
/// required permission, the request size limit, the timeout in seconds, and the retry policy.
/// </summary>
public static class RpcCalls
{
    /// <summary>The default timeout of a tool. A tool with another timeout scales the timeouts of its calls accordingly.</summary>
    public const int AdminTimeoutSeconds = 30;

    private const int StepSeconds = 8;

    /// <summary>The timeout of a transfer call. Includes the 30 seconds that one object store request may take.</summary>
    private const int TransferSeconds = 30 + StepSeconds;

    /// <summary>The size limit of small requests. Fits a few strings of the maximum length.</summary>
    private const int SmallBytes = 256 << 10;

    private const int HttpRequestBytesMax = RegistryCall.BodyBytesMax + SmallBytes;

    /// <summary>The size limit of bulk requests. Fits a list of all partitions of a very large cluster.</summary>
    private const int BulkBytes = 100 << 20;

    /// <summary>
    /// The size limit for calls that only <c>socket.request.max.bytes</c> restricts, because the operator configures the maximum message
    /// size.
    /// </summary>
    private const int SocketLimitBytes = int.MaxValue;

    // Diagnostics, for tools.
    public static RpcCall<TrafficRequest, TrafficReport> DescribeTraffic { get; } =
        new(RpcId.DescribeTraffic, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<ControllerSoftwareRequest, ControllerSoftwareList> DescribeControllers { get; } =
        new(RpcId.DescribeControllers, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<EmptyMessage, StrandedClientList> ListStrandedClients { get; } =
        new(RpcId.ListStrandedClients, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<EmptyMessage, PartitionerConflictList> ListPartitionerConflicts { get; } =
        new(RpcId.ListPartitionerConflicts, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<EmptyMessage, ClockReport> DescribeClock { get; } =
        new(RpcId.DescribeClock, DescribeCluster, SmallBytes, 5, Idempotent);
    public static RpcCall<AcceptClockRequest, EmptyMessage> AcceptClock { get; } =
        new(RpcId.AcceptClock, AlterCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<EmptyMessage, GroupMemoryReport> DescribeGroupMemory { get; } =
        new(RpcId.DescribeGroupMemory, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<EmptyMessage, CallerVisibility> DescribeVisibility { get; } =
        new(RpcId.DescribeVisibility, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<PermissionsRequest, PermissionsResponse> DescribePermissions { get; } =
        new(RpcId.DescribePermissions, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);

    public static RpcCall<DescribeExchangeRequest, DescribeExchangeResponse> DescribeExchange { get; } =
        new(RpcId.DescribeExchange, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<EmptyMessage, MetadataExtensions> DescribeMetadataExtensions { get; } =
        new(RpcId.DescribeMetadataExtensions, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);

    // The RabbitMQ management API and the schema registry API.
    public static RpcCall<HttpCall, HttpReply> ReadAmqp { get; } =
        new(RpcId.ReadAmqp, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<HttpCall, HttpReply> ChangeAmqp { get; } =
        new(RpcId.ChangeAmqp, PerResource, HttpRequestBytesMax, AdminTimeoutSeconds, Never);
    public static RpcCall<AlterAmqpCatalogRequest, EmptyMessage> AlterAmqpCatalog { get; } =
        new(RpcId.AlterAmqpCatalog, ClusterAction, BulkBytes, 30, Idempotent);
    public static RpcCall<HttpCall, HttpReply> CallRegistry { get; } =
        new(RpcId.CallRegistry, PerResource, HttpRequestBytesMax, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<HttpCall, HttpReply> DeleteFromRegistry { get; } =
        new(RpcId.DeleteFromRegistry, PerResource, HttpRequestBytesMax, AdminTimeoutSeconds, Never);
    public static RpcCall<HttpCall, HttpReply> ForwardToRegistry { get; } =
        new(RpcId.ForwardToRegistry, ClusterAction, HttpRequestBytesMax, 10, Never);

    // Access keys. A broker passes each change to the active controller with StoreAccessKey.
    public static RpcCall<EmptyMessage, AccessKeyList> ListAccessKeys { get; } =
        new(RpcId.ListAccessKeys, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<AccessKeyChange, EmptyMessage> AlterAccessKey { get; } =
        new(RpcId.AlterAccessKey, AlterCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<AccessKeyChange, EmptyMessage> StoreAccessKey { get; } =
        new(RpcId.StoreAccessKey, ClusterAction, SmallBytes, 30, Idempotent);

    // From a tool to each broker.
    public static RpcCall<EmptyMessage, ClientConnectionList> ListClients { get; } =
        new(RpcId.ListClients, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<CloseConnectionsRequest, CloseConnectionsResponse> CloseConnections { get; } =
        new(RpcId.CloseConnections, AlterCluster, BulkBytes, AdminTimeoutSeconds, Idempotent);

    // From a tool to the leader of a queue.
    public static RpcCall<PeekQueueRequest, PeekQueueResponse> PeekQueue { get; } =
        new(RpcId.PeekQueue, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<RecordLocksRequest, RecordLocks> DescribeRecordLocks { get; } =
        new(RpcId.DescribeRecordLocks, PerResource, SmallBytes, AdminTimeoutSeconds, Idempotent);

    // Queues, between brokers.
    public static RpcCall<QueuePartitions, EmptyMessage> LoadQueues { get; } =
        new(RpcId.LoadQueues, ClusterAction, BulkBytes, 6, Idempotent);
    public static RpcCall<QueuePartitions, EmptyMessage> VerifyQueues { get; } =
        new(RpcId.VerifyQueues, ClusterAction, BulkBytes, 6, Idempotent);
    public static RpcCall<QueueStartsRequest, QueueStartList> ListQueueStarts { get; } =
        new(RpcId.ListQueueStarts, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<LinkFrameRequest, LinkFrameResponse> SendLinkFrame { get; } =
        new(RpcId.SendLinkFrame, ClusterAction, SocketLimitBytes, 3, Idempotent);

    // Unflushed transactional offsets, between coordinators.
    public static RpcCall<FlushPendingOffsetsRequest, EmptyMessage> FlushPendingOffsets { get; } =
        new(RpcId.FlushPendingOffsets, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<CheckTransactionRequest, EmptyMessage> CheckTransaction { get; } =
        new(RpcId.CheckTransaction, ClusterAction, SmallBytes, StepSeconds, Idempotent);

    // RocketMQ requests, between brokers.
    public static RpcCall<LinkFrameRequest, LinkFrameResponse> SendRocketMqFrame { get; } =
        new(RpcId.SendRocketMqFrame, ClusterAction, SocketLimitBytes, 3, Idempotent);

    // Tiered storage, from a follower to its leader.
    public static RpcCall<UploadEarlyRequest, EmptyMessage> UploadEarly { get; } =
        new(RpcId.UploadEarly, ClusterAction, BulkBytes, StepSeconds, Idempotent);

    // Backup operations, from a tool to the backup coordinator.
    public static RpcCall<EmptyMessage, BackupResponse> DescribeBackup { get; } =
        new(RpcId.DescribeBackup, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Empty };
    public static RpcCall<StartBackupRequest, BackupResponse> StartBackup { get; } =
        new(RpcId.StartBackup, AlterCluster, SmallBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Start };
    public static RpcCall<EmptyMessage, BackupResponse> StopBackup { get; } =
        new(RpcId.StopBackup, AlterCluster, SmallBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Empty };
    public static RpcCall<BackUpNowRequest, BackupResponse> BackUpNow { get; } =
        new(RpcId.BackUpNow, AlterCluster, BulkBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.BackUpNow };
    public static RpcCall<RestoreRequest, BackupResponse> PreviewRestore { get; } =
        new(RpcId.PreviewRestore, AlterCluster, BulkBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Restore };
    public static RpcCall<RestoreRequest, BackupResponse> StartRestore { get; } =
        new(RpcId.StartRestore, AlterCluster, BulkBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Restore };
    public static RpcCall<EmptyMessage, BackupResponse> DescribeRestore { get; } =
        new(RpcId.DescribeRestore, AlterCluster, SmallBytes, AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Empty };
    public static RpcCall<EmptyMessage, BackupResponse> CancelRestore { get; } =
        new(RpcId.CancelRestore, AlterCluster, SmallBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Empty };
    public static RpcCall<ResumeRestoredTopicsRequest, BackupResponse> ResumeRestoredTopics { get; } =
        new(RpcId.ResumeRestoredTopics, AlterCluster, BulkBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.Resume };
    public static RpcCall<ListRestorePointsRequest, BackupResponse> ListRestorePoints { get; } =
        new(RpcId.ListRestorePoints, AlterCluster, SmallBytes, 2 * AdminTimeoutSeconds, Idempotent) { Layout = BackupLayout.List };

    // Backup and restore steps, from the backup coordinator to a broker.
    public static RpcCall<ShardRequest, SavedShareList> ReadShareStates { get; } =
        new(RpcId.ReadShareStates, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<ShardRequest, AwaitMarkersResponse> AwaitMarkers { get; } =
        new(RpcId.AwaitMarkers, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<CaptureOffsetsRequest, CaptureOffsetsResponse> CaptureStateOffsets { get; } =
        new(RpcId.CaptureStateOffsets, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<CaptureOffsetsRequest, CaptureOffsetsResponse> CaptureEndOffsets { get; } =
        new(RpcId.CaptureEndOffsets, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<UploadPackRequest, UploadPackResponse> UploadPack { get; } =
        new(RpcId.UploadPack, ClusterAction, BulkBytes, TransferSeconds, Never);
    public static RpcCall<BackedUpOffsetsRequest, EmptyMessage> UpdateBackedUpOffsets { get; } =
        new(RpcId.UpdateBackedUpOffsets, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<RestoreLogRequest, RestoreLogResponse> FinishLog { get; } =
        new(RpcId.FinishLog, ClusterAction, SmallBytes, TransferSeconds, Idempotent);
    public static RpcCall<SavedOffsetList, EmptyMessage> RestoreGroupOffsets { get; } =
        new(RpcId.RestoreGroupOffsets, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<RestoreShareStateRequest, EmptyMessage> RestoreShareState { get; } =
        new(RpcId.RestoreShareState, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<SavedShareList, EmptyMessage> CreateShareGroup { get; } =
        new(RpcId.CreateShareGroup, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<SkipProducerIdsRequest, EmptyMessage> SkipProducerIds { get; } =
        new(RpcId.SkipProducerIds, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<RestoreSchemasRequest, EmptyMessage> RestoreSchemas { get; } =
        new(RpcId.RestoreSchemas, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<CommitLeaseRequest, AwaitMarkersResponse> PauseCommits { get; } =
        new(RpcId.PauseCommits, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<CommitLeaseRequest, ResumeCommitsResponse> ResumeCommits { get; } =
        new(RpcId.ResumeCommits, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<GroupOffsetsRequest, GroupOffsetsResponse> ReadAllGroupOffsets { get; } =
        new(RpcId.ReadAllGroupOffsets, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<RestoreExtentsRequest, RestoreExtentsResponse> RestoreExtents { get; } =
        new(RpcId.RestoreExtents, ClusterAction, BulkBytes, 2 * TransferSeconds, Idempotent);
    public static RpcCall<EmptyMessage, DiskSpaceResponse> DescribeDiskSpace { get; } =
        new(RpcId.DescribeDiskSpace, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<PauseSubscribersRequest, SubscriberList> PauseSubscribers { get; } =
        new(RpcId.PauseSubscribers, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<EmptyMessage, DeletedLogList> DescribeDeletedLogs { get; } =
        new(RpcId.DescribeDeletedLogs, ClusterAction, SmallBytes, StepSeconds, Idempotent);

    // Between brokers, and from a broker to the active controller: retention and topic deletion.
    public static RpcCall<AppendTimeList, AppendTimeList> DescribeAppendTimes { get; } =
        new(RpcId.DescribeAppendTimes, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<EndTopicReadsRequest, DeletedTopicList> EndTopicReads { get; } =
        new(RpcId.EndTopicReads, ClusterAction, BulkBytes, 2, Idempotent);
    public static RpcCall<DeletedTopicList, EmptyMessage> StoreDeletedTopics { get; } =
        new(RpcId.StoreDeletedTopics, ClusterAction, BulkBytes, 30, Idempotent);

    // From the backup coordinator to the active controller.
    public static RpcCall<RestoreMetadataRequest, EmptyMessage> RestoreMetadata { get; } =
        new(RpcId.RestoreMetadata, ClusterAction, BulkBytes, 30, Idempotent);

    // Clone detection, between controllers.
    public static RpcCall<EmptyMessage, ControllerProcess> IdentifyController { get; } =
        new(RpcId.IdentifyController, ClusterAction, SmallBytes, 2, Idempotent);
    public static RpcCall<VoterProcessRequest, ControllerProcess> FindVoterProcess { get; } =
        new(RpcId.FindVoterProcess, ClusterAction, SmallBytes, 3, Idempotent);

    // Standby operations, from a tool to the standby coordinator.
    public static RpcCall<EmptyMessage, StandbyReport> DescribeStandby { get; } =
        new(RpcId.DescribeStandby, DescribeCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<StandbyRequest, StandbyReport> ChangeStandby { get; } =
        new(RpcId.ChangeStandby, AlterCluster, 4 * SmallBytes, 2 * AdminTimeoutSeconds, Idempotent);

    // From a standby to any broker of its source.
    public static RpcCall<TakeSyncPointRequest, SyncPoint> TakeSyncPoint { get; } =
        new(RpcId.TakeSyncPoint, AlterCluster, SmallBytes, AdminTimeoutSeconds, Idempotent);
    public static RpcCall<FenceSourceRequest, StandbyState> FenceSource { get; } =
        new(RpcId.FenceSource, AlterCluster, SmallBytes, StepSeconds, Idempotent);

    // Standby steps, from the standby coordinator to a broker or the active controller.
    public static RpcCall<StandbyLogsRequest, StandbyLogList> DescribeStandbyLogs { get; } =
        new(RpcId.DescribeStandbyLogs, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<StandbyLogsRequest, EmptyMessage> ReleaseStandbyLogs { get; } =
        new(RpcId.ReleaseStandbyLogs, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<StandbyLogsRequest, CommitMarkerList> FindCommitMarkers { get; } =
        new(RpcId.FindCommitMarkers, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<StandbyLogsRequest, EmptyMessage> TruncateStandbyLogs { get; } =
        new(RpcId.TruncateStandbyLogs, ClusterAction, BulkBytes, TransferSeconds, Idempotent);
    public static RpcCall<StandbyLogsRequest, EmptyMessage> FinishStandbyLogs { get; } =
        new(RpcId.FinishStandbyLogs, ClusterAction, BulkBytes, TransferSeconds, Idempotent);
    public static RpcCall<StandbyLogsRequest, EmptyMessage> AbortTransactions { get; } =
        new(RpcId.AbortTransactions, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<EmptyMessage, StoredSyncPoint> ReadSyncPoint { get; } =
        new(RpcId.ReadSyncPoint, ClusterAction, SmallBytes, StepSeconds, Idempotent);
    public static RpcCall<StoredSyncPoint, StoredSyncPoint> StoreSyncPoint { get; } =
        new(RpcId.StoreSyncPoint, ClusterAction, BulkBytes, StepSeconds, Idempotent);
    public static RpcCall<AlterStandbyRequest, EmptyMessage> AlterStandby { get; } =
        new(RpcId.AlterStandby, ClusterAction, BulkBytes, 30, Idempotent);
}
