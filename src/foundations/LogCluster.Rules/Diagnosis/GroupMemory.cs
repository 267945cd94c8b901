using System.Collections.ObjectModel;
using System.Runtime.InteropServices;
using LogCluster.Core;

namespace LogCluster.Rules.Diagnosis;

/// <summary>The bounded history of a consumer group, used to evaluate its status. Immutable.</summary>
/// <param name="WindowMs">How long a group may stall or lag before its status reflects that.</param>
public sealed record GroupMemory(long WindowMs)
{
    public const int SamplesPerWindow = 8;

    /// <summary>
    /// The number of windows for which joins and record losses are remembered. By default, that covers three restarts at Kubernetes'
    /// longest backoff.
    /// </summary>
    public const int RememberedWindows = 10;

    private const int JoinsMax = 64;

    public IReadOnlyDictionary<TopicPartition, LagTrack> Tracks { get; init; } = ReadOnlyDictionary<TopicPartition, LagTrack>.Empty;

    /// <summary>The recent joins, oldest first.</summary>
    public IReadOnlyList<ClientJoin> Joins { get; init; } = [];

    public long? RebalancingSinceMs { get; init; }

    /// <inheritdoc cref="GroupSample.ResetAtMs"/>
    public long ResetAtMs { get; init; }

    /// <summary>The members that the current rebalance waits for; empty if that is unknown.</summary>
    public string Awaited { get; init; } = "";

    /// <summary>Returns the history with a join added. Threads of one client that start together count once.</summary>
    public GroupMemory After(ClientJoin join) =>
        Joins.Any(earlier => earlier.Client == join.Client && join.AtMs - earlier.AtMs < WindowMs / SamplesPerWindow)
            ? this
            : this with
            {
                Joins = [.. Joins.TakeLast(JoinsMax - 1), join],
            };

    /// <summary>Returns the history with the missed records of a sample that is not periodic, and so says nothing about progress.</summary>
    public GroupMemory WithLossesOf(GroupSample sample)
    {
        var tracks = Tracks.ToDictionary();
        foreach (var partition in sample.Partitions.Where(partition => partition.Lag.MissedCount > 0))
            tracks[partition.Id] = tracks.GetValueOrDefault(partition.Id, LagTrack.Untracked) with
            {
                Loss = new(partition.Lag.MissedCount, sample.AtMs),
            };
        return this with { Tracks = tracks };
    }

    /// <summary>Returns a sample that also counts the remembered losses, which the group has since committed past.</summary>
    public GroupSample WithRememberedLosses(GroupSample sample) =>
        sample with
        {
            Partitions =
            [
                .. sample.Partitions.Select(partition =>
                    partition.Lag.MissedCount == 0 && Tracks.GetValueOrDefault(partition.Id)?.Loss is { } loss
                        ? partition with
                        {
                            Lag = partition.Lag with { MissedCount = loss.Count },
                        }
                        : partition
                ),
            ],
        };

    public GroupMemory After(GroupSample sample)
    {
        var (tracks, forgottenMs) = (
            new Dictionary<TopicPartition, LagTrack>(sample.Partitions.Count),
            sample.AtMs - (RememberedWindows * WindowMs)
        );
        foreach (
            var topic in sample
                .Partitions.Where(partition => partition.Lag.Records is not null)
                .GroupBy(partition => partition.Id.Topic, StringComparer.Ordinal)
        )
        {
            var topicEnd = topic.Sum(partition => partition.EndOffset);
            foreach (var partition in topic)
            {
                var before = Tracks.GetValueOrDefault(partition.Id, LagTrack.Untracked);
                // An operator's reset, skip or undo is not consumption.
                if (sample.ResetAtMs != ResetAtMs && before.Marks is [.., var last] && last.Position != partition.Position)
                    before = LagTrack.Untracked with { Loss = before.Loss };
                var atMs = before.Marks is [] && !before.KeptUp && partition.Lag.Assumed is not null ? StartOfMembers(sample) : sample.AtMs;
                var track = (partition.HasReadable || partition.IsBlocked) switch
                {
                    false => LagTrack.CaughtUp,
                    _ when sample.IsHeld || ExpectedDelay.Covers(sample, partition, WindowMs) => LagTrack.Untracked,
                    _ => before.After(new(atMs, partition.Position, partition.EndOffset, topicEnd), partition.IsBlocked, WindowMs),
                };
                if (before.IsWorkedOff(partition.Position, sample.AtMs, WindowMs))
                    track = track with { WorkedOffAtMs = sample.AtMs };
                else if (track.WorkedOffAtMs is null && sample.AtMs - before.WorkedOffAtMs < WindowMs)
                    track = track with { WorkedOffAtMs = before.WorkedOffAtMs };
                // A consumer that has caught up may stand before the marker of the last transaction.
                var lost =
                    partition.LogStartOffset - partition.Lag.Committed == 1 && before.Marks.Count > 0 ? 1 : partition.Lag.MissedCount;
                var loss = lost > 0 ? new RecordLoss(lost, sample.AtMs) : before.Loss;
                tracks[partition.Id] = loss is null ? track : track with { Loss = loss.AtMs > forgottenMs ? loss : null };
            }
        }

        return this with
        {
            Tracks = tracks,
            ResetAtMs = sample.ResetAtMs,
            Joins = [.. Joins.Where(join => join.AtMs > forgottenMs)],
            RebalancingSinceMs = sample.IsRebalancing ? RebalancingSinceMs ?? sample.AtMs : null,
            Awaited = sample.IsRebalancing ? Awaited : "",
        };
    }

