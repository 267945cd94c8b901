using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Admin.Positions;

/// <summary>
/// Reads the history of a group's offsets. Commits come from the records of <c>__consumer_offsets</c> that compaction has retained.
/// LogCluster coordinators also store recent resets and deletions, with their callers.
/// </summary>
public sealed class OffsetHistory(AdminClient admin, string group, CancellationToken cancellation)
{
    /// <summary>The maximum timestamp difference between the records of one change.</summary>
    private const int SameChangeMs = 100;

    private const int StepMsMax = 3_000;

    /// <summary>Reads all known resets and deletions, and the last commits, oldest first.</summary>
    /// <returns>Without the permission to read <c>__consumer_offsets</c>, it lacks the commits.</returns>
    public async Task<(List<OffsetChange> Changes, bool HasCommits)> ReadAsync(int commitsMax)
    {
        var (noted, logged) = (await ReadNotedAsync(), new Queue<OffsetChange>());
        try
        {
            await foreach (var change in ReadLoggedAsync())
            {
                if (
                    noted?.Exists(known =>
                        Math.Abs(known.TimeMs - change.TimeMs) < SameChangeMs
                        && known.Moves.Any(move => (move.Partition, move.To) == (change.Moves[0].Partition, change.Moves[0].To))
                    ) != true
                )
                    logged.Enqueue(
                        noted is not null && change.Kind == ChangeKind.Reset ? change with { Kind = ChangeKind.Commit } : change
                    );
                if (logged.Count > commitsMax)
                    logged.Dequeue();
            }
        }
        catch (AdminException e) when (noted is not null && e.Error.IsDenial())
        {
            return (noted, false);
        }

        return ([.. logged.Concat(noted ?? []).OrderBy(change => change.TimeMs)], true);
    }

    /// <summary>
    /// Finds the last offset reset or deletion, excluding deleted topics. Throws <see cref="AdminException"/> unless it can be undone.
    /// </summary>
    internal async Task<OffsetChange> FindUndoableAsync()
    {
        var noted = await ReadNotedAsync();
        var change = (
            noted is null
                ? await ReadLoggedAsync().LastOrDefaultAsync(logged => logged.Kind != ChangeKind.Commit, cancellation)
                : noted.Aggregate((OffsetChange?)null, Join)
        ) ?? throw new AdminException($"No reset or deletion of group {group} is known.");
        if (noted is null && change.Moves.Any(move => move.From is null))
            throw new AdminException(
                $"The offsets of {group} before its last change are unknown: it had none, or Kafka has compacted them."
            );
        if (change.Moves.Count == 0)
            throw new AdminException($"The last change of {group} was too large to store, or has topics that you may not describe.");
        var topics = (
            await admin.Cluster.DescribeAsync(change.Moves.Select(move => move.Partition.Topic).Distinct(StringComparer.Ordinal))
        ).Topics;
        var moves = change
            .Moves.Where(move =>
                topics.TryGetValue(move.Partition.Topic, out var topic) && (move.TopicId.IsZero || move.TopicId == topic.Id)
            )
            .ToList();
        return moves.Count > 0
            ? change with
            {
                Moves = moves,
            }
            : throw new AdminException($"The topics of the last change of {group} were deleted.");
    }

    /// <summary>
    /// Merges two steps of the same offset change, or returns the later change if they are unrelated. A large deletion has several steps,
    /// and an undo may delete before it commits.
    /// </summary>
    private static OffsetChange? Join(OffsetChange? earlier, OffsetChange later)
    {
        var isStep =
            earlier is { Kind: ChangeKind.Deletion }
            && earlier.Caller == later.Caller
            && later.TimeMs - earlier.TimeMs < StepMsMax
            && later.Moves.Count > 0
            && !earlier.Moves.IntersectBy(later.Moves.Select(move => move.Partition), move => move.Partition).Any();
        return isStep ? later with { Moves = [.. earlier!.Moves, .. later.Moves] } : later;
    }

    private async Task<List<OffsetChange>?> ReadNotedAsync() =>
        (await admin.Notes.FetchAsync(group))
            ?.Changes.Select(note => VersionPrefix.Decode<OffsetChangeValue>(note.Value))
            .OfType<OffsetChangeValue>()
            .Select(OffsetChange.Of)
            .ToList();

    /// <summary>
    /// Reads offset changes from <c>__consumer_offsets</c>, merging the records of each request. Omits commits that change no offset.
    /// </summary>
    private async IAsyncEnumerable<OffsetChange> ReadLoggedAsync()
    {
        var (replay, moves) = (new GroupReplay(group), new List<OffsetMove>());
        OffsetChange? open = null;
        await foreach (var record in admin.Records.ReadShardAsync(CoordinatorKind.GroupTopic, group, cancellation))
        {
            if (replay.Apply(record) is not { } change)
                continue;
            if (open is not null && (open.TimeMs, open.Kind, open.Caller) != (change.TimeMs, change.Kind, change.Caller))
            {
                yield return open;
                moves = [];
            }

            moves.AddRange(change.Moves);
            open = change with { Moves = moves };
        }

        if (open is not null)
            yield return open;
    }
}

/// <summary>One commit, reset or deletion of a group's offsets. Immutable.</summary>
/// <param name="Caller">The client that made the change; null if unknown.</param>
public sealed record OffsetChange(long TimeMs, ChangeKind Kind, string? Caller, IReadOnlyList<OffsetMove> Moves, bool IsQueue = false)
{
    internal static OffsetChange Of(OffsetChangeValue noted) =>
        new(
            noted.Timestamp,
            noted.Moves.Exists(move => move.To < 0) ? ChangeKind.Deletion : ChangeKind.Reset,
            noted.Caller,
            noted.Moves.ConvertAll(move => new OffsetMove(
                new(move.Topic, move.Partition),
                move.From < 0 ? null : move.From,
                move.To < 0 ? null : move.To,
                move.Metadata,
                move.TopicId,
                move.LeaderEpoch
            )),
            noted.IsQueue
        );
}

/// <summary>
/// An offset change in one partition. A null offset is absent or unknown. The metadata, topic id and epoch belong to the old offset.
/// </summary>
public sealed record OffsetMove(
    TopicPartition Partition,
    long? From,
    long? To,
    string Metadata = "",
    Uuid TopicId = default,
    int LeaderEpoch = -1
)
{
    internal static OffsetMove Between(IReadOnlyDictionary<TopicPartition, GroupOffset> committed, TopicPartition id, long? to) =>
        new(id, committed.TryGetValue(id, out var known) ? known.Offset : null, to);
}

/// <summary>Why offsets moved.</summary>
public enum ChangeKind
{
    Commit,

    /// <summary>An offset reset. On Apache Kafka, any commit while the group had no members counts as a reset.</summary>
    Reset,
    Deletion,
}
