using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Node.Transactions;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.Node.Records;

/// <summary>
/// Appends client records to partition logs. All protocols must write through this service. Thread-safe. A call has these steps:
/// <list type="number">
/// <item>Its bytes count in the client's quota, also if they are refused.</item>
/// <item>The client needs WRITE on each topic, and on its transactional id.</item>
/// <item>The coordinator of a transaction verifies the partitions that do not know it yet (KIP-890).</item>
/// <item>A client's batch for a declared queue must fit the length limits of operator policies.</item>
/// <item>Each batch is appended, unless its topic is internal: only coordinators write there.</item>
/// <item>A batch with a schema that this node does not know gets a second attempt, after the node has read the newest schemas.</item>
/// <item><see cref="AcknowledgeAsync"/> waits for the replicas or the disk.</item>
/// </list>
/// It serves the partitions that this node leads. A <see cref="ProduceRouter"/> reaches those of any node.
/// </summary>
public sealed class ProduceService(
    RecordContext node,
    PartitionVerifier verifier,
    ProducerLimits limits,
    DiskHeadroom headroom,
    InvalidRecords invalid,
    PartitionerDetector partitioners,
    LiveConfig config,
    ExtensionPoint<ISchemaGuard> schemas
)
{
    /// <summary>The longest wait that reserves no memory from the budget. It equals the default request timeout of clients.</summary>
    private static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(30);

    /// <summary>The time after which a paused schema validation is abandoned: the default delivery timeout of Java producers.</summary>
    private static readonly TimeSpan ValidationTimeMax = TimeSpan.FromMinutes(2);

    private readonly RejectedBatches _rejected = new(node.Time);

    /// <summary>
    /// Appends the batches and sets their results; their memory is not used afterwards. Completes synchronously unless it must verify a
    /// transaction, validate schemas or query a queue. To preserve record order, a connection must not start another call until then.
    /// </summary>
    public ValueTask AppendAsync(in Client client, ProduceCall call)
    {
        var isNode = node.Quotas.IsNode(client);
        if (isNode && call.OnBehalfOf is { } caller)
        {
            call.IsOfClient = call.IsForwarded;
            return AppendPaidAsync(client.Sender with { Caller = caller }, call);
        }

        node.Quotas.ChargeProduced(client, call.SizeBytes);
        (call.IsOfClient, call.Activity) = (!isNode, client.Connection.Activity);
        if (!isNode)
            return AppendPaidAsync(client.Sender, call);
        Authorize(client.Sender, call);
        return AppendPaidAsync(sender: null, call);
    }

    /// <summary>Authorizes and appends batches without charging the quota.</summary>
    /// <param name="sender">Null for the cluster itself.</param>
    internal ValueTask AppendPaidAsync(Sender? sender, ProduceCall call)
    {
        call.StartedAt = node.Time.GetTimestamp();
        call.Sender = sender;
        call.Writer = new(
            RoutePermissions.AsOwner(sender?.Caller, node.Authorizer.Policy is not null),
            IsNode: sender is null,
            call.IsLocal
        );
        if (sender is not null)
            Authorize(sender.Value, call);
        var transaction = ProducedTransaction.Find(call, node.Partitions, config);
        if (transaction is { MustVerify: true })
            return VerifyAndAppendAsync(call, transaction);
        return AppendAllAsync(call, transaction);
    }

    /// <summary>Waits until each appended batch satisfies the call's acks setting or has an error. The results are then final.</summary>
    public async ValueTask AcknowledgeAsync(ProduceCall call, int timeoutMs)
    {
        if (call.Pending is { } pending)
        {
            using var wait = BudgetedWait.Begin(node.WaitingBudget, call.User, timeoutMs, ShortWaitMax, pending.Count);
            var started = node.Time.GetTimestamp();
            node.Metrics?.ProducesWaiting(1);
            foreach (var (partition, batch) in pending)
            {
                var left = wait.Time - node.Time.GetElapsedTime(started);
                var error = await partition.Producing.WaitAsync(batch.Result, call.Acks, left > TimeSpan.Zero ? left : TimeSpan.Zero);
                if (error == ErrorCode.None)
                    continue;
                batch.Result = batch.Result with { Error = ErrorAfterAppend(error), BaseOffset = -1 };
                call.Activity?.OnError();
                node.Metrics?.Produced(partition.TopicPartition.Topic, 0, batch.Result.Error);
            }

            node.Metrics?.ProducesWaiting(-1);
        }

        if (call.ToQueues is { } queued)
            await CheckDeletionsAsync(call, queued, Math.Min(timeoutMs, (int)ShortWaitMax.TotalMilliseconds));
        node.Traffic.OnAcknowledged(call.StartedAt);
    }

    /// <summary>Withholds the acknowledgement of batches whose queue was deleted as empty before they were counted.</summary>
    private async ValueTask CheckDeletionsAsync(ProduceCall call, List<(Uuid Queue, ProducedBatch Batch)> queued, int timeoutMs)
    {
        foreach (var (queue, batch) in queued.Where(one => one.Batch.Result.Error == ErrorCode.None))
        {
            if (!await node.MayAcknowledgeAsync(queue, timeoutMs - (int)node.Time.GetElapsedTime(call.StartedAt).TotalMilliseconds))
                batch.Result = batch.Result with { Error = ErrorCode.NotEnoughReplicasAfterAppend, BaseOffset = -1 };
        }
    }

    private void Authorize(in Sender sender, ProduceCall call)
    {
        var access = node.Authorizer.AccessOf(sender);
        if (access.IsUnlimited)
            return;
        var ofTransaction = call.TransactionalId is { } id ? access.Check(AclOperation.Write, Resource.TransactionalId(id)) : null;
        TopicKey? checkedTopic = null;
        Fault? denial = null;
        foreach (var batch in call.Batches)
        {
            // The batches of a topic follow each other, so a denial is audited once.
            if (checkedTopic != batch.Topic)
                denial = ofTransaction ?? access.CheckTopic(AclOperation.Write, batch.Topic.IsById, batch.Topic.Id, batch.Topic.Name);
            denial ??= CheckSystemTopic(access, batch);
            checkedTopic = batch.Topic;
            if (denial is not null)
                batch.Result = ProduceResult.Refused(denial.Code);
        }
    }

    /// <summary>
    /// Requires CLUSTER_ACTION for a system topic that accepts producers. A record there can hide, delete or reinterpret the records of
    /// any other topic.
    /// </summary>
    private Fault? CheckSystemTopic(Access access, ProducedBatch batch) =>
        node.Partitions.Find(batch.Topic, batch.Partition) is { Settings.RequiresClusterAction: true, TopicPartition.Topic: var topic }
        && access.Check(AclOperation.ClusterAction, Resource.Cluster) is not null
            ? Resource.Topic(topic).Denial
            : null;

    private async ValueTask VerifyAndAppendAsync(ProduceCall call, ProducedTransaction transaction)
    {
        await transaction.VerifyAsync(verifier);
        await AppendAllAsync(call, transaction);
    }

    private async ValueTask RefreshAndAppendAsync(ProduceCall call, ProducedTransaction? transaction)
    {
        call.HasFreshSchemas = await schemas.Required.TryRefreshAsync();
        await AppendAllAsync(call, transaction);
    }

    private ValueTask AppendAllAsync(ProduceCall call, ProducedTransaction? transaction)
    {
        foreach (var batch in call.Batches)
        {
            if (batch.HasResult)
                continue;
            var partition = node.Partitions.Find(batch.Topic, batch.Partition);
            if (ValidatesFully(partition) || (call.IsOfClient && partition is { Settings.IsOfQueue: true }))
                return AppendInTurnsAsync(call, transaction);
            if (!TryAppend(call, batch, partition, transaction))
                return RefreshAndAppendAsync(call, transaction);
        }

        return default;
    }

    private static bool ValidatesFully(Partition? partition) =>
        partition?.Settings.Schemas is { Key: SchemaValidation.Full } or { Value: SchemaValidation.Full };

    /// <summary>
    /// Appends batches that require a capacity check or full validation. A long validation takes several turns, so other users are not
    /// blocked.
    /// </summary>
    private async ValueTask AppendInTurnsAsync(ProduceCall call, ProducedTransaction? transaction)
    {
        foreach (var batch in call.Batches.Where(batch => !batch.HasResult))
        {
            if (call.IsOfClient && Find() is { Settings.IsOfQueue: true, IsLeader: true } queue)
                batch.QueueFault = await CheckCapacityAsync(queue, batch);
            while (!(ValidatesFully(Find()) ? await schemas.Required.RunInTurnAsync(call.User ?? Principal.Anonymous, Attempt) : Attempt()))
            {
                if (batch.PausedCheck is null)
                    call.HasFreshSchemas = await schemas.Required.TryRefreshAsync();
            }

            Partition? Find() => node.Partitions.Find(batch.Topic, batch.Partition);

            bool Attempt() => TryAppend(call, batch, Find(), transaction);
        }
    }

    /// <summary>Checks a batch against its queue's limits. A duplicate passes, because the queue already contains its records.</summary>
    private ValueTask<Fault?> CheckCapacityAsync(Partition partition, ProducedBatch batch)
    {
        if (
            node.Authorizer.QueueStorage.Current is not { } queues
            || batch.Records.IsNull
            || RecordBatchHeader.TryRead(batch.Records.Memory.Span, out var header) != BatchReadStatus.Complete
            || header.RecordCount <= 0
            || partition.Log.FindProducer(header.ProducerId)?.FindDuplicate(header) is not null
        )
            return default;
        var (countedOffset, count, recordBytes) = (partition.LastStableOffset, header.RecordCount, header.SizeBytes / header.RecordCount);
        return queues.CheckCapacityAsync(partition.TopicPartition.Topic, count, (freeCount, freeBytes) =>
        {
            // The queue has not counted unreplicated batches and open transactions. This batch provides an estimate of their size.
            var uncounted = partition.Log.LogEndOffset - countedOffset;
            return uncounted + count <= freeCount && uncounted * recordBytes < freeBytes;
        });
    }

    /// <summary>Appends a batch and sets its result. Returns false if validation is paused or requires refreshed schemas.</summary>
    private bool TryAppend(ProduceCall call, ProducedBatch batch, Partition? partition, ProducedTransaction? transaction)
    {
        if (AppendInOrder(call, batch, partition, transaction) is not { } result)
            return false;
        batch.Result = result;
        node.Metrics?.Produced(partition?.TopicPartition.Topic ?? batch.Topic.Name, batch.Records.Length, result.Error);
        if (result.Error != ErrorCode.None)
        {
            call.Activity?.OnError();
            if (call is { IsOfClient: true, Sender: { } sender } && partition is not null)
                invalid.Report(partition, sender, result);
            return true;
        }

        call.Activity?.OnTopic(partition!.TopicPartition.Topic, batch.Records.Length);
        node.Traffic.OnAppended(result.LastOffset - result.BaseOffset + 1, batch.Records.Length, call.StartedAt);
        if (call.IsOfClient)
            partitioners.Sample(partition!, batch.Records.Memory.Span, call.Sender?.ClientId ?? "");
        if (
            call is { IsOfClient: true, Acks: not 0 }
            && partition!.Settings.IsOfQueue
            && node.Partitions.QueueOf(partition.TopicPartition.Topic) is { } queue
        )
            (call.ToQueues ??= []).Add((queue, batch));
        if (!partition!.Producing.MayAcknowledge(result, call.Acks))
            (call.Pending ??= []).Add((partition, batch));
        return true;
    }

    /// <summary>Appends a batch unless it would overtake a rejected batch. Nodes order the first batches of their own producers.</summary>
    private ProduceResult? AppendInOrder(ProduceCall call, ProducedBatch batch, Partition? partition, ProducedTransaction? transaction)
    {
        var hadOtherLeader =
            partition is { Leadership.Epoch.Value: > 0 } && node.Partitions.BrokerCount > 1 && node.Failpoints.DefersUnknownProducers;
        if (call.IsOfClient && _rejected.Defer(batch, partition, hadOtherLeader) is { } deferred && node.Failpoints.DefersOvertakingBatches)
            return deferred;
        if (Append(call, batch, partition, transaction) is not { } result)
            return null;
        if (result.Error == ErrorCode.OutOfOrderSequenceNumber && _rejected.FollowsRejection(batch) && node.Failpoints.DefersSequenceGaps)
            return ProduceResult.Deferred;
        var isAwaited = partition is not null && transaction?.VerificationOf(partition.TopicPartition) is not null;
        _rejected.OnResult(batch, partition, result.Error, isAwaited);
        return result;
    }

    /// <summary>Appends one batch. Returns null if validation is paused or needs the newest schemas.</summary>
    private ProduceResult? Append(ProduceCall call, ProducedBatch batch, Partition? partition, ProducedTransaction? transaction)
    {
        if (transaction?.Refusal is { } refusal)
            return refusal;
        if (call.Acks is < -1 or > 1)
            return ProduceResult.Refused(ErrorCode.InvalidRequiredAcks);
        if (partition is null)
            return ProduceResult.Refused(node.Partitions.WhyMissing(batch.Topic, batch.Partition));
        var topic = partition.TopicPartition.Topic;
        if (partition.Settings.ProduceFault is { } closed)
            return ProduceResult.Refused(closed.Code, closed.Message);
        if (batch.Records.IsNull)
            return ProduceResult.Refused(ErrorCode.InvalidRecord, "The request has no records for this partition.");
        if (call.IsOfClient && limits.Admit(partition, batch.Records.Memory.Span) is { } beyondLimit)
            return ProduceResult.Refused(beyondLimit.Code, beyondLimit.Message);
        if (batch.QueueFault is { } full)
        {
            if (full.Code.IsRetriable())
                transaction?.ExpectRetry(partition);
            return ProduceResult.Refused(full.Code, full.Message);
        }

        if (call.MetadataOffset > node.Partitions.MetadataOffset)
            return ProduceResult.Refused(ErrorCode.NotEnoughReplicas, "The leader's metadata is behind the sender's.");
        if (call.LeavesHeadroom && !headroom.Admits(partition))
            return ProduceResult.Refused(ErrorCode.KafkaStorageError);
        if (call.IsPipelined && HasUnknownProducer(partition, batch))
            return ProduceResult.Refused(partition.IsLeader ? ErrorCode.UnknownProducerId : ErrorCode.NotLeaderOrFollower);
        var verification = transaction?.VerificationOf(partition.TopicPartition);
        var check = partition.Settings.Schemas is { } demand
            ? batch.PausedCheck ?? schemas.Required.CheckFor(topic, demand, call.Writer.Author)
            : null;
        List<string>? cancelledIds = partition.Settings.Rule is not null && call.Sender is not null ? [] : null;
        // Only this call uses the memory of the batch: the log patches offsets into it and writes it.
        var result = verification is { Error: not ErrorCode.None } refused
            ? ProduceResult.Refused(refused.Error, refused.Message)
            : partition.Producing.Append(
                MemoryMarshal.AsMemory(batch.Records.Memory),
                call.Acks,
                call.Version,
                verification?.Guard,
                call.Writer with
                {
                    Deferred = batch.Deferred,
                    CancelledIds = cancelledIds,
                    MayRollBack = partition.Settings.Rule is not null && !node.Partitions.IsFinalizedAt(ReleaseLevel.V013),
                },
                check
            );
        batch.PausedCheck = check is { IsPaused: true } && result.Error == ErrorCode.InvalidRecord ? check : null;
        if (batch.PausedCheck is not null)
        {
            if (node.Time.GetElapsedTime(call.StartedAt) < ValidationTimeMax)
                return null;
            result = ProduceResult.Refused(ErrorCode.RequestTimedOut, "Schema validation timed out. Retry, or send smaller batches.");
        }

        if (check is { HasMissed: true } && call.HasFreshSchemas is null)
            return null;
        if (check is { HasMissed: true } && call.HasFreshSchemas == false)
            result = ProduceResult.Refused(ErrorCode.NotEnoughReplicas, $"{RegistryCall.Topic} cannot be read at the moment.");
        if (result.Error != ErrorCode.None)
            transaction?.ExpectRetry(partition);
        else if (cancelledIds is [_, ..])
            node.Authorizer.Audit.Cancelled(call.Sender!.Value, topic, cancelledIds);
        return result;
    }

    private static bool HasUnknownProducer(Partition partition, ProducedBatch batch) =>
        RecordBatchHeader.TryRead(batch.Records.Memory.Span, out var header) == BatchReadStatus.Complete
        && partition.Log.FindProducer(header.ProducerId) is null;

    /// <summary>
    /// Returns a retriable error with an unknown outcome, because the next leader may have this batch. After NOT_LEADER_OR_FOLLOWER,
    /// librdkafka would mark the batch as not persisted.
    /// </summary>
    private static ErrorCode ErrorAfterAppend(ErrorCode error) =>
        error is ErrorCode.NotLeaderOrFollower or ErrorCode.KafkaStorageError ? ErrorCode.NotEnoughReplicasAfterAppend : error;
}

