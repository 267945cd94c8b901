using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Admin.Groups;

/// <summary>Measures consumer lag by fetching the inputs of <see cref="PartitionLag.Of"/> for many groups at once. Thread-safe.</summary>
public sealed class LagClient(
    Cluster cluster,
    GroupClient groupClient,
    CommitClient commitClient,
    OffsetClient offsetClient,
    NotesClient notesClient
)
{
    /// <summary>
    /// Reports the lag of these groups, or of all if none is named. Throws <see cref="AdminException"/> for an unknown group.
    /// </summary>
    /// <param name="isWanted">Selects partitions, and omits groups without one of them. Null for all.</param>
    public async Task<LagReport> ReportAsync(
        IReadOnlyList<string> names,
        CancellationToken cancellation,
        Func<TopicPartition, bool>? isWanted = null
    )
    {
        var (lags, gaps) = await cluster.WithGapsAsync(async () =>
        {
            var groups = await CountAsync(await groupClient.DescribeManyAsync(names, cancellation));
            if (isWanted is not null)
                groups =
                [
                    .. groups
                        .Select(group => group with { Partitions = [.. group.Partitions.Where(lag => isWanted(lag.Partition))] })
                        .Where(group => group.Partitions.Count > 0),
                ];
            return await WithAgesAsync(groups, cancellation);
        });
        return new LagReport(lags, gaps);
    }

    /// <summary>
    /// Measures like <see cref="MeasureAsync"/>, and then asks the coordinators. They count records instead of offsets, and know the
    /// positions in partitions without a commit. Apache Kafka adds nothing.
    /// </summary>
    public async Task<List<GroupLag>> CountAsync(IReadOnlyList<GroupDescription> groups) =>
        [.. (await MeasureAsync(groups)).Zip(await notesClient.WithStatusesAsync(groups), WithNotes)];

    private static GroupLag WithNotes(GroupLag group, GroupNotes? notes)
    {
        var noted = (notes?.Status?.Partitions ?? []).ConvertAll(evidence => evidence.ToLag());
        var counted = noted.Where(lag => lag.Records is not null).ToDictionary(lag => lag.Partition);
        var measured = group.Partitions.Select(lag => lag.Records is null ? lag : counted.GetValueOrDefault(lag.Partition, lag));
        // Only the coordinator knows the topics in which a stopped group has a position, but no commit.
        var inferred = group.Description.IsQueue ? [] : noted;
        return group with
        {
            Partitions = [.. measured.UnionBy(inferred, lag => lag.Partition).OrderBy(lag => lag.Partition)],
            ResetAtMs = notes?.Changes is [.., var last] ? VersionPrefix.Decode<OffsetChangeValue>(last.Value)?.Timestamp : null,
        };
    }

    /// <summary>
    /// Measures the lag of groups in offsets, but not in time, and skips deleted topics. Commits are read before high watermarks, so
    /// records that arrive in between count as lag.
    /// </summary>
    public async Task<List<GroupLag>> MeasureAsync(IReadOnlyList<GroupDescription> groups)
    {
        var commits = await commitClient.OfAsync(groups);
        var metadata = await cluster.DescribeAsync(PartitionLag.TopicsOf(commits.SelectMany(own => own.Keys), groups.SelectMany(Assigned)));
        var places = metadata.Topics.Values.SelectMany(topic => topic.Places).ToList();
        var ends = await offsetClient.FindKnownAsync(places, OffsetClient.Latest);
        var starts = await offsetClient.FindKnownAsync(places.Where(place => ends.ContainsKey(place.Id)), OffsetClient.Earliest);
        return [.. groups.Zip(commits, LagOf)];

        GroupLag LagOf(GroupDescription group, SortedDictionary<TopicPartition, GroupOffset> committed)
        {
            var lags = PartitionLag
                .TopicsOf(committed.Keys, Assigned(group))
                .SelectMany(topic => metadata.Topics.GetValueOrDefault(topic)?.Places ?? [])
                .Select(place =>
                    PartitionLag
                        .Of(
                            place.Id,
                            committed.TryGetValue(place.Id, out var commit) ? commit.KnownOffset : null,
                            commit != GroupOffset.Unknown && starts.TryGetValue(place.Id, out var start) ? start.Offset : null,
                            ends.TryGetValue(place.Id, out var end) ? end.Offset : null
                        )
                        .WithoutPossibleMarker()
                );
            return new GroupLag(
                group,
                [.. lags.Select(lag => lag.Without(lag.Records - committed.GetValueOrDefault(lag.Partition).Queue?.Open ?? 0))]
            )
            {
                Offsets = committed,
            };
        }
    }

    /// <summary>
    /// Returns the partitions assigned to a group's members. Empty for a share group, whose start offsets already list its partitions.
    /// </summary>
    private static IEnumerable<TopicPartition> Assigned(GroupDescription group) =>
        group.IsQueue ? [] : group.Members.SelectMany(member => member.Partitions ?? []);

    private async Task<List<GroupLag>> WithAgesAsync(List<GroupLag> groups, CancellationToken cancellation)
    {
        var timestamps = await FetchFirstUnreadAsync(
            groups.SelectMany(group => group.Partitions),
            stableEnds: null,
            cancellation,
            mayPeek: groups.TrueForAll(group => group.Description.IsQueue)
        );
        var wallClockMs = cluster.Time.WallClockMs();
        return groups.ConvertAll(group => group with { Partitions = [.. group.Partitions.Select(WithAge)] });

        PartitionLag WithAge(PartitionLag lag) =>
            lag.FirstUnreadOffset is { } offset ? lag.WithAge(timestamps.GetValueOrDefault((lag.Partition, offset), -1), wallClockMs) : lag;
    }

    /// <summary>
    /// Fetches the timestamp, in ms, of the first unread record at each group position. Omits positions followed only by transaction
    /// markers. One fetch serves all groups within a megabyte of its offset, and the next fetch skips to the next group.
    /// </summary>
    /// <param name="stableEnds">The last stable offsets, if only committed records count.</param>
    internal async Task<Dictionary<(TopicPartition, long), long>> FetchFirstUnreadAsync(
        IEnumerable<PartitionLag> lags,
        IReadOnlyDictionary<TopicPartition, ListedOffset>? stableEnds,
        CancellationToken cancellation,
        bool mayPeek = false
    )
    {
        var fetcher = new RecordFetcher(
            cluster,
            new FetchSettings
            {
                PartitionBytesMax = 1 << 20,
                MaxWaitMs = 0,
                IsCommittedOnly = stableEnds is not null,
                // A lag without its age is better than none.
                SkipsFailedStorage = stableEnds is null,
            }
        )
        {
            MayPeek = mayPeek,
        };
        var wanted = new Dictionary<TopicPartition, Queue<long>>();
        foreach (var behind in lags.Where(lag => lag.FirstUnreadOffset is not null).GroupBy(lag => lag.Partition))
        {
            wanted[behind.Key] = new(behind.Select(lag => lag.FirstUnreadOffset!.Value).Order());
            fetcher.Positions[behind.Key] = wanted[behind.Key].Peek();
            fetcher.Ends[behind.Key] = stableEnds?.GetValueOrDefault(behind.Key).Offset ?? behind.First().EndOffset!.Value;
        }

        var timestamps = new Dictionary<(TopicPartition, long), long>();
        await foreach (var record in fetcher.ReadAsync(cancellation))
        {
            var offsets = wanted[record.Partition];
            while (offsets.Count > 0 && offsets.Peek() <= record.Offset)
                timestamps[(record.Partition, offsets.Dequeue())] = record.TimestampMs;
            fetcher.Positions[record.Partition] = offsets.Count > 0 ? offsets.Peek() : fetcher.Ends[record.Partition];
        }

        return timestamps;
    }
}

/// <summary>The lag of groups, and why parts of it are unknown.</summary>
public sealed record LagReport(IReadOnlyList<GroupLag> Groups, ClusterGaps Gaps);

/// <summary>A group and its lag in every partition of the topics that it reads, ordered by partition.</summary>
public sealed record GroupLag(GroupDescription Description, IReadOnlyList<PartitionLag> Partitions)
{
    public required IReadOnlyDictionary<TopicPartition, GroupOffset> Offsets { get; init; }

    /// <summary>When an operator last changed the group's offsets; null if never, or if that is unknown.</summary>
    public long? ResetAtMs { get; init; }
}

/// <summary>
/// A group's total lag in records and maximum lag in seconds, over partitions with a position. Null means unknown.
/// </summary>
public sealed record TotalLag(long? Records, double? Seconds)
{
    public static TotalLag Of(IEnumerable<PartitionLag> lags) =>
        new(PartitionLag.TotalOf(lags), lags.Where(lag => lag.HasPosition).Max(lag => lag.LagSeconds));
}
