using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Serves all offset-based reads by consumers and followers, in any protocol. A fetch reads its partitions, waits if there is too little
/// data, and reads again. Each read checks permissions and quotas, because both can change during a long poll. Thread-safe.
/// </summary>
/// <param name="bytesMax"><c>fetch.max.bytes</c></param>
public sealed class FetchService(RecordContext node, ReplicaPolicy replicas, int bytesMax, LiveConfig config)
{
    /// <summary>The largest request, about a thousand partitions, that may wait briefly without reserving memory from the budget.</summary>
    private const int SmallRequestBytesMax = 32 << 10;

    /// <summary>
    /// The maximum time to mute a connection whose fetch could not wait. Otherwise the client would repeat the fetch immediately.
    /// </summary>
    private const int PauseMsMax = 100;

    /// <summary>
    /// The longest wait that reserves no memory from the budget. Longer waits wake at this interval to check for a disconnected client.
    /// </summary>
    private static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Reads the requested partitions, and waits for more data as the options allow. Errors are reported per partition. The caller disposes
    /// the result.
    /// </summary>
    public async ValueTask<FetchRound> FetchAsync(Client client, FetchOptions options, FetchTargets targets)
    {
        var allowedBytes = node.Quotas.FetchBytesMax(client);
        var bytesMin = Math.Min(options.BytesMin, allowedBytes);
        var reader = new FetchReader(
            node,
            replicas,
            client,
            options with
            {
                BytesMax = Math.Min(options.BytesMax, Math.Min(bytesMax, allowedBytes)),
            }
        );
        if (reader.IsReplica && node.Authorizer.AccessOf(client).IsNode)
            client.Connection.UseBudget(replicas.Budget);
        var freeWait = options.RequestBytes <= SmallRequestBytesMax ? ShortWaitMax : TimeSpan.Zero;
        var wantedMs = options.LacksBudget ? Math.Min(options.WaitMsMax, (int)freeWait.TotalMilliseconds) : options.WaitMsMax;
        if (reader.IsReplica)
            wantedMs = FollowerPolls.AlignedWaitMs(wantedMs, node.Partitions.BrokerCount, node.Time);
        using var wait = BudgetedWait.Begin(
            node.WaitingBudget,
            client.Caller.Principal,
            wantedMs,
            freeWait,
            targets.Count,
            options.RequestBytes
        );
        var started = node.Time.GetTimestamp();
        for (var isFirst = true; ; isFirst = false)
        {
            // Before each read, or many connections that wait would all get the next batch.
            var isOverQuota = node.Quotas.IsOverFetchQuota(client);
            var round = reader.Read(targets.CollectDue(), isFirst, withRecords: !isOverQuota);
            try
            {
                var waitTime = round.IsLoading && wait.Time < freeWait ? RemoteWait(wait.Time, freeWait) : wait.Time;
                var left = waitTime - node.Time.GetElapsedTime(started);
                var isEnough = round.AvailableBytes >= bytesMin || round.IsUrgent || isOverQuota || targets.Count == 0;
                if (!isEnough && wait.Time == TimeSpan.Zero && options.WaitMsMax > 0)
                    client.Connection.Mute.Extend(TimeSpan.FromMilliseconds(Math.Min(options.WaitMsMax, PauseMsMax)));
                if (isEnough || left <= TimeSpan.Zero || targets.IsInterrupted)
                    return Complete(round, reader, client, options);
                await WaitAsync(reader, round, targets, left < ShortWaitMax ? left : ShortWaitMax);
                if (wait.Time > ShortWaitMax && client.Connection.IsAbandoned)
                    return Complete(round, reader, client, options);
                // A caught-up replica polls continuously. Skip the final read if it would find nothing.
                var isOver = targets.IsInterrupted || node.Time.GetElapsedTime(started) >= waitTime;
                if (isOver && round.Count == targets.Count && reader.IsUnchangedSince(round))
                    return Complete(round, reader, client, options);
                if (isOver)
                    targets.EndWait();
            }
            catch
            {
                round.Dispose();
                throw;
            }

            round.Dispose();
        }
    }

    /// <summary>
    /// Extends a short wait while remote records are being downloaded. The client chose its wait for new records, and would otherwise spin.
    /// </summary>
    private TimeSpan RemoteWait(TimeSpan wanted, TimeSpan freeWait) =>
        TimeSpan.FromTicks(Math.Clamp(config.Current.RemoteFetchMaxWait.Ticks, wanted.Ticks, freeWait.Ticks));

