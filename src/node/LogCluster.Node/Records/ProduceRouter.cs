using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.Node.Records;

/// <summary>
/// Writes to any partition leader on behalf of a principal, enforcing its permissions and quotas. It serves exchanges, dead letters and
/// protocols that cannot redirect clients. Thread-safe. A write has these steps:
/// <list type="number">
/// <item>
/// Its topic must not be a system topic, and the sender needs WRITE on it. A Kafka leader would only check this node's permissions.
/// </item>
/// <item>It waits until the sender's quota on this node covers it. A leader could only mute the connection that all senders share.</item>
/// <item>The <see cref="ProduceService"/> of the leader checks the sender again, and appends with acks=all.</item>
/// </list>
/// Concurrent writes may be reordered, so a caller that requires ordering sends one write at a time per partition.
/// </summary>
public sealed class ProduceRouter(RecordContext node, ProduceService local, LeaderRouter router)
{
    /// <summary>The first Produce version with topic ids, which prevent writing to a recreated topic of the same name.</summary>
    private const short ProduceVersion = 13;
    private const short AllAcks = -1;
    private const int TimeoutMs = 4_000;

    /// <summary>
    /// Writes a batch on behalf of a sender, without retrying. After a retriable error, the batch may have been appended.
    /// </summary>
    public Task<RoutedResult> WriteAsync(Sender sender, RoutedBatch batch) => WriteMessagesAsync(sender, batch);

    /// <summary>Writes client messages with this node's permissions. The caller has authorized them, or they have no owner.</summary>
    public Task<RoutedResult> WriteAsNodeAsync(RoutedBatch batch) => WriteMessagesAsync(sender: null, batch);

    /// <summary>Writes the cluster's own records to a system topic. Never pass data that a client supplied.</summary>
    public Task<RoutedResult> WriteSystemRecordsAsync(RoutedBatch batch) => RouteAsync(sender: null, batch);

    /// <summary>Returns an error if the topic belongs to a queue that an operator's limit has closed to producers, or null.</summary>
    public ValueTask<Fault?> CheckCapacityAsync(string topic, int recordCount) =>
        node.Authorizer.QueueStorage.Current?.CheckCapacityAsync(topic, recordCount, static (count, bytes) => count > 0 && bytes > 0)
        ?? default;

    /// <summary>
    /// Writes a batch for a writer that does not know declared queues. If a deletion with if-empty may have discarded the batch, the result
    /// is a retriable error.
    /// </summary>
    /// <param name="sender">Null for the cluster itself.</param>
    public async Task<ErrorCode> DeliverAsync(Sender? sender, RoutedBatch batch)
    {
        var queue = node.Partitions.QueueOf(batch.Topic.Name);
        var error = (await (sender is { } owner ? WriteAsync(owner, batch) : WriteAsNodeAsync(batch))).Error;
        return error == ErrorCode.None && queue is { } id && !await node.MayAcknowledgeAsync(id, TimeoutMs)
            ? ErrorCode.NotEnoughReplicasAfterAppend
            : error;
    }

    private Task<RoutedResult> WriteMessagesAsync(Sender? sender, RoutedBatch batch) =>
        node.Partitions.RoleOf(batch.Topic.Name).System is null
            ? RouteAsync(sender, batch)
            : Task.FromResult(new RoutedResult(ErrorCode.InvalidTopicException));

    private async Task<RoutedResult> RouteAsync(Sender? sender, RoutedBatch batch)
    {
        if (sender is { } guarded)
        {
            if (node.Authorizer.AccessOf(guarded).Check(AclOperation.Write, Resource.Topic(batch.Topic.Name)) is { } denial)
                return new(denial.Code);
            if (!batch.IsRetry)
                await node.Quotas.PayAsync(guarded, QuotaKeys.Produce, batch.Bytes.Length, () => router.IsStopped || batch.IsAbandoned());
            if (batch.IsAbandoned())
                return new(ErrorCode.RequestTimedOut);
        }

        return await router.CallAsync(
            new TopicPartition(batch.Topic.Name, batch.Partition),
            () => AppendAsync(sender, batch),
            leader => SendAsync(leader, sender, batch),
            new RoutedResult(ErrorCode.NotLeaderOrFollower)
        );
    }

