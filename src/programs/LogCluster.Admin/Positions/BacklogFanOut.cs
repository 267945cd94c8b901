using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Positions;

/// <summary>
/// Spreads a group's backlog over a topic with more partitions. The group is paused meanwhile, so newer records of a key do not overtake.
/// An exchange copies the records, and its <c>exchange.source</c> is the only state: any client can continue after any step. Throws
/// <see cref="AdminException"/>.
/// </summary>
public sealed class BacklogFanOut(AdminClient admin, string group, string topic)
{
    /// <summary>The largest batch of the target. It is generous, because the copies are not compressed.</summary>
    private const int MessageBytesMax = 64 << 20;

    private const string CopierSuffix = ".copier";

    private readonly ExchangeClient _exchanges = new(admin);

    /// <summary>The name of both the fan-out topic and the consumer group that drains it.</summary>
    public string Target { get; } = topic + SuffixOf(group);

    private string ExchangeName => Target + CopierSuffix;

    /// <summary>Throws <see cref="HeldForFanOutException"/> while a fan-out of this group is in progress.</summary>
    internal static async Task RequireNoneAsync(AdminClient admin, string group)
    {
        var read = (await admin.Commits.FetchAsync(group)).Keys.Select(id => id.Topic);
        if (await FindTopicAsync(admin, group, read) is { } fannedOut)
            throw new HeldForFanOutException(group, fannedOut);
    }

    /// <summary>Finds the topic whose fan-out is in progress, among those that a group reads; null if there is none.</summary>
    internal static async Task<string?> FindTopicAsync(AdminClient admin, string group, IEnumerable<string> read)
    {
        var suffix = SuffixOf(group) + CopierSuffix;
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics;
        return read.FirstOrDefault(name => topics.ContainsKey(name + suffix));
    }

    /// <summary>Finds the exchange that copies the backlog; null if no fan-out is in progress.</summary>
    public async Task<ExchangeInfo?> FindAsync() =>
        await _exchanges.FindAsync([ExchangeName]) switch
        {
            [] => null,
            [{ Bindings: [var bound] } exchange]
                when (exchange.Source?.Topic, exchange.Source?.Ranges.Count, bound) == (topic, exchange.Topic.Partitions.Count, Target) =>
                exchange,
            _ => throw new AdminException($"Exchange {ExchangeName} does not copy {topic} to {Target}. Delete it first."),
        };

    /// <summary>Finds the backlog to copy, and throws if there is none.</summary>
    public async Task<ExchangeSource> PlanAsync() =>
        await FindBacklogAsync(isStable: false) is { Count: > 0 } backlog
            ? backlog
            : throw new AdminException($"Group {group} has no backlog in {topic}.");

    /// <summary>
    /// Finds the backlog's offset ranges, up to the last stable offsets. A partition without a commit is included in full.
    /// </summary>
    private async Task<ExchangeSource> FindBacklogAsync(bool isStable)
    {
        await admin.Holds.RequireLogClusterAsync(group);
        if (ExchangeName.Length > TopicClient.NameLengthMax)
            throw new AdminException("The group and topic names are too long to form the fan-out topic name.");
        await RequireNoneAsync(admin, group);
        var description = await admin.Groups.DescribeAsync(group);
        var metadata = await admin.Cluster.DescribeAsync([topic, Target]);
        var logs = await admin.Records.OpenAsync(metadata.Require(topic).Ids);
        var committed = await admin.Commits.FetchAsync(group, isStable);
        if (description.IsQueue)
            throw new AdminException($"{group} is a share group, which needs no fan-out: start more workers.");
        if (!committed.Keys.Any(id => id.Topic == topic))
            throw new AdminException($"Group {group} has no committed offset for {topic}.");
        if (
            metadata.Topics.TryGetValue(Target, out var old)
            && (await admin.Offsets.FindAsync(old.Ids, OffsetClient.Latest)).Values.Any(end => end.Offset > 0)
        )
            throw new AdminException($"Topic {Target} is left from an earlier fan-out. Delete it first.");
        var ranges =
            from end in logs.Ends
            let start = Math.Max(logs.Positions[end.Key], committed.GetValueOrDefault(end.Key).Offset)
            select (start, Math.Max(start, end.Value));
        return new(topic, [.. ranges]);
    }

