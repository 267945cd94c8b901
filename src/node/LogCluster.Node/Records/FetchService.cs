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
/// The only way by which consumers and followers read a log by its offsets, whatever their protocol. A fetch reads all its partitions,
/// waits for news while that is too little, and reads again. Each read checks the client's permissions and its quota, because a long poll
/// outlasts changes of both. Thread-safe.
/// </summary>
/// <param name="bytesMax"><c>fetch.max.bytes</c></param>
public sealed class FetchService(RecordContext node, ReplicaPolicy replicas, int bytesMax, LiveConfig config)
{
    /// <summary>About a thousand partitions. A larger request needs memory from the budget even for a short wait.</summary>
    private const int SmallRequestBytesMax = 32 << 10;

    /// <summary>A client whose fetch could not wait would repeat it at once. So its connection pauses instead.</summary>
    private const int PauseMsMax = 100;

    /// <summary>
    /// A longer wait needs memory from the budget. It also wakes at this interval, to see whether its client is still there.
    /// </summary>
    private static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Reads the targets, and waits for more as the options say. Errors are results of single partitions. The caller disposes the round.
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
                // A replica that is caught up fetches without end. Do not read again only to find nothing.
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

    /// <summary>A client that asks for a short wait means new records. It would spin while old ones are downloaded.</summary>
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

    private FetchRound Complete(FetchRound round, FetchReader reader, in Client client, in FetchOptions options)
    {
        if (node.Metrics is { } metrics)
        {
            foreach (var (target, partition, read) in round.Reads)
                metrics.Fetched(partition?.TopicPartition.Topic ?? target.Key.TopicName, read.LengthBytes, read.Error);
        }

        // Replication is no traffic of clients, but a client that claims to be a replica pays all the same.
        if (reader.IsReplica)
            node.Quotas.ChargeFetched(client, round.TotalBytes);
        else
            node.OnConsumed(client, round.TotalBytes);
        if (options.HasSession)
            reader.RestCaughtUpTargets(round);
        return round;
    }
}

/// <summary>How a client wants to read all partitions of one fetch.</summary>
/// <param name="BytesMin">The fetch waits for so many bytes, but at most for <paramref name="WaitMsMax"/>.</param>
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

    /// <summary>The decoded request has found no room in the budget for waiting requests, so the fetch must not wait for long.</summary>
    public bool LacksBudget { get; init; }

    /// <summary>The consumer can read from a follower, and follows a hint to one in its <see cref="Rack"/> (KIP-392).</summary>
    public bool MayReadFromFollower { get; init; }

    public string Rack { get; init; } = "";

    /// <summary>The consumer is a tool, which must not wait without end for a bucket that fails.</summary>
    public bool WantsBucketErrors { get; init; }

    public bool UsesTopicIds { get; init; }

    /// <summary>The next fetch has the same targets, so those that were read to their end can rest (KIP-227).</summary>
    public bool HasSession { get; init; }
}

/// <summary>How a fetch treats the other replicas of a partition.</summary>
/// <param name="Throttles">The limits for replicas outside the ISR (KIP-73).</param>
/// <param name="Budget">The memory of the connections on which followers fetch, so that they do not wait for clients.</param>
/// <param name="Nearby">Null unless consumers are sent to a replica in their rack.</param>
/// <param name="Gate">Knows whether another replica may have become the leader unnoticed.</param>
public sealed record ReplicaPolicy(ReplicationQuotas Throttles, MemoryBudget Budget, RackAwareReplicas? Nearby, FencingGate Gate);
