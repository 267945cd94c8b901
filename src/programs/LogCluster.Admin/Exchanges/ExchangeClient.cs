using System.Collections.Concurrent;
using System.Text.Json.Serialization;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;

namespace LogCluster.Admin.Exchanges;

/// <summary>Finds, inspects and changes exchanges, which only LogCluster has. Throws <see cref="AdminException"/>.</summary>
public sealed class ExchangeClient(AdminClient admin)
{
    public const string TypeKey = TopicKinds.ExchangeTypeKey;
    public const string BindingsKey = "exchange.bindings";
    public const string DeadLetterKey = "exchange.deadletter.topic";
    private const string IdHeaderKey = "exchange.id.header";
    internal static readonly string[] SideTopicKeys = ["exchange.alternate.topic", DeadLetterKey, "exchange.check.topic"];

    /// <summary>The name of the exchange that delays records for a topic.</summary>
    public static string DelaysOf(string topic) => $"{topic}.delayed";

    /// <summary>Returns the exchanges among the named topics, or all exchange topics if <c>names</c> is null.</summary>
    public async Task<List<ExchangeInfo>> FindAsync(IEnumerable<string>? names = null)
    {
        var topics = (await admin.Cluster.DescribeAsync(names)).Topics;
        var settings = await admin.Configs.ReadTopicsAsync(
            topics.Keys,
            [.. TopicKinds.MarkerKeys, BindingsKey, IdHeaderKey, ExchangeSource.Key, .. SideTopicKeys]
        );
        var configs = settings.ToDictionary(config => (config.Topic, config.Key), config => config.Value);
        var kinds = ClassifiedTopic.From(settings).ToDictionary(topic => topic.Name, topic => topic.Kind, StringComparer.Ordinal);
        return
        [
            .. topics
                .Values.Where(topic => configs.ContainsKey((topic.Name, TypeKey)))
                .Select(topic => new ExchangeInfo(
                    topic,
                    configs[(topic.Name, TypeKey)],
                    configs
                        .GetValueOrDefault((topic.Name, BindingsKey), "")
                        .Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries),
                    configs.GetValueOrDefault((topic.Name, IdHeaderKey), QueueHeaders.MessageId)
                )
                {
                    Source = ExchangeSource.Parse(configs.GetValueOrDefault((topic.Name, ExchangeSource.Key))),
                    IsManaged = kinds[topic.Name] == TopicKind.RocketMqDelay,
                    IsOfQueue = kinds[topic.Name].IsOfQueue(),
                    SideTopics =
                    [
                        .. SideTopicKeys.Select(key => configs.GetValueOrDefault((topic.Name, key), "")).Where(name => name.Length > 0),
                    ],
                }),
        ];
    }

    /// <summary>Lists AMQP exchanges and exchange topics by name. A delayed AMQP exchange and its topic form one entry.</summary>
    public async Task<List<ListedExchange>> ListAsync()
    {
        var topics = (await FindAsync()).ToDictionary(exchange => exchange.Topic.Name, StringComparer.Ordinal);
        var declared = await new ManagementClient(admin.Cluster).ExchangesAsync();
        var plain = topics.Keys.Except(declared.Select(exchange => exchange.Topic).OfType<string>(), StringComparer.Ordinal);
        return
        [
            .. declared
                .Select(one => new ListedExchange(one.Name, one, topics.GetValueOrDefault(one.Topic ?? "")))
                .Concat(plain.Select(name => new ListedExchange(name, Declared: null, topics[name])))
                .OrderBy(exchange => exchange.Name, StringComparer.Ordinal),
        ];
    }

    /// <summary>Finds an exchange topic by its topic name or delayed AMQP exchange name, and throws if none exists.</summary>
    public async Task<ExchangeInfo> RequireAsync(string name)
    {
        if (await FindAsync([name]) is [var found])
            return found;
        var declared = (await new ManagementClient(admin.Cluster).ExchangesAsync()).FindAll(exchange => exchange.Name == name);
        if (declared is [{ Topic: { } topic }] && await FindAsync([topic]) is [var delays])
            return delays;
        if (declared.Count > 0)
            throw new AdminException($"{name} is an AMQP exchange, so it has no single topic with pending messages.");
        await admin.Cluster.RequireTopicAsync(name);
        // This throws if the user may not see the settings.
        await admin.Configs.ReadAsync(ResourceName.Topic(name), TypeKey);
        var hint = await FindAsync([DelaysOf(name)]) is [] ? "" : $" Did you mean {DelaysOf(name)}?";
        throw new AdminException($"Topic {name} is not an exchange.{hint}");
    }

    /// <summary>Requests an exchange report from the leader of each partition. Needs the permission READ.</summary>
    /// <param name="pendingMax">The maximum number of pending messages to list per partition.</param>
    /// <param name="id">Lists only the delayed and prepared messages with this id; empty for all.</param>
    internal async Task<SortedDictionary<int, ExchangeReport>> ReportAsync(ExchangeInfo exchange, int pendingMax = 0, string id = "")
    {
        var (name, reports) = (exchange.Topic.Name, new ConcurrentDictionary<int, ExchangeReport>());
        await admin.Cluster.Leaders.ForEachAsync(exchange.Topic.Ids, async (leader, partitions) =>
        {
            var request = new DescribeExchangeRequest
            {
                Topic = name,
                Partitions = [.. partitions.Select(one => one.Partition)],
                PendingMax = pendingMax,
                PendingId = id,
            };
            var result = await leader.Rpc.CallAsync(RpcCalls.DescribeExchange, request);
            if (result.Code == ErrorCode.UnsupportedVersion)
            {
                foreach (var index in request.Partitions)
                    WaitReason
                        .Other("an Apache Kafka broker leads a partition, and cannot deliver its messages")
                        .AddTo(reports[index] = new());
                return [];
            }

            result.Code.ThrowIfError($"Exchange {name}");
            var byRetry = result.Response!.Partitions.ToLookup(partition => partition.ErrorCode.IsRetriable());
            foreach (var partition in byRetry[false])
            {
                partition.ErrorCode.ThrowIfError($"Exchange {name}");
                reports[partition.Index] = VersionPrefix.DecodeRecord<ExchangeReport>(partition.Report, out _);
            }

            return [.. byRetry[true].Select(partition => (new TopicPartition(name, partition.Index), partition.ErrorCode))];
        });
        return new(reports);
    }

    /// <summary>Sums up the reports of all partitions, and lists the next pending messages.</summary>
    /// <param name="id">Lists only the delayed and prepared messages with this id; empty for all.</param>
    public async Task<ExchangeStatus> DescribeAsync(ExchangeInfo exchange, int pendingMax = 0, string id = "")
    {
        var byPartition = await ReportAsync(exchange, pendingMax, id);
        var reports = byPartition.Values;
        return new(
            reports.Sum(report => report.Delayed),
            // A node counts the messages in doubt among the prepared ones, too.
            reports.Sum(report => report.Prepared - report.InDoubt),
            reports.Sum(report => report.InDoubt),
            reports.Sum(report => report.Undelivered),
            reports.Max(report => report.LateMs),
            [.. reports.SelectMany(report => report.WaitReasons).Distinct(StringComparer.Ordinal)],
            [.. PendingMessage.Of(byPartition).Take(pendingMax)]
        )
        {
            OwnerlessCrons = reports.Sum(report => report.OwnerlessCrons),
            WaitReasons = [.. reports.SelectMany(WaitReason.AllOf).Distinct()],
            LastRejection = reports.MaxBy(report => report.RejectedAtMs) is { RejectionReason.Length: > 0 } last
                ? new(last.RejectedAtMs, last.RejectionReason)
                : null,
        };
    }

    /// <summary>Reads the message counters of an exchange topic; null if the caller lacks READ, or a partition reports none.</summary>
    public async Task<ExchangeCounters?> CountAsync(ExchangeInfo exchange)
    {
        // The console polls this, which must neither wait for an election nor fill the audit log with denials.
        var allowed = await new PermissionClient(admin.Cluster).ListAsync(PermissionScope.Topic, exchange.Topic.Name, host: "");
        if (allowed?.Contains(AclOperation.Read) != true || exchange.Topic.Partitions.Any(partition => partition.Leader.Value < 0))
            return null;
        var reports = (await ReportAsync(exchange)).Values;
        return reports.Count == exchange.Topic.Partitions.Count && reports.All(report => report.Received >= 0)
            ? new(admin.Cluster.Time.MonotonicMs(), reports.Sum(report => report.Received), reports.Sum(report => report.Delivered))
            : null;
    }

    /// <summary>Creates an exchange with the highest replication factor among its targets, and returns its settings.</summary>
    public async Task<Dictionary<string, string>> CreateAsync(
        string name,
        string type,
        string[] bindings,
        int? partitions,
        IEnumerable<KeyValuePair<string, string>> config,
        bool validateOnly = false
    )
    {
        var widest = (await RequireTargetsAsync(bindings)).MaxBy(topic => topic.Partitions.Min(partition => partition.Replicas.Count));
        var replicas = widest is null ? null : await admin.Reassignments.ReplicationFactorLikeAsync(widest);
        var settings = new Dictionary<string, string>(StringComparer.Ordinal)
        {
            [TypeKey] = type,
            [BindingsKey] = string.Join(',', bindings),
        };
        foreach (var (key, value) in config)
            settings[key] = value;
        await admin.Topics.CreateAsync(name, partitions, replicas, settings, validateOnly);
        return settings;
    }

    /// <summary>Adds bindings to existing topics, or removes bindings that the exchange has.</summary>
    public async Task ChangeBindingsAsync(string name, string[] bindings, bool adds, bool validateOnly = false)
    {
        var exchange = await RequireAsync(name);
        if (exchange.Topic.Name != name)
            throw new AdminException($"{name} is an AMQP exchange. Change its bindings with an AMQP client or the management API.");
        if (adds)
            await RequireTargetsAsync(bindings);
        else if (bindings.Except(exchange.Bindings, StringComparer.Ordinal).FirstOrDefault() is { } unknown)
            throw new AdminException($"Exchange {name} has no binding {unknown}. It has: {string.Join(' ', exchange.Bindings)}");
        var operation = adds ? ConfigChange.AppendOperation : ConfigChange.SubtractOperation;
        await admin.Configs.ApplyAsync(ResourceName.Topic(name), [new(BindingsKey, operation, string.Join(',', bindings))], validateOnly);
    }

    /// <summary>Writes an action record for an id to each partition that contains one of these messages.</summary>
    internal async Task InstructAsync(ExchangeInfo exchange, string action, string id, IEnumerable<PendingMessage> messages)
    {
        using var producer = await RecordProducer.CreateAsync(admin.Cluster, exchange.Topic, new());
        RecordHeader[] headers = [RecordHeader.OfText(exchange.IdHeader, id), RecordHeader.OfText(QueueHeaders.Action, action)];
        foreach (var partition in messages.Select(message => message.Partition).Distinct())
            await producer.AppendAsync(partition, admin.Cluster.Time.WallClockMs(), key: [], value: null, headers);
        await producer.FlushAsync();
    }

    /// <summary>
    /// Describes the binding targets, and throws if one is missing. A node would accept a missing target, but it is probably a typo.
    /// </summary>
    private async Task<List<TopicInfo>> RequireTargetsAsync(string[] bindings)
    {
        var names = bindings.SelectMany(list => list.Split(','), (_, binding) => ExchangeInfo.TargetOf(binding)).ToList();
        return names.ConvertAll((await admin.Cluster.DescribeAsync(names)).Require);
    }
}