    /// <summary>Starts the fan-out: creates the target topic, pauses the group, and creates the exchange that copies the backlog.</summary>
    public async Task<ExchangeInfo> BeginAsync(int partitionCount)
    {
        var metadata = await admin.Cluster.DescribeAsync([topic, Target]);
        var replicas = await admin.Reassignments.ReplicationFactorLikeAsync(metadata.Require(topic));
        // Inherited values stay inherited, so that they follow the replication factor and the cluster's settings.
        const sbyte TopicSource = 1;
        var durability = (await admin.Configs.DescribeAsync(ResourceName.Topic(topic), false, "min.insync.replicas", "flush.policy"))
            .Where(setting => setting.ConfigSource == TopicSource)
            .Select(setting => KeyValuePair.Create(setting.Name, setting.Value!))
            .ToList();
        // The records keep their timestamps, which must neither be refused nor expire.
        KeyValuePair<string, string>[] keeping =
        [
            new("cleanup.policy", "delete"),
            new("retention.ms", "-1"),
            new("retention.bytes", "-1"),
            new("max.message.bytes", $"{MessageBytesMax}"),
            new("message.timestamp.type", "CreateTime"),
            new("message.timestamp.before.max.ms", $"{long.MaxValue}"),
            new("message.timestamp.after.max.ms", $"{long.MaxValue}"),
        ];
        if (!metadata.Topics.TryGetValue(Target, out var empty))
            await admin.Topics.CreateAsync(Target, partitionCount, replicas, [.. durability, .. keeping]);
        else if (
            empty.Partitions.Count != partitionCount
            || await admin.Configs.ReadAsync(ResourceName.Topic(Target), "retention.ms") != "-1"
        )
            throw new AdminException($"Topic {Target} exists with other settings. Stop its consumers, and delete it first.");
        var firstCommits = await new FirstCommits(admin, group).PlanAsync(name => name == topic ? new OffsetPosition.Earliest() : null);
        await admin.Commits.FillGapsAsync(group, firstCommits);
        await admin.Holds.HoldAsync(group);
        // Otherwise consumers with auto.offset.reset=latest would skip the backlog.
        await admin.Holds.RequireChangeableAsync(Target);
        await OnceKnownAsync(() =>
            admin.Commits.CommitAsync(
                Target,
                Enumerable.Range(0, partitionCount).ToDictionary(index => new TopicPartition(Target, index), _ => 0L)
            )
        );
        var source = await FindBacklogAsync(isStable: true);
        // Each partition gets a commit, so that any later move of the group shows.
        await MoveGroupAsync(source, range => range.From);
        await admin.Topics.CreateAsync(
            ExchangeName,
            source.Ranges.Count,
            replicas,
            [
                .. durability,
                new(ExchangeClient.TypeKey, "fanout"),
                new(ExchangeClient.BindingsKey, Target),
                new(ExchangeSource.Key, $"{source}"),
                new("retention.ms", "60000"),
                new("segment.bytes", $"{2 * MessageBytesMax}"),
            ]
        );
        await OnceKnownAsync(() => _exchanges.RequireAsync(ExchangeName));
        return await _exchanges.RequireAsync(ExchangeName);
    }

    /// <summary>
    /// Measures the fan-out's progress. Throws if the group's offsets changed or a topic was recreated, because finishing would then skip
    /// or repeat records.
    /// </summary>
    public async Task<FanOutProgress> MeasureAsync(ExchangeInfo exchange)
    {
        // In this order: once nothing is left to copy, the end offsets are final.
        var reports = (await _exchanges.ReportAsync(exchange)).Values;
        var metadata = await admin.Cluster.DescribeAsync([topic, Target]);
        var ends = await admin.Offsets.FindAsync(metadata.Require(Target).Ids, OffsetClient.Latest);
        var (drained, places) = (
            await admin.Commits.FetchAsync(Target),
            (await FindCommitsAsync(exchange.Source!)).Zip(exchange.Source!.Ranges).ToList()
        );
        var progress = new FanOutProgress(
            reports.Sum(report => report.SourceLeft + report.Undelivered),
            reports.Sum(report => report.SourceCopied - report.Undelivered),
            ends.Sum(end => Math.Min(end.Value.Offset, drained.GetValueOrDefault(end.Key).Offset)),
            reports.Sum(report => report.SourceLost),
            reports.SelectMany(report => report.WaitReasons).FirstOrDefault()
        );
        if (reports.Any(report => !report.SourceId.IsZero && report.SourceId != metadata.Require(topic).Id))
            throw Broken($"Topic {topic} was replaced");
        if (progress is { Uncopied: 0, WaitReason: null } && ends.Values.Sum(end => end.Offset) != progress.Copied)
            throw Broken($"Topic {Target} was replaced or written to");
        var isHandedBack = progress.IsDone && places.TrueForAll(place => place.First >= place.Second.To);
        return isHandedBack || places.TrueForAll(place => place.First == place.Second.From)
            ? progress
            : throw Broken($"Group {group} was reset or resumed consuming");

        static AdminException Broken(string fact) => new($"{fact} since the fan-out began.", AdminFault.FanOutBroken);
    }

