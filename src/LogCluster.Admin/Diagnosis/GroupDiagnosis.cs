using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;
using LogCluster.Admin.Transactions;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Diagnosis;

/// <summary>
/// Judges groups. A coordinator of LogCluster remembers their past, so one sample is enough. On Apache Kafka this client has to watch them
/// itself. Used by one caller at a time.
/// </summary>
public sealed class GroupDiagnosis(AdminClient admin, CancellationToken cancellation)
{
    /// <summary>Twice the commit interval of Kafka Connect.</summary>
    private static readonly TimeSpan DefaultWindow = TimeSpan.FromMinutes(2);

    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(1);

    private readonly SortedDictionary<string, Watched> _groups = new(StringComparer.Ordinal);

    /// <summary>Worst first. Omits groups that do not exist.</summary>
    /// <param name="observation">
    /// How long to watch the groups that no coordinator remembers. Null watches only those that are behind or rebalancing, until that is
    /// explained.
    /// </param>
    public async Task<List<DiagnosedGroup>> RunAsync(IReadOnlyList<GroupDescription> groups, TimeSpan? observation)
    {
        var (time, window) = (admin.Cluster.Time, observation > TimeSpan.Zero ? observation.Value / 2 : DefaultWindow);
        await SampleAsync(groups, window);
        var startedAt = time.GetTimestamp();
        var limit = observation ?? window + SampleInterval;
        var open = FindUndecided();
        using (
            admin.Cluster.Waits.Begin(() =>
                $"commits of {Excerpt.OfNames(open)}, at most {limit.TotalSeconds:0} s: this cluster does not remember how groups progress"
            )
        )
        {
            for (; open.Count > 0 && time.GetElapsedTime(startedAt) < limit; open = FindUndecided())
            {
                await Task.Delay(SampleInterval, time, cancellation);
                await SampleAsync(await admin.Groups.FindManyAsync(open), window);
            }
        }

        var results = new List<DiagnosedGroup>();
        foreach (var watched in _groups.Values.OrderByDescending(watched => watched.Verdict.Condition))
            results.Add(await ExplainAsync(watched.Verdict));
        return results;

        List<string> FindUndecided() =>
            [
                .. _groups
                    .Where(group =>
                        !group.Value.IsRemembered
                        && (
                            observation is not null
                            || group.Value.Verdict is { Condition: Condition.Behind } or { IsProblem: false, Sample.IsRebalancing: true }
                        )
                    )
                    .Select(group => group.Key),
            ];
    }

    private async Task SampleAsync(IReadOnlyList<GroupDescription> groups, TimeSpan window)
    {
        // The memory must not be newer than the sample.
        var notes = await admin.Notes.OfAsync(groups);
        foreach (var (group, known, taken) in groups.Zip(notes, await TakeAsync(groups)))
        {
            var sample = known is null
                ? taken
                : taken with
                {
                    AtMs = known.NowMs,
                    IsHeld = known.IsPaused,
                    ExpectedDelayMs = known.ExpectedDelayMs,
                };
            var memory = known?.ToMemory()
                ?? _groups.GetValueOrDefault(group.Group)?.WithJoinsOf(sample)
                ?? new((long)window.TotalMilliseconds);
            if (group.Awaited.Any())
                memory = memory with { Awaited = Excerpt.OfNames([.. group.Awaited.Select(member => $"{member}")]) };
            memory = memory.After(sample);
            _groups[group.Group] = new(memory, GroupJudge.Judge(sample, memory), IsRemembered: known is not null);
        }
    }

