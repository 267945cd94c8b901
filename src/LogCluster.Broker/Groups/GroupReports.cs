using LogCluster.Broker.Controllers;
using LogCluster.Broker.Partitions;
using LogCluster.Broker.Queues;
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
    private readonly Queueing _queues;
    private readonly PartitionTable _partitions;
    private readonly MetadataCache _metadata;
    private readonly EndOffsets _ends;
    private readonly TimeProvider _time;

    internal GroupReports(
        GroupCoordinator groups,
        Queueing queues,
        PartitionTable partitions,
        MetadataCache metadata,
        EndOffsets ends,
        TimeProvider time
    )
    {
        _groups = groups;
        _queues = queues;
        _partitions = partitions;
        _metadata = metadata;
        _ends = ends;
        _time = time;
    }

    public async Task<ListGroupsResponse> ListAsync() => await _groups.ListGroupsAsync(new ListGroupsRequest());

    /// <summary>
    /// The lag of a group by partition. It reads committed offsets before high watermarks, so no lag is negative. Only partitions that this
    /// node leads have a lag in seconds, and the lag is unknown where the leader does not respond.
    /// </summary>
    public async Task<(ErrorCode Error, IReadOnlyList<PartitionLag> Lags)> LagAsync(string group)
    {
        var listed = await ListAsync();
        if (listed.ErrorCode != ErrorCode.None)
            return (listed.ErrorCode, []);
        if (listed.Groups.Find(known => known.GroupId == group) is not { } found)
            return (ErrorCode.GroupIdNotFound, []);
        var (error, positions) = await PositionsAsync(found);
        var ends = await _ends.FindAsync(positions.Select(position => position.Id));
        return (error, [.. positions.Select(position => WithAge(LagOf(position, ends)))]);
    }

    /// <summary>
    /// The number of groups by state and type, and the progress of the first <paramref name="groupsMax"/> groups by name. Null while groups
    /// are being loaded.
    /// </summary>
    internal async Task<GroupFigures?> FiguresAsync(int groupsMax)
    {
        var listed = await ListAsync();
        if (listed.ErrorCode != ErrorCode.None)
            return null;
        var offsets = new SortedDictionary<string, List<Position>>(StringComparer.Ordinal);
        var active = new SortedDictionary<string, long>(StringComparer.Ordinal);
        foreach (var group in listed.Groups.OrderBy(group => group.GroupId, StringComparer.Ordinal).Take(groupsMax))
        {
            active[group.GroupId] = HasMembers(group.GroupState) ? 1 : 0;
            var (_, positions) = await PositionsAsync(group);
            if (positions.Count > 0)
                offsets[group.GroupId] = positions;
        }

        var ends = await _ends.FindAsync(offsets.Values.SelectMany(positions => positions.Select(position => position.Id)));
        var lags = new SortedDictionary<string, long>(StringComparer.Ordinal);
        foreach (var (group, positions) in offsets)
        {
            if (PartitionLag.TotalOf(positions.Select(position => LagOf(position, ends))) is { } total)
                lags[group] = total;
        }

        var states = listed.Groups.CountBy(group => (group.GroupState, group.GroupType)).ToDictionary();
        var sums = offsets.ToDictionary(group => group.Key, group => SumOf(group.Value), StringComparer.Ordinal);
        return new GroupFigures(states, active, sums, lags);
    }

    /// <summary>At most the largest number: clients may commit any offset.</summary>
    private static long SumOf(List<Position> positions) =>
        positions
            .Select(position => (position.Committed ?? 0) + Math.Max(position.DoneCount, 0))
            .Aggregate(0L, (sum, offset) => offset > long.MaxValue - sum ? long.MaxValue : sum + offset);

    private static bool HasMembers(string state) => state is not ("Empty" or "Dead");

    /// <summary>Every partition of the topics that the group reads, in order; none after an error.</summary>
    private async Task<(ErrorCode Error, List<Position> Positions)> PositionsAsync(ListGroupsResponse.ListedGroup listed)
    {
        var (group, hasMembers) = (listed.GroupId, HasMembers(listed.GroupState));
        if (listed.GroupType == "share")
        {
            var (error, states) = await _queues.StatesOfAsync(group, asked: null);
            return (
                error,
                states.ConvertAll(one => new Position(
                    one.Id,
                    one.State.StartOffset < 0 ? null : one.State.StartOffset,
                    one.State.DoneCount
                ))
            );
        }
        var fetched = await _groups.FetchOffsetsAsync(group, topics: null, requireStable: false);
        if (fetched.ErrorCode != ErrorCode.None)
            return (fetched.ErrorCode, []);
        var committed = new SortedDictionary<TopicPartition, long?>();
        foreach (var topic in fetched.Topics)
        {
            foreach (var partition in topic.Partitions.Where(partition => partition.CommittedOffset >= 0))
                committed[new TopicPartition(topic.Name, partition.PartitionIndex)] = partition.CommittedOffset;
        }

        var read = PartitionLag.TopicsOf(committed.Keys, hasMembers ? await AssignedAsync(group) : []).SelectMany(PartitionsOf);
        return (ErrorCode.None, [.. read.Select(id => new Position(id, committed.GetValueOrDefault(id)))]);
    }

    /// <summary>A share group commits no offsets, so they say nothing about its lag.</summary>
    private async Task<IEnumerable<TopicPartition>> AssignedAsync(string group) =>
        await _groups.SummarizeAsync(group) is { Type: not "share" } summary ? summary.Members.SelectMany(member => member.Partitions) : [];

    private IEnumerable<TopicPartition> PartitionsOf(string topic) =>
        Enumerable.Range(0, _metadata.Current.FindTopic(topic)?.Partitions.Count ?? 0).Select(index => new TopicPartition(topic, index));

    /// <summary>Null if this node does not lead the partition.</summary>
    private Partition? LedHere(TopicPartition id) =>
        _partitions.Find(id.Topic, id.Partition) is { IsLeader: true } partition ? partition : null;

    private static PartitionLag LagOf(Position position, IReadOnlyDictionary<TopicPartition, ReadableOffsets> ends)
    {
        ReadableOffsets? readable = ends.TryGetValue(position.Id, out var found) ? found : null;
        return PartitionLag.Of(position.Id, position.Committed, readable?.Start, readable?.End).Without(position.DoneCount);
    }

    private PartitionLag WithAge(PartitionLag lag)
    {
        if (lag is not { FirstUnreadOffset: { } first, EndOffset: { } end } || LedHere(lag.Partition) is not { } partition)
            return lag;
        var writtenMs = TimestampAt(partition.Log, Math.Max(first, partition.Log.LogStartOffset), end);
        return lag.WithAge(writtenMs, _time.GetUtcNow().ToUnixTimeMilliseconds());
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

    private readonly record struct Position(TopicPartition Id, long? Committed, int DoneCount = 0);
}

/// <summary>
/// The groups of a node in numbers: groups by state and type, and by group whether it has members, the sum of its committed offsets, and
/// its lag in records.
/// </summary>
internal sealed record GroupFigures(
    IReadOnlyDictionary<(string State, string Type), int> States,
    IReadOnlyDictionary<string, long> Active,
    IReadOnlyDictionary<string, long> Committed,
    IReadOnlyDictionary<string, long> LagRecords
);