    /// <summary>
    /// Advances the group past its backlog, and finishes the fan-out. Throws unless <see cref="MeasureAsync"/> confirms that the target is
    /// drained.
    /// </summary>
    public async Task HandBackAsync(ExchangeInfo exchange)
    {
        if (!(await MeasureAsync(exchange)).IsDone)
            throw new AdminException($"Topic {Target} is not drained.");
        await MoveGroupAsync(exchange.Source!, range => range.To);
        await EndAsync(exchange);
    }

    /// <summary>
    /// Resumes the group at its current offsets, and stops copying. The target stays, because its consumers may still run.
    /// </summary>
    public async Task EndAsync(ExchangeInfo exchange)
    {
        await admin.Holds.ReleaseAsync(group);
        (await admin.Topics.DeleteAsync([exchange.Topic]))[0].RequireSuccess();
    }

    /// <summary>Returns the group's committed offset for each range; -1 without a commit.</summary>
    private async Task<List<long>> FindCommitsAsync(ExchangeSource source)
    {
        var committed = await admin.Commits.FetchAsync(group);
        return [.. source.Ranges.Select((_, index) => committed.TryGetValue(new(topic, index), out var own) ? own.Offset : -1)];
    }

    /// <summary>
    /// Advances the group to the offset that <c>offsetOf</c> selects from each backlog range. Offsets never move backwards.
    /// </summary>
    private async Task MoveGroupAsync(ExchangeSource source, Func<(long From, long To), long> offsetOf)
    {
        var commits = await FindCommitsAsync(source);
        var moves = source
            .Ranges.Select(offsetOf)
            .Index()
            .Where(one => commits[one.Index] < one.Item)
            .ToDictionary(one => new TopicPartition(topic, one.Index), one => one.Item);
        if (moves.Count > 0)
            await admin.Holds.RequireChangeableAsync(group);
        await admin.Commits.CommitAsync(group, moves);
    }

    private static string SuffixOf(string group) => $".backlog.{string.Concat(group.Select(InTopicName))}";

    private static string InTopicName(char letter) =>
        char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' or '_' ? $"{letter}" : $"_{(int)letter:x}";

    /// <summary>Retries a call until the brokers know a newly created topic.</summary>
    private async Task OnceKnownAsync(Func<Task> call)
    {
        for (var delay = new RetryDelay(admin.Cluster.Time, admin.Cluster.Timeout); ; await delay.WaitAsync())
        {
            try
            {
                await call();
                return;
            }
            catch (AdminException e) when (e.Error == ErrorCode.UnknownTopicOrPartition && !delay.IsOver)
            {
                // Try again.
            }
        }
    }
}

/// <summary>Thrown when a group cannot be resumed or fanned out because it is paused for a fan-out in progress.</summary>
public sealed class HeldForFanOutException(string group, string topic)
    : AdminException($"Group {group} is paused for a fan-out of {topic}, which you must finish or cancel first.")
{
    public string Group => group;

    public string Topic => topic;
}

/// <summary>The progress of a fan-out, counted in offsets.</summary>
/// <param name="Lost">The offsets that retention deleted before they were copied.</param>
/// <param name="WaitReason">Why the copying waits; null if it does not.</param>
public sealed record FanOutProgress(long Uncopied, long Copied, long Drained, long Lost, string? WaitReason)
{
    public bool IsDone => this is { Uncopied: 0, WaitReason: null } && Drained == Copied;
}
