using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Groups;
using LogCluster.Protocol;

namespace LogCluster.Admin.Queues;

/// <summary>
/// Finds the AMQP queues and other share groups visible to the caller. A null virtual host selects all queues, and an empty name selects
/// only share groups. Throws <see cref="AdminException"/>.
/// </summary>
public sealed class QueueSurvey(AdminClient admin, CancellationToken cancellation)
{
    private readonly ManagementClient _amqp = new(admin.Cluster);

    /// <summary>Lists the queues, sorted by name. Share groups have no rates yet; see <see cref="QueueInfo.WithRatesSince"/>.</summary>
    public async Task<List<QueueInfo>> ListAsync(string? host = null)
    {
        var declared = host is "" ? [] : await _amqp.QueuesAsync(host);
        var bindings = (declared.Count == 0 ? [] : await _amqp.BindingsAsync(host))
            .Where(binding => binding.IsToQueue)
            .ToLookup(binding => (binding.Vhost, binding.Target));
        var listed = (await admin.Groups.ListAsync()).Where(group => group.Type == "share").Select(group => group.Group).ToList();
        var ofDeclared = declared.Select(queue => queue.Group).OfType<string>().ToHashSet(StringComparer.Ordinal);
        var plain = host is null or "" ? await WithoutDeclaredAsync(listed.Where(group => !ofDeclared.Contains(group))) : [];
        // A caller that may describe the cluster gets all groups listed, also those that it may not describe.
        var statuses = await DiagnoseAsync(
            (await admin.Groups.DescribeVisibleAsync([.. listed.Where(ofDeclared.Contains), .. plain])).Groups
        );
        var queues = declared.ConvertAll(queue =>
            InfoOf(queue, [.. bindings[(queue.Vhost, queue.Name)]], statuses.GetValueOrDefault(queue.Group ?? ""))
        );
        foreach (var group in plain.Where(statuses.ContainsKey))
            queues.Add(await InfoOfAsync(statuses[group]));
        return [.. queues.OrderBy(queue => queue.Name, StringComparer.Ordinal).ThenBy(queue => queue.Vhost, StringComparer.Ordinal)];
    }

    /// <summary>Lists the figures of all queues. It does not diagnose AMQP queues, and omits their share consumers.</summary>
    public async Task<List<QueueFigures>> ListFiguresAsync() =>
        [
            .. (await _amqp.QueuesAsync(host: null)).Select(queue => queue.Figures),
            .. (await ListAsync(host: "")).Select(queue => queue.Figures),
        ];

    /// <summary>Returns a queue and its consumers, by queue name or group name. Throws if the name is ambiguous.</summary>
    public async Task<QueueInfo> RequireAsync(string name, string? host = null)
    {
        var hosts = host is null ? await HostsOfAsync(name) : [host];
        if (hosts.Count > 1)
            throw new AdminException(
                $"Several queues have the name {name}. Their virtual hosts are {Excerpt.OfNames([.. hosts.Select(one => $"'{one}'")])}.",
                AdminFault.QueueAmbiguous
            );
        if (hosts is [""] && await FindShareGroupAsync(name) is { } group)
            return group.Declared is { } owner
                ? await RequireAsync(owner.Name, owner.Vhost)
                : await WithLocksAsync(await InfoOfAsync(group));
        if (hosts is not [{ Length: > 0 } only] || await _amqp.FindQueueAsync(only, name) is not { } queue)
            throw new AdminException($"There is no queue {name}, or you lack permission to see it.", AdminFault.QueueUnknown);
        var diagnosed = queue.Group is null ? null : await FindShareGroupAsync(queue.Group);
        return await WithLocksAsync(InfoOf(queue, [.. await _amqp.BindingsAsync(only, name)], diagnosed));
    }

    private static QueueInfo InfoOf(AmqpQueueRow queue, AmqpBindingRow[] bindings, DiagnosedGroup? diagnosed) =>
        new(queue.Vhost, queue.Name, queue.Group, queue.Topic is null ? [] : [queue.Topic], diagnosed)
        {
            Figures = queue.Figures with { Consumers = queue.Figures.Consumers + (diagnosed?.Description.Members.Count ?? 0) },
            Consumers = [.. queue.Consumers, .. MembersOf(diagnosed)],
            Bindings = bindings,
            Arguments = queue.Arguments,
            Policy = queue.Policy,
            MissingExchange = queue.MissingExchange,
            Limit = queue.Limit,
            DefaultPriority = queue.DefaultPriority,
            Subscription = queue.Subscription,
            HasOnlyUnmatched = queue.HasOnlyUnmatched,
            IsUnbound = queue.IsUnbound,
            IsFull = queue.IsFull,
        };