    private async ValueTask WaitAsync(FetchReader reader, FetchRound round, FetchTargets targets, TimeSpan timeout)
    {
        using var deadline = node.Time.CreateTimer(
            static waiting => ((FetchTargets)waiting!).Wake(),
            targets,
            timeout,
            Timeout.InfiniteTimeSpan
        );
        foreach (var (target, partition, read) in round.Reads)
            reader.WakeOnNews(target, partition!, read);
        node.Metrics?.FetchesWaiting(1);
        await targets.WaitAsync();
        node.Metrics?.FetchesWaiting(-1);
    }

    private void OnConsumed(in Client client, FetchRound round)
    {
        node.OnConsumed(client, round.TotalBytes);
        foreach (var (_, partition, read) in round.Reads)
        {
            if (read.Error != ErrorCode.None)
                client.Connection.Activity.OnError();
            else if (read.LengthBytes > 0 && partition is not null)
                client.Connection.Activity.OnTopic(partition.TopicPartition.Topic, read.LengthBytes);
        }
    }

    private FetchRound Complete(FetchRound round, FetchReader reader, in Client client, in FetchOptions options)
    {
        if (node.Metrics is { } metrics)
        {
            foreach (var (target, partition, read) in round.Reads)
                metrics.Fetched(partition?.TopicPartition.Topic ?? target.Key.TopicName, read.LengthBytes, read.Error);
        }

        // Replication is not counted as client traffic, but a client that claims to be a replica is still charged.
        if (reader.IsReplica)
            node.Quotas.ChargeFetched(client, round.TotalBytes);
        else
            OnConsumed(client, round);
        if (options.HasSession)
            reader.RestCaughtUpTargets(round);
        return round;
    }
}

/// <summary>The options that apply to all partitions of one fetch.</summary>
/// <param name="BytesMin">The minimum bytes to wait for, up to <paramref name="WaitMsMax"/>.</param>
/// <param name="BytesMax">The limit for all partitions together. The first batch may exceed it.</param>
/// <param name="RequestBytes">The size of the request, which a long wait holds in memory.</param>
public readonly record struct FetchOptions(int BytesMin, int BytesMax, int WaitMsMax, int RequestBytes)
{
    /// <summary>The follower that fetches; <see cref="NodeId.None"/> for a consumer.</summary>
    public NodeId Replica { get; init; } = NodeId.None;

    /// <summary>The epoch of the follower's broker (KIP-903).</summary>
    public long ReplicaEpoch { get; init; } = InSyncMember.UnknownEpoch;

    /// <inheritdoc cref="ReplicaFetch.SentAfterMs"/>
    public long? SentAfterMs { get; init; }

    public bool IsReadCommitted { get; init; }

    /// <summary>
    /// Whether the decoded request did not fit the memory budget for waiting requests. If so, the fetch may wait only briefly.
    /// </summary>
    public bool LacksBudget { get; init; }

    /// <summary>Whether the consumer supports fetching from a preferred follower in its <see cref="Rack"/> (KIP-392).</summary>
    public bool MayReadFromFollower { get; init; }

    public string Rack { get; init; } = "";

    /// <summary>
    /// Whether to return object store errors. Tools set this, because they must not wait indefinitely for a failing store.
    /// </summary>
    public bool WantsBucketErrors { get; init; }

    /// <summary>Whether the consumer claims to be a standby cluster; see <see cref="StandbyHold"/>.</summary>
    public bool IsStandby { get; init; }

    /// <summary>Whether the consumer's protocol moves it to the start of a recreated topic; see <see cref="TopicReaders"/>.</summary>
    public bool DetectsRecreation { get; init; }

    public bool UsesTopicIds { get; init; }

    /// <summary>Whether the fetch belongs to a session, whose later fetches can skip fully read partitions (KIP-227).</summary>
    public bool HasSession { get; init; }
}

/// <summary>The replication-related dependencies of a fetch: throttles, memory, replica selection and fencing.</summary>
/// <param name="Throttles">The limits for replicas outside the ISR (KIP-73).</param>
/// <param name="Budget">The memory of the connections on which followers fetch, so that they do not wait for clients.</param>
/// <param name="Nearby">Null unless consumers are sent to a replica in their rack.</param>
/// <param name="Gate">Knows whether another replica may have become the leader unnoticed.</param>
public sealed record ReplicaPolicy(ReplicationQuotas Throttles, MemoryBudget Budget, RackAwareReplicas? Nearby, FencingGate Gate);