/// <summary>The received records and delivered copies of an exchange at a monotonic time. A failover resets the counters.</summary>
public sealed record ExchangeCounters(long AtMs, long Received, long Delivered)
{
    /// <summary>Returns the messages per second since an earlier sample; null without a sample, or if a counter has decreased.</summary>
    public (double In, double Out)? RatesSince(ExchangeCounters? former) =>
        former is not null && AtMs - former.AtMs is > 0 and var elapsedMs && Received >= former.Received && Delivered >= former.Delivered
            ? ((Received - former.Received) * 1000.0 / elapsedMs, (Delivered - former.Delivered) * 1000.0 / elapsedMs)
            : null;
}

/// <summary>The messages of an exchange by state. Each message counts in one state only.</summary>
/// <param name="Prepared">Half messages that wait for a decision, before their first check-back.</param>
/// <param name="InDoubt">Half messages that are still undecided after a check-back.</param>
/// <param name="Undelivered">Messages that are due. Each counts once for each of its targets.</param>
public sealed record ExchangeStatus(
    long Delayed,
    long Prepared,
    long InDoubt,
    long Undelivered,
    long LateMs,
    List<string> Obstacles,
    List<PendingMessage> Pending
)
{
    /// <summary>The <see cref="Obstacles"/> with their codes.</summary>
    [JsonIgnore]
    public List<WaitReason> WaitReasons { get; internal init; } = [];

    /// <summary>The last record that the exchange has rejected since its leaders started; null if there is none.</summary>
    [JsonIgnore]
    public RecordRejection? LastRejection { get; internal init; }

    /// <summary>The number of recurring cron messages that have no owner for the authorizer to check.</summary>
    internal long OwnerlessCrons { get; init; }
}