    private static IEnumerable<QueueConsumer> MembersOf(DiagnosedGroup? group) =>
        group?.Description.ToSample(atMs: 0).Members.Select(member => new QueueConsumer(member.Id, member.Client)) ?? [];

    /// <summary>Adds the unacknowledged records of the share group members. They stay unknown unless all leaders report them.</summary>
    private async Task<QueueInfo> WithLocksAsync(QueueInfo queue)
    {
        if (queue.Diagnosed is not { Description.Members.Count: > 0 } group)
            return queue;
        var partitions = group.Lags.Select(lag => lag.Partition).ToList();
        if (await new QueueClient(admin.Cluster).ReadLocksAsync(group.Description.Group, partitions) is not { } locks)
            return queue;
        return queue with { Consumers = [.. queue.Consumers.Select(one => one.Connection is null ? With(one, locks[one.Id]) : one)] };

        static QueueConsumer With(QueueConsumer member, IEnumerable<RecordLocks.Member> held) =>
            member with
            {
                Unacknowledged = held.Sum(one => one.Count),
                OldestDeliverySeconds = held.Max(one => (double?)one.OldestAgeMs) / 1000,
            };
    }

    private async Task<QueueInfo> InfoOfAsync(DiagnosedGroup group)
    {
        var states = (await admin.Commits.OfAsync([group.Description]))[0].Values.Select(offset => offset.Queue).ToList();
        var open = states.TrueForAll(state => state?.Open is not null) ? states.Sum(state => state!.Open) : null;
        var acquired = states.Sum(state => state?.Acquired ?? 0);
        var (name, topics) = (group.Description.Group, group.Lags.Select(lag => lag.Partition.Topic).Distinct(StringComparer.Ordinal));
        // Apache Kafka does not say how many of the open records are acquired.
        var unacknowledged = open is null || group.Notes is null ? (long?)null : acquired;
        return new(Vhost: "", name, name, [.. topics], group)
        {
            Figures = new(open is { } count ? Math.Max(0, count - acquired) : null, unacknowledged, group.Description.Members.Count),
            Consumers = [.. MembersOf(group)],
        };
    }

    /// <summary>
    /// Returns the virtual hosts that have a queue of this name. A match in the default virtual host hides other declared queues.
    /// </summary>
    private async Task<List<string>> HostsOfAsync(string name)
    {
        var named = (await _amqp.QueuesAsync(host: null)).FindAll(queue => queue.Name == name);
        named = named.Find(queue => queue.Vhost == ManagementClient.DefaultHost) is { } usual ? [usual] : named;
        var hosts = named.ConvertAll(queue => queue.Vhost);
        var isOtherGroup =
            named.Count == 0
            || (
                (await admin.Groups.ListAsync()).Any(group => group.Group == name && group.Type == "share")
                && !named.Exists(queue => queue.Group == name)
            );
        return isOtherGroup ? [.. hosts, ""] : hosts;
    }

    private async Task<List<string>> WithoutDeclaredAsync(IEnumerable<string> groups) =>
        [.. groups.Except((await _amqp.StorageWithHiddenAsync()).Select(queue => queue.Group), StringComparer.Ordinal)];

    private async Task<DiagnosedGroup?> FindShareGroupAsync(string name) =>
        (await DiagnoseAsync(await admin.Groups.FindManyAsync([name]).IfAllowedAsync() ?? [])).GetValueOrDefault(name);

    private async Task<Dictionary<string, DiagnosedGroup>> DiagnoseAsync(List<GroupDescription> groups)
    {
        var diagnosed = await new GroupDiagnosis(admin, cancellation).RunAsync(groups.FindAll(group => group.IsQueue), TimeSpan.Zero);
        return diagnosed.ToDictionary(group => group.Description.Group, StringComparer.Ordinal);
    }
}