    /// <summary>Returns the time of a join since the previous sample, from which a member without a commit has made no progress.</summary>
    private long StartOfMembers(GroupSample sample) =>
        Joins is [.., var last] ? Math.Clamp(last.AtMs, sample.AtMs - (WindowMs / SamplesPerWindow), sample.AtMs) : sample.AtMs;
}

/// <summary>Records that a client joined its group or triggered a rebalance.</summary>
public sealed record ClientJoin(long AtMs, string Client);

/// <summary>The number of records deleted before the group read them, and the time of the latest observed loss.</summary>
public sealed record RecordLoss(long Count, long AtMs);

/// <summary>The history of a group's progress in one partition. Immutable.</summary>
/// <param name="Marks">
/// The recent samples whose end offset the group has not reached, oldest first. Only the first sample after a commit counts, so rare
/// commits do not distort the rates.
/// </param>
/// <param name="KeptUp">The group had reached the end offset of the sample before the first mark.</param>
public sealed record LagTrack(IReadOnlyList<LagMark> Marks, bool KeptUp)
{
    /// <summary>The empty history, used before a partition's first sample and during intentional delays.</summary>
    public static LagTrack Untracked { get; } = new([], KeptUp: false);

    public static LagTrack CaughtUp { get; } = new([], KeptUp: true);

    /// <inheritdoc cref="PartitionSample.IsBlocked"/>
    public bool IsBlocked { get; init; }

    public long EndOffset { get; init; }

    /// <summary>When the end offset last grew; 0 if it has not since the track began.</summary>
    public long GrownAtMs { get; init; }

    public RecordLoss? Loss { get; init; }

    /// <summary>
    /// The last time the group consumed from a backlog in this partition. Merely keeping up with new records does not count.
    /// </summary>
    public long? WorkedOffAtMs { get; init; }

    internal bool IsWorkedOff(long position, long atMs, long windowMs) =>
        Marks is [.., var last]
        && position > last.Position
        && (position < last.EndOffset || !KeptUp || Marks.Count > 1 || atMs - last.AtMs >= windowMs);

    internal LagTrack After(LagMark now, bool isBlocked, long windowMs)
    {
        var last = Marks is [.., var newest] ? newest : now;
        var wentBack = now.Position < last.Position || now.AtMs < last.AtMs;
        // Without a commit the member may have begun at the end, so time counts only from the next record on.
        var lacksBaseline = last.Position < 0 && (GrownAtMs == 0 || now.Position >= 0);
        if (Marks is [] || isBlocked != IsBlocked || wentBack || lacksBaseline)
            return new([now], KeptUp && Marks.Count == 0)
            {
                IsBlocked = isBlocked,
                EndOffset = now.EndOffset,
                GrownAtMs = (Marks.Count > 0 ? now.EndOffset > EndOffset : KeptUp) ? now.AtMs : 0,
            };
        var grown = now.EndOffset > EndOffset ? this with { EndOffset = now.EndOffset, GrownAtMs = now.AtMs } : this;
        if (now.Position == last.Position)
            return grown;
        // The standstill says nothing about the speed from now on.
        if (now.AtMs - last.AtMs >= windowMs)
            return grown with { Marks = [now], KeptUp = false };
        var ahead = Marks.SkipWhile(mark => mark.EndOffset <= now.Position).ToList();
        var oldest = Math.Max(0, ahead.FindLastIndex(mark => now.AtMs - mark.AtMs >= windowMs));
        return grown with { Marks = [.. ahead.Skip(oldest), now], KeptUp = KeptUp || ahead.Count < Marks.Count };
    }
}

/// <summary>One sample of a <see cref="LagTrack"/>.</summary>
/// <param name="TopicEndOffset">The sum of the end offsets of all the topic's partitions.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct LagMark(long AtMs, long Position, long EndOffset, long TopicEndOffset);