/// <summary>A message that an exchange has not delivered yet, with the time of its delivery or next check-back.</summary>
public sealed record PendingMessage(int Partition, long Offset, string State, long DueMs, string? Id, string? Key)
{
    internal static List<PendingMessage> Of(SortedDictionary<int, ExchangeReport> reports) =>
        [
            .. from report in reports
            from one in report.Value.Pending
            orderby one.DueMs
            select new PendingMessage(report.Key, one.Offset, one.State, one.DueMs, one.Id, one.Key),
        ];
}

/// <summary>An exchange of AMQP, an exchange topic, or both: a delayed exchange keeps its messages in a topic.</summary>
public sealed record ListedExchange(string Name, AmqpExchangeRow? Declared, ExchangeInfo? Topic);

/// <summary>A topic whose records the cluster delivers to other topics.</summary>
/// <param name="Bindings">Each as TOPIC, or TOPIC:PATTERN.</param>
public sealed record ExchangeInfo(TopicInfo Topic, string Type, IReadOnlyList<string> Bindings, string IdHeader)
{
    public ExchangeSource? Source { get; init; }

    /// <summary>The alternate, dead-letter and check-back topics of the exchange.</summary>
    public IReadOnlyList<string> SideTopics { get; init; } = [];

    /// <summary>Whether the cluster manages the exchange for RocketMQ clients. Its only target is the topic that it belongs to.</summary>
    internal bool IsManaged { get; init; }

    /// <summary>Whether the topic stores the pending messages of a delayed AMQP exchange.</summary>
    internal bool IsOfQueue { get; init; }

    /// <summary>All topics that the exchange writes to.</summary>
    public IEnumerable<string> Targets => Bindings.Select(TargetOf).Union(SideTopics, StringComparer.Ordinal);

    internal static string TargetOf(string binding) => binding.Split(':')[0].Trim();
}