    private async Task<RoutedResult> AppendAsync(Sender? sender, RoutedBatch batch)
    {
        var produced = new ProducedBatch(TopicKey.WithId(batch.Topic.Id), batch.Partition, new(batch.Bytes)) { Deferred = batch.Deferred };
        var call = new ProduceCall([produced], AllAcks, batch.TransactionalId, ProduceVersion, batch.Bytes.Length)
        {
            LeavesHeadroom = batch.LeavesHeadroom,
            IsPipelined = batch.IsPipelined,
            IsLocal = batch.IsLocal,
        };
        await local.AppendPaidAsync(sender, call);
        await local.AcknowledgeAsync(call, TimeoutMs);
        return ResultOf(produced.Result.Error, produced.Result.BaseOffset);
    }

    private async Task<RoutedResult> SendAsync(NodeId leader, Sender? sender, RoutedBatch batch)
    {
        batch.Deferred?.CopyIn();
        var request = new ProduceRequest
        {
            TransactionalId = batch.TransactionalId,
            Acks = AllAcks,
            TimeoutMs = TimeoutMs,
            TopicData =
            [
                new() { TopicId = batch.Topic.Id, PartitionData = [new() { Index = batch.Partition, Records = new(batch.Bytes) }] },
            ],
            OnBehalfOf = $"{sender?.Caller}",
            IsPipelined = batch.IsPipelined,
            LeavesHeadroom = batch.LeavesHeadroom,
            // The readers of a RocketMQ group's topic require permission for its source topics, and this node may just have added one.
            MetadataOffset = RocketMqTopics.GroupOf(batch.Topic.Name) is null ? 0 : node.Partitions.MetadataOffset,
        };
        using var response = await router.SendAsync(leader, request, ProduceVersion);
        var result = response.Body.Responses[0].PartitionResponses[0];
        return ResultOf(result.ErrorCode, result.BaseOffset);
    }

    private static RoutedResult ResultOf(ErrorCode error, long baseOffset) => error == ErrorCode.None ? new(error, baseOffset) : new(error);
}

/// <summary>The outcome of a write through a <see cref="ProduceRouter"/>.</summary>
/// <param name="Error">The Produce error code.</param>
/// <param name="BaseOffset">The offset of the batch's first record; -1 after an error.</param>
public readonly record struct RoutedResult(ErrorCode Error, long BaseOffset = -1);

/// <summary>One record batch for a <see cref="ProduceRouter"/>, which may change its bytes.</summary>
/// <param name="IsAbandoned">Returns true once the caller has stopped. The batch then stops waiting for quota, and is not sent.</param>
/// <param name="IsRetry">
/// Whether an earlier attempt was charged. Retries are free, so an offline partition does not exhaust the quota.
/// </param>
public sealed record RoutedBatch(TopicImage Topic, int Partition, Memory<byte> Bytes, Func<bool> IsAbandoned, bool IsRetry = false)
{
    /// <inheritdoc cref="ProduceCall.LeavesHeadroom"/>
    public bool LeavesHeadroom { get; init; }

    /// <inheritdoc cref="ProduceCall.IsPipelined"/>
    public bool IsPipelined { get; init; }

    /// <summary>The transactional id of a transactional batch; otherwise null.</summary>
    public string? TransactionalId { get; init; }

    /// <summary>Whether the caller has just built the batch, so that a leader in this process can skip checksum verification.</summary>
    public bool IsLocal { get; init; }

    /// <summary>The record values not yet copied into the batch. A leader in this process writes them without copying.</summary>
    public DeferredValues? Deferred { get; init; }
}