    private async Task<List<GroupSample>> TakeAsync(IReadOnlyList<GroupDescription> groups)
    {
        var lags = await admin.Lag.MeasureAsync(groups);
        var known = lags.SelectMany(group => group.Partitions).Where(lag => lag.Records is not null).ToLookup(lag => lag.Partition);
        var topics = (await admin.Cluster.DescribeAsync(known.Select(same => same.Key.Topic).Distinct(StringComparer.Ordinal))).Topics;
        var places = topics.Values.SelectMany(topic => topic.Places).Where(place => known.Contains(place.Id)).ToList();
        var starts = await admin.Offsets.FindKnownAsync(places, OffsetClient.Earliest);
        var stableEnds = await admin.Offsets.FindKnownAsync(places, OffsetClient.Latest, isCommittedOnly: true);
        var settings = (await admin.Configs.ReadTopicsAsync(topics.Keys, [.. Retention.Keys])).ToDictionary(
            setting => (setting.Topic, setting.Key),
            setting => setting.Value
        );
        var timestamps = await IfAllowedAsync(admin.Lag.FetchFirstUnreadAsync(known.SelectMany(same => same), stableEnds, cancellation));
        var nowMs = admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds();
        return lags.ConvertAll(group => new GroupSample(
            group.Description.Group,
            nowMs,
            [
                .. group.Description.Members.Select(member => new MemberSample(
                    member.MemberId,
                    MemberSample.ClientOf(member.ClientId, member.Host),
                    member.Partitions ?? []
                )),
            ],
            [.. group.Partitions.Select(lag => SampleOf(lag, group.Offsets.GetValueOrDefault(lag.Partition).Queue))]
        )
        {
            IsRebalancing = group.Description.IsRebalancing,
        });

        PartitionSample SampleOf(PartitionLag lag, QueueState? queue)
        {
            var sample = new PartitionSample(
                lag,
                starts.GetValueOrDefault(lag.Partition).Offset,
                stableEnds.GetValueOrDefault(lag.Partition).Offset
            )
            {
                WaitingCount = queue is null ? null : queue.Waiting ?? 0,
                Retention = Retention.Of(key => settings.GetValueOrDefault((lag.Partition.Topic, key))),
            };
            return timestamps is null
                ? sample
                : sample.WithFirstRecord(
                    timestamps.TryGetValue((lag.Partition, lag.FirstUnreadOffset ?? -1), out var timestampMs) ? timestampMs : null,
                    nowMs
                );
        }
    }

    private async Task<DiagnosedGroup> ExplainAsync(GroupVerdict verdict)
    {
        switch (verdict)
        {
            case { Condition: Condition.OpenTransaction, Partitions: [var worst, ..] }:
                var open = await IfAllowedAsync(admin.OpenTransactions.FindAsync([worst.Sample.Id]));
                return new(verdict, Transaction: open?.MinBy(transaction => transaction.StartOffset));
            case { Condition: Condition.Skewed, Partitions: [var worst, ..] }:
                var keys = await IfAllowedAsync(
                    HeavyKeys.FindAsync(
                        admin,
                        new Dictionary<TopicPartition, long> { [worst.Sample.Id] = worst.Sample.Lag.Records ?? 0 },
                        cancellation
                    )
                );
                return new(verdict, HeaviestKey: keys?.FirstOrDefault());
            default:
                return new(verdict);
        }
    }

    /// <summary>Someone on call may describe everything, but read no records.</summary>
    private static async Task<T?> IfAllowedAsync<T>(Task<T> call)
        where T : class
    {
        try
        {
            return await call;
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            return null;
        }
    }

    private sealed record Watched(GroupMemory Memory, GroupVerdict Verdict, bool IsRemembered)
    {
        public GroupMemory WithJoinsOf(GroupSample sample) =>
            sample
                .Members.ExceptBy(Verdict.Sample.Members.Select(member => member.Id), member => member.Id, StringComparer.Ordinal)
                .Aggregate(Memory, (memory, member) => memory.After(new ClientJoin(sample.AtMs, member.Client)));
    }
}

/// <summary>A verdict, with the transaction or the key behind it if there is one.</summary>
public sealed record DiagnosedGroup(GroupVerdict Verdict, OpenTransaction? Transaction = null, HeavyKey? HeaviestKey = null);
