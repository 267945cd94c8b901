using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Moves;

/// <summary>
/// Executes partition reassignments in batches. The controller removes old replicas only once all new replicas are in sync, so redundancy
/// never drops. Started reassignments continue without this client, and the next run resumes tracking them. Not thread-safe.
/// </summary>
/// <param name="timeout">The time limit for all reassignments; null for no limit.</param>
public sealed class MoveExecution(AdminClient admin, MoveThrottle throttle, TimeSpan? timeout, CancellationToken cancellation)
{
    /// <summary>The most moves at once: enough to keep all brokers busy, and few enough that each is soon complete.</summary>
    private const int UnderWayMax = 100;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>How long a target broker may be out of service, which allows for a restart.</summary>
    private static readonly TimeSpan TargetTimeout = TimeSpan.FromSeconds(60);

    private readonly long _started = admin.Cluster.Time.GetTimestamp();

    /// <summary>The brokers that were out of service at the last check.</summary>
    private HashSet<int> _missing = [];
    private bool _hasBegun;
    private long _checkedAt = admin.Cluster.Time.GetTimestamp();
    private long _respondedAt = admin.Cluster.Time.GetTimestamp();

    /// <summary>
    /// Starts the moves, and waits for them and for the <paramref name="resumed"/> moves of an earlier run. Throws
    /// <see cref="AdminException"/> on timeout or cancellation.
    /// </summary>
    /// <param name="onProgress">Receives the completed and total partition counts.</param>
    public async Task RunAsync(IReadOnlyList<ReplicaMove> moves, IEnumerable<TopicPartition> resumed, Action<int, int> onProgress)
    {
        var waiting = new Queue<ReplicaMove>(moves);
        var own = moves.Select(move => move.Partition.Id).Concat(resumed).ToHashSet();
        var (done, movingCount) = (0, 0);

        while (done < own.Count)
        {
            try
            {
                // A cancellation must not wait for a slow request, or the caller would exit without reporting the running moves.
                var underWay = await admin.Reassignments.ListAsync().WaitAsync(cancellation);
                _respondedAt = admin.Cluster.Time.GetTimestamp();
                movingCount = underWay.Count(move => own.Contains(move.Partition));

                done = own.Count - waiting.Count - movingCount;
                onProgress(done, own.Count);
                if (admin.Cluster.Time.GetElapsedTime(_checkedAt) > TargetTimeout)
                    await CheckTargetsAsync(underWay.Where(move => own.Contains(move.Partition)));
                // However short the wait, the first moves begin.
                _hasBegun |= movingCount + done > 0;
                var isOverdue = _hasBegun && admin.Cluster.Time.GetElapsedTime(_started) > timeout;
                if (done < own.Count && (cancellation.IsCancellationRequested || isOverdue))
                    throw Unfinished();

                if (waiting.Count > 0 && movingCount <= UnderWayMax / 2)
                {
                    var count = Math.Min(waiting.Count, UnderWayMax - movingCount);
                    movingCount += count;
                    await BeginAsync(waiting, count, underWay).WaitAsync(cancellation);
                }
                else if (done < own.Count)
                {
                    await Task.Delay(PollInterval, admin.Cluster.Time, CancellationToken.None);
                }
            }
            catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
            {
                throw Unfinished();
            }
            catch (Exception e)
                when (e is IOException or NoBrokerException && admin.Cluster.Time.GetElapsedTime(_respondedAt) < admin.Cluster.Timeout)
            {
                // The broker may have stopped. Another one responds, and a move that began twice is the same move.
                await Task.Delay(PollInterval, admin.Cluster.Time, CancellationToken.None);
            }
        }

        foreach (var some in moves.Select(move => move.Partition.Id).Chunk(UnderWayMax))
            await admin.Reassignments.ElectLeadersAsync(some);

        AdminException Unfinished() =>
            new($"Partitions moved: {done} of {own.Count}, with {movingCount} still in progress.", AdminFault.MovesUnfinished);
    }

    /// <summary>Throws if a target broker stays out of service, because its reassignments would never complete.</summary>
    private async Task CheckTargetsAsync(IEnumerable<MoveUnderWay> moves)
    {
        var missing = (await admin.Nodes.DescribeBrokersAsync())
            .Where(broker => broker.IsFenced || !broker.Responds)
            .Select(broker => broker.Info.Id.Value)
            .ToHashSet();
        admin.Cluster.Gaps.Take();
        foreach (var move in moves)
        {
            if (move.Adding.Where(id => missing.Contains(id) && _missing.Contains(id)).ToList() is [var id, ..])
                throw new AdminException(
                    $"Broker {id} is out of service, so {move.Partition} cannot finish its reassignment.",
                    AdminFault.MoveTargetLost
                );
        }

        (_missing, _checkedAt) = (missing, admin.Cluster.Time.GetTimestamp());
    }

    private async Task BeginAsync(Queue<ReplicaMove> waiting, int count, IReadOnlyList<MoveUnderWay> underWay)
    {
        var next = waiting.Take(count).ToList();
        await throttle.LimitAsync(next, underWay);
        var failed = await admin.Reassignments.ReassignAsync(
            next.Select(move => (move.Partition.Id, (IReadOnlyList<int>?)move.Target)),
            keepsFactor: next.TrueForAll(move => move.Target.Count == move.Partition.Replicas.Count)
        );
        foreach (var (partition, (error, reason)) in failed)
        {
            // Somebody has deleted the topic.
            if (error != ErrorCode.UnknownTopicOrPartition)
                throw new AdminException($"{partition}: {reason}.");
        }

        for (var i = 0; i < next.Count; i++)
            waiting.Dequeue();
    }
}