/// <summary>A snapshot of an AMQP queue or a share group. Immutable.</summary>
/// <param name="Vhost">Empty for a share group that AMQP has not declared.</param>
/// <param name="Group">Null for a temporary queue, which has no topic either.</param>
/// <param name="Diagnosed">Null for a temporary queue, and if the caller may not describe the group.</param>
public sealed record QueueInfo(string Vhost, string Name, string? Group, string[] Topics, DiagnosedGroup? Diagnosed)
{
    public required QueueFigures Figures { get; init; }

    /// <summary>
    /// The queue's consumers. Queue listings omit AMQP consumers; a single queue includes those whose connections the caller may see.
    /// </summary>
    public required QueueConsumer[] Consumers { get; init; }

    public AmqpBindingRow[] Bindings { get; init; } = [];

    /// <summary>The queue arguments, each as NAME=VALUE.</summary>
    public string[] Arguments { get; init; } = [];

    public string? Policy { get; init; }

    /// <summary>The name of the queue's dead-letter exchange if that exchange does not exist; otherwise null.</summary>
    public string? MissingExchange { get; init; }

    internal LengthLimit Limit { get; init; }

    /// <summary>The topic subscription whose messages the queue stores; null for other queues.</summary>
    public SubscriptionRow? Subscription { get; init; }

    /// <inheritdoc cref="AmqpQueueRow.HasOnlyUnmatched"/>
    public bool HasOnlyUnmatched { get; init; }

    /// <inheritdoc cref="AmqpQueueRow.IsUnbound"/>
    public bool IsUnbound { get; init; }

    /// <inheritdoc cref="AmqpQueueRow.IsFull"/>
    public bool IsFull { get; init; }

    /// <inheritdoc cref="AmqpQueueRow.DefaultPriority"/>
    public byte DefaultPriority { get; init; }

    public bool IsDeclared => Vhost.Length > 0;

    /// <summary>Returns a copy with throughput calculated from an earlier sample, because nodes do not meter share groups.</summary>
    public QueueInfo WithRatesSince(QueueInfo? former)
    {
        if (IsDeclared || (Totals, former?.Totals) is not ({ } now, { } before) || now.AtMs <= before.AtMs)
            return this;
        return this with
        {
            Figures = Figures with { PublishRate = Rate(now.Written - before.Written), AckRate = Rate(now.Done - before.Done) },
        };

        double Rate(long count) => Math.Round(Math.Max(0, count) * 1000.0 / (now.AtMs - before.AtMs), 1);
    }

    /// <summary>Returns the name of the queue's share group. Throws <see cref="AdminException"/> for a temporary queue.</summary>
    public string RequireGroup() =>
        Group
        ?? throw new AdminException($"The queue {Name} is temporary, so it has no log. It can only be published to, purged and deleted.");

    /// <summary>
    /// Returns the topic that stores the queue's messages. Throws <see cref="AdminException"/> unless the queue has exactly one topic.
    /// </summary>
    public string RequireTopic() =>
        Topics is [var only]
            ? only
            : throw new AdminException($"The queue {RequireGroup()} reads {Plural.Of(Topics.Length, "topic")}, not one.");

    /// <summary>
    /// Returns the partition with the given index, or by default the partition with the worst status. Throws <see cref="AdminException"/>
    /// if no matching partition has pending messages.
    /// </summary>
    public TopicPartition RequireOpenPartition(int? index = null)
    {
        var group = RequireGroup();
        var partitions = Diagnosed?.Status.Partitions
            ?? throw new AdminException($"You lack permission to describe group {group} of the queue {Name}.")
            {
                Error = ErrorCode.GroupAuthorizationFailed,
            };
        return partitions
            .FirstOrDefault(one => one.Sample.Lag.Records > 0 && one.Sample.Id.Partition == (index ?? one.Sample.Id.Partition))
            ?.Sample.Id
            ?? throw new AdminException($"The queue {Name} has no message{(index is null ? "" : $" in partition {index}")}.");
    }

    private (long AtMs, long Written, long Done)? Totals =>
        Diagnosed?.Status.Sample is { } sample && sample.Partitions.All(one => one.Lag.Records is not null)
            ? (
                sample.AtMs,
                sample.Partitions.Sum(one => one.EndOffset),
                sample.Partitions.Sum(one => one.EndOffset - one.Lag.Records!.Value)
            )
            : null;
}