/// <summary>The batches of one produce request, with their processing state in the <see cref="ProduceService"/>. Used once.</summary>
/// <param name="Acks">-1 waits for all in-sync replicas, 1 for the leader, and 0 for nothing.</param>
/// <param name="Version">The version of Produce whose rules for batches and transactions apply.</param>
/// <param name="SizeBytes">The size of the call on the wire, which counts in the client's quota.</param>
public sealed record ProduceCall(List<ProducedBatch> Batches, short Acks, string? TransactionalId, short Version, int SizeBytes)
{
    /// <summary>
    /// The caller on whose behalf another node's <see cref="ProduceRouter"/> sent this call. Ignored unless the sender is a node.
    /// </summary>
    public Caller? OnBehalfOf { get; init; }

    /// <summary>Whether another node's <see cref="ProduceForwarder"/> sent this call for <see cref="OnBehalfOf"/>.</summary>
    public bool IsForwarded { get; init; }

    /// <summary>The metadata offset that this node must have reached, because that metadata restricts who may read the records.</summary>
    public long MetadataOffset { get; init; }

    /// <summary>Whether <see cref="DiskHeadroom"/> may reject the records with KAFKA_STORAGE_ERROR.</summary>
    public bool LeavesHeadroom { get; init; }

    /// <summary>Whether earlier batches are in flight. If so, a log that cannot check the sequence returns UNKNOWN_PRODUCER_ID.</summary>
    public bool IsPipelined { get; init; }

