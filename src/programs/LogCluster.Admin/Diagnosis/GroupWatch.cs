using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Diagnosis;

/// <summary>
/// Derives group statuses by sampling, for coordinators that report no status (Apache Kafka). Used by one caller, once.
/// </summary>
internal sealed class GroupWatch(AdminClient admin, CancellationToken cancellation)
{
    /// <summary>How long a group may make no progress before it is reported: twice the commit interval of Kafka Connect.</summary>
    private static readonly TimeSpan DefaultWindow = TimeSpan.FromMinutes(2);

    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(1);

    private readonly SortedDictionary<string, Watched> _groups = new(StringComparer.Ordinal);

    /// <summary>
    /// The offset from monotonic to wall-clock time. It is fixed at the start, so that a clock step does not look like a stall.
    /// </summary>
    private readonly long _wallClockAtZeroMs = admin.Cluster.Time.WallClockMs() - admin.Cluster.Time.MonotonicMs();

    /// <inheritdoc cref="GroupDiagnosis.RunAsync"/>
    public async Task<IEnumerable<DiagnosedGroup>> RunAsync(
        List<(GroupDescription Description, GroupNotes? Notes)> groups,
        TimeSpan? observation
    )
    {
        var time = admin.Cluster.Time;
        var window = observation > TimeSpan.Zero ? observation.Value / 2 : DefaultWindow;
        var limit = observation ?? window + SampleInterval;
        var notes = groups.ToDictionary(group => group.Description.Group, group => group.Notes, StringComparer.Ordinal);
        await SampleAsync([.. groups.Select(group => group.Description)], notes, window);
        var startedAt = time.GetTimestamp();
        var open = FindUndecided();
        using var notice = admin.Cluster.Waits.Begin(() =>
            $"commits of {Excerpt.OfNames(open)}, at most {limit.TotalSeconds:0} s: this cluster does not track group progress"
        );
        for (; open.Count > 0 && time.GetElapsedTime(startedAt) < limit; open = FindUndecided())
        {
            await Task.Delay(SampleInterval, time, cancellation);
            await SampleAsync(await admin.Groups.FindManyAsync(open), notes, window);
        }

        return _groups.Values.Select(watched => watched.Result);

        List<string> FindUndecided() =>
            [
                .. _groups.Keys.Where(name =>
                    observation is not null
                    || _groups[name].Result.Status is { Condition: Condition.Behind } or { IsProblem: false, Sample.IsRebalancing: true }
                ),
            ];
    }

    private async Task SampleAsync(IReadOnlyList<GroupDescription> groups, Dictionary<string, GroupNotes?> notes, TimeSpan window)
    {
        foreach (var (group, taken) in groups.Zip(await TakeAsync(groups)))
        {
            var known = notes[group.Group];
            var sample = taken with { IsHeld = known is { IsHoldEffective: true }, ExpectedDelayMs = known?.ExpectedDelayMs ?? 0 };
            var before = _groups.GetValueOrDefault(group.Group)?.WithJoinsOf(sample)
                ?? new(known?.WindowMs ?? (long)window.TotalMilliseconds);
            var memory = before.After(sample);
            _groups[group.Group] = new(memory, new(group, known, GroupEvaluator.Judge(sample, memory)));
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
        var queued = lags.Where(group => group.Description.IsQueue)
            .SelectMany(group => group.Partitions)
            .Select(lag => lag.Partition.Topic);
        var defaults = await admin.Configs.ReadDefaultRetentionsAsync(queued.Intersect(topics.Keys, StringComparer.Ordinal));
        var timestamps = await admin.Lag.FetchFirstUnreadAsync(known.SelectMany(same => same), stableEnds, cancellation).IfAllowedAsync();
        var wallClockMs = _wallClockAtZeroMs + admin.Cluster.Time.MonotonicMs();
        return lags.ConvertAll(group =>
            group.Description.ToSample(wallClockMs) with
            {
                Partitions = [.. group.Partitions.Select(lag => SampleOf(lag, group.Offsets.GetValueOrDefault(lag.Partition).Queue))],
            }
        );

        PartitionSample SampleOf(PartitionLag lag, QueueState? queue)
        {
            var retention = Retention.Of(key => settings.GetValueOrDefault((lag.Partition.Topic, key))) with
            {
                IsDefault = defaults.ContainsKey(lag.Partition.Topic),
            };
            var sample = new PartitionSample(
                lag,
                starts.GetValueOrDefault(lag.Partition).Offset,
                stableEnds.GetValueOrDefault(lag.Partition).Offset
            )
            {
                WaitingCount = queue is null ? null : queue.Waiting ?? 0,
                // Kafka reports no waiting records, and its retention does not wait.
                Retention = retention.For(isQueue: queue?.Waiting is not null),
            };
            return timestamps is null
                ? sample
                : sample.WithFirstRecord(
                    timestamps.TryGetValue((lag.Partition, lag.FirstUnreadOffset ?? -1), out var timestampMs) ? timestampMs : null,
                    wallClockMs
                );
        }
    }

    private sealed record Watched(GroupMemory Memory, DiagnosedGroup Result)
    {
        public GroupMemory WithJoinsOf(GroupSample sample) =>
            sample
                .Members.ExceptBy(Result.Status.Sample.Members.Select(member => member.Id), member => member.Id, StringComparer.Ordinal)
                .Aggregate(Memory, (memory, member) => memory.After(new ClientJoin(sample.AtMs, member.Client)));
    }
}
