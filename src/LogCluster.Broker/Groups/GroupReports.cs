using LogCluster.Broker.Partitions;
using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Broker.Groups;

/// <summary>Reports on the groups that this node coordinates, for operators and dashboards. Thread-safe.</summary>
public sealed class GroupReports
{
    private readonly GroupCoordinator _groups;
    private readonly PartitionTable _partitions;
    private readonly EndOffsets _ends;
    private readonly TimeProvider _time;

    internal GroupReports(GroupCoordinator groups, PartitionTable partitions, EndOffsets ends, TimeProvider time)
    {
        _groups = groups;
        _partitions = partitions;
        _ends = ends;
        _time = time;
    }

    public async Task<ListGroupsResponse> ListAsync() => await _groups.ListGroupsAsync(new ListGroupsRequest());

    /// <summary>
    /// The lag of a group by partition. It reads committed offsets before high watermarks, so no lag is negative. Only partitions that this
    /// node leads have a lag in seconds, and those whose leader does not respond have none.
    /// </summary>
    public async Task<(ErrorCode Error, IReadOnlyList<GroupPartitionLag> Lags)> LagAsync(string group)
    {
        var listed = await ListAsync();
        if (listed.ErrorCode != ErrorCode.None)
            return (listed.ErrorCode, []);
        if (!listed.Groups.Exists(known => known.GroupId == group))
            return (ErrorCode.GroupIdNotFound, []);
        var committed = await CommittedAsync(group);
        var ends = await _ends.FindAsync(committed.Offsets.Select(entry => entry.Id));
        return (
            committed.Error,
            [.. committed.Offsets.Select(entry => Lag(entry.Id, entry.Offset, ends.TryGetValue(entry.Id, out var end) ? end : null))]
        );
    }

    /// <summary>
    /// The number of groups by state, and the progress of the first <paramref name="groupsMax"/> groups by name. Null while groups are
    /// being loaded.
    /// </summary>
    internal async Task<GroupFigures?> FiguresAsync(int groupsMax)
    {
        var listed = await ListAsync();
        if (listed.ErrorCode != ErrorCode.None)
            return null;
        var offsets = new SortedDictionary<string, IReadOnlyList<(TopicPartition Id, long Offset)>>(StringComparer.Ordinal);
        var active = new SortedDictionary<string, long>(StringComparer.Ordinal);
        foreach (var group in listed.Groups.OrderBy(group => group.GroupId, StringComparer.Ordinal).Take(groupsMax))
        {
            active[group.GroupId] = group.GroupState is "Empty" or "Dead" ? 0 : 1;
            var committed = await CommittedAsync(group.GroupId);
            if (committed.Error == ErrorCode.None && committed.Offsets.Count > 0)
                offsets[group.GroupId] = committed.Offsets;
        }

        var ends = await _ends.FindAsync(offsets.Values.SelectMany(committed => committed.Select(entry => entry.Id)));
        // A group has no lag while the leader of one of its partitions does not respond; 0 would look healthy.
        var lags = offsets
            .Where(group => group.Value.All(entry => ends.ContainsKey(entry.Id)))
            .ToDictionary(
                group => group.Key,
                group => group.Value.Sum(entry => ends[entry.Id].LagOf(entry.Offset)),
                StringComparer.Ordinal
            );

        var states = new SortedDictionary<string, long>(StringComparer.Ordinal);
        foreach (var group in listed.Groups)
            states[group.GroupState] = states.GetValueOrDefault(group.GroupState) + 1;
        var sums = offsets.ToDictionary(group => group.Key, group => SumOf(group.Value), StringComparer.Ordinal);
        return new GroupFigures(states, active, sums, lags);
    }

    /// <summary>At most the largest number: clients may commit any offset.</summary>
    private static long SumOf(IEnumerable<(TopicPartition Id, long Offset)> committed) =>
        committed.Aggregate(0L, (sum, entry) => entry.Offset > long.MaxValue - sum ? long.MaxValue : sum + entry.Offset);

    private async Task<(ErrorCode Error, IReadOnlyList<(TopicPartition Id, long Offset)> Offsets)> CommittedAsync(string group)
    {
        var committed = await _groups.FetchOffsetsAsync(group, topics: null, requireStable: false);
        if (committed.ErrorCode != ErrorCode.None)
            return (committed.ErrorCode, []);
        var offsets = committed
            .Topics.SelectMany(topic =>
                topic.Partitions.Select(partition =>
                    (Id: new TopicPartition(topic.Name, partition.PartitionIndex), Offset: partition.CommittedOffset)
                )
            )
            .Where(entry => entry.Offset >= 0)
            .OrderBy(entry => entry.Id);
        return (ErrorCode.None, [.. offsets]);
    }

    /// <summary>Null if this node does not lead the partition.</summary>
    private Partition? LedHere(TopicPartition id) =>
        _partitions.Find(id.Topic, id.Partition) is { IsLeader: true } partition ? partition : null;

    private GroupPartitionLag Lag(TopicPartition id, long committed, ReadableOffsets? readable)
    {
        var lag = new GroupPartitionLag(id, committed, readable?.End, readable?.LagOf(committed), LagSeconds: null);
        if (lag.LagRecords == 0)
            return lag with { LagSeconds = 0 };
        if (lag.End is not { } end || LedHere(id) is not { } partition)
            return lag;
        return TimestampAt(partition.Log, Math.Max(committed, partition.Log.LogStartOffset), end) is { } writtenMs and >= 0
            ? lag with
            {
                LagSeconds = Math.Max(0, _time.GetUtcNow().ToUnixTimeMilliseconds() - writtenMs) / 1000.0,
            }
            : lag;
    }

    /// <summary>The timestamp of the first record at or after the offset; null if none can be read.</summary>
    private static long? TimestampAt(PartitionLog log, long offset, long end)
    {
        using var cursor = new LogCursor(log, offset, end);
        while (cursor.MoveNext())
        {
            if (cursor.Header.IsControl)
                continue;
            using var records = new RecordReader(cursor.View);
            while (records.MoveNext())
            {
                if (records.Current.Offset >= offset)
                    return records.Current.TimestampMs;
            }
        }

        return null;
    }
}

/// <summary>The lag of a group in one partition. Null stands for what this node does not know, or a record does not tell.</summary>
public sealed record GroupPartitionLag(TopicPartition Partition, long Committed, long? End, long? LagRecords, double? LagSeconds);

/// <summary>
/// The groups of a node in numbers: groups by state, and by group whether it has members, the sum of its committed offsets, and its lag in
/// records.
/// </summary>
internal sealed record GroupFigures(
    IReadOnlyDictionary<string, long> States,
    IReadOnlyDictionary<string, long> Active,
    IReadOnlyDictionary<string, long> Committed,
    IReadOnlyDictionary<string, long> LagRecords
);
