using System.Diagnostics;
using LogCluster.Cli.Client;
using LogCluster.Cli.Moves.Planning;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Moves;

/// <summary>
/// Carries out moves, some at a time. The controller lets the old replicas of a partition go only when all new ones are in sync, so a move
/// never costs redundancy. It goes on without logctl, and the next run finds it. Used by one command.
/// </summary>
/// <param name="patience">How long all moves may take; null for any time.</param>
internal sealed class MoveExecution(Cluster cluster, MoveThrottle throttle, TimeSpan? patience, CancellationToken cancellation)
{
    /// <summary>Enough to keep all brokers busy, and few enough that each move is soon complete.</summary>
    private const int UnderWayMax = 100;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(10);

    /// <summary>A broker that restarts is back within this time.</summary>
    private static readonly TimeSpan TargetPatience = TimeSpan.FromSeconds(60);

    private readonly long _started = Stopwatch.GetTimestamp();

    /// <summary>The brokers that were out of service at the last check.</summary>
    private HashSet<int> _missing = [];
    private bool _hasBegun;
    private long _checkedAt = Stopwatch.GetTimestamp();
    private long _respondedAt = Stopwatch.GetTimestamp();
    private long _reportedAt = Stopwatch.GetTimestamp();

    /// <summary>
    /// Completes when these moves and the <paramref name="resumed"/> ones of an earlier run are complete. Throws
    /// <see cref="LogctlException"/> with the way to go on when the time is over or the user interrupts it.
    /// </summary>
    public async Task RunAsync(IReadOnlyList<ReplicaMove> moves, IEnumerable<TopicPartition> resumed)
    {
        var waiting = new Queue<ReplicaMove>(moves);
        var own = moves.Select(move => move.Partition.Id).Concat(resumed).ToHashSet();
        using var progress = Progress.Start("partitions moved", own.Count);
        for (var done = 0; done < own.Count; )
        {
            try
            {
                var underWay = await cluster.ListReassignmentsAsync();
                _respondedAt = Stopwatch.GetTimestamp();
                var movingCount = underWay.Count(move => own.Contains(move.Partition));
                var doneBefore = done;
                done = own.Count - waiting.Count - movingCount;
                progress.Add(done - doneBefore);
                Report(done, own.Count);
                if (Stopwatch.GetElapsedTime(_checkedAt) > TargetPatience)
                    await CheckTargetsAsync(underWay.Where(move => own.Contains(move.Partition)));
                // However short the wait, the first moves begin.
                _hasBegun |= movingCount + done > 0;
                var isOverdue = _hasBegun && Stopwatch.GetElapsedTime(_started) > patience;
                if (done < own.Count && (cancellation.IsCancellationRequested || isOverdue))
                {
                    throw new LogctlException(
                        $"{done} of {own.Count} partitions have moved, and {movingCount} are moving. To go on, run the same command again. "
                            + "Running moves continue and stay throttled: "
                            + "logctl partitions moves lists them, and logctl partitions move --cancel stops them."
                    );
                }

                if (waiting.Count > 0 && movingCount <= UnderWayMax / 2)
                    await BeginAsync(waiting, UnderWayMax - movingCount, underWay);
                else if (done < own.Count)
                    await Task.Delay(PollInterval, CancellationToken.None);
            }
            catch (Exception e) when (e is IOException or NoBrokerException && Stopwatch.GetElapsedTime(_respondedAt) < cluster.Timeout)
            {
                // The broker may have stopped. Another one responds, and a move that began twice is the same move.
                await Task.Delay(PollInterval, CancellationToken.None);
            }
        }

        foreach (var some in moves.Select(move => move.Partition.Id).Chunk(UnderWayMax))
            await cluster.ElectLeadersAsync(some);
    }

    /// <summary>Fails when a broker that is to get replicas stays out of service: the command would wait without an end.</summary>
    private async Task CheckTargetsAsync(IEnumerable<MoveUnderWay> moves)
    {
        var missing = (await cluster.DescribeBrokersAsync())
            .Where(broker => broker.IsFenced || !broker.Responds)
            .Select(broker => broker.Info.Id.Value)
            .ToHashSet();
        cluster.Gaps.Take();
        foreach (var move in moves)
        {
            if (move.Adding.Where(id => missing.Contains(id) && _missing.Contains(id)).ToList() is [var id, ..])
                throw new LogctlException(
                    $"Broker {id} is out of service, so {move.Partition} cannot finish its move. "
                        + "Start the broker, or cancel the move: logctl partitions move --help"
                );
        }

        (_missing, _checkedAt) = (missing, Stopwatch.GetTimestamp());
    }

    private async Task BeginAsync(Queue<ReplicaMove> waiting, int count, IReadOnlyList<MoveUnderWay> underWay)
    {
        var next = waiting.Take(count).ToList();
        await throttle.LimitAsync(next, underWay);
        var failed = await cluster.ReassignAsync(
            next.Select(move => (move.Partition.Id, (IReadOnlyList<int>?)move.Target)),
            keepsFactor: true
        );
        foreach (var (partition, (error, reason)) in failed)
        {
            // Somebody has deleted the topic.
            if (error != ErrorCode.UnknownTopicOrPartition)
                throw new LogctlException($"{partition}: {reason}.");
        }

        for (var i = 0; i < next.Count; i++)
            waiting.Dequeue();
    }

    /// <summary>A line now and then for the log of a job; a terminal shows a <see cref="Progress"/>.</summary>
    private void Report(int done, int total)
    {
        if (!Console.IsErrorRedirected || Stopwatch.GetElapsedTime(_reportedAt) < ReportInterval)
            return;
        _reportedAt = Stopwatch.GetTimestamp();
        Console.Error.WriteLine($"{done} of {total} partitions have moved");
    }
}