    /// <inheritdoc cref="RoutedBatch.IsLocal"/>
    internal bool IsLocal { get; init; }

    internal BatchWriter Writer { get; set; }

    /// <summary>The principal that is writing; null for the cluster itself.</summary>
    internal Principal? User => Sender?.Caller.Principal;

    /// <summary>Null for the cluster itself.</summary>
    internal Sender? Sender { get; set; }

    /// <summary>
    /// Whether the producer belongs to a client. Node producers, which write for AMQP and background work, are exempt from producer limits.
    /// </summary>
    internal bool IsOfClient { get; set; }

    /// <summary>The activity of the connection that sent the batches; null for writes of the node.</summary>
    internal ConnectionActivity? Activity { get; set; }

    internal long StartedAt { get; set; }

    /// <summary>Whether the schema refresh for this call succeeded; null if no refresh has been attempted.</summary>
    internal bool? HasFreshSchemas { get; set; }

    /// <summary>The appended batches that cannot be acknowledged yet.</summary>
    internal List<(Partition Partition, ProducedBatch Batch)>? Pending { get; set; }

    /// <summary>The batches that a client has appended to the topics of declared queues.</summary>
    internal List<(Uuid Queue, ProducedBatch Batch)>? ToQueues { get; set; }
}

/// <summary>One record batch for one partition, with the result of its append.</summary>
public sealed class ProducedBatch(TopicKey topic, int partition, RecordData records)
{
    private ProduceResult? _result;

    public TopicKey Topic => topic;

    public int Partition => partition;

    public RecordData Records => records;

    /// <summary>The offsets or the error of the batch. Throws until <see cref="ProduceService.AppendAsync"/> has completed.</summary>
    public ProduceResult Result
    {
        get => _result ?? throw new InvalidOperationException("The batch has not been appended.");
        internal set => _result = value;
    }

    /// <inheritdoc cref="RoutedBatch.Deferred"/>
    internal DeferredValues? Deferred { get; init; }

    /// <summary>The reason why the topic's queue rejects the batch, or null.</summary>
    internal Fault? QueueFault { get; set; }

    internal bool HasResult => _result is not null;

    /// <summary>The schema validation to resume in the next turn, if any.</summary>
    internal ISchemaCheck? PausedCheck { get; set; }
}
