using System.Collections.Concurrent;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Admin.Exchanges;

/// <summary>Finds, inspects and changes exchanges, which only LogCluster has. Throws <see cref="AdminException"/>.</summary>
public sealed class ExchangeClient(AdminClient admin)
{
    public const string TypeKey = "exchange.type";
    public const string BindingsKey = "exchange.bindings";
    private const string IdHeaderKey = "exchange.id.header";
    private static readonly string[] SideTopicKeys = ["exchange.alternate.topic", "exchange.deadletter.topic", "exchange.check.topic"];

    /// <summary>The name of the exchange that delays records for a topic.</summary>
    public static string DelaysOf(string topic) => $"{topic}.delayed";

    /// <summary>The exchanges among these topics, or among all.</summary>
    public async Task<List<ExchangeInfo>> FindAsync(IEnumerable<string>? names = null)
    {
        var topics = (await admin.Cluster.DescribeAsync(names)).Topics;
        var configs = (
            await admin.Configs.ReadTopicsAsync(topics.Keys, [TypeKey, BindingsKey, IdHeaderKey, ExchangeSource.Key, .. SideTopicKeys])
        ).ToDictionary(config => (config.Topic, config.Key), config => config.Value);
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
                    SideTopics =
                    [
                        .. SideTopicKeys.Select(key => configs.GetValueOrDefault((topic.Name, key), "")).Where(name => name.Length > 0),
                    ],
                }),
        ];
    }

    public async Task<ExchangeInfo> RequireAsync(string name)
    {
        if (await FindAsync([name]) is [var found])
            return found;
        (await admin.Cluster.DescribeAsync([name])).Require(name);
        // This throws if the user may not see the settings.
        await admin.Configs.ReadAsync(ResourceName.Topic(name), TypeKey);
        var hint = await FindAsync([DelaysOf(name)]) is [] ? "" : $" Did you mean {DelaysOf(name)}?";
        throw new AdminException($"Topic {name} is not an exchange.{hint}");
    }

    /// <summary>Asks the leader of each partition. Needs the permission READ.</summary>
    /// <param name="pendingMax">For each partition.</param>
    /// <param name="id">Lists only the delayed and prepared messages with this id; empty for all.</param>
    public async Task<SortedDictionary<int, ExchangeReport>> ReportAsync(ExchangeInfo exchange, int pendingMax = 0, string id = "")
    {
        var (name, reports) = (exchange.Topic.Name, new ConcurrentDictionary<int, ExchangeReport>());
        await admin.Cluster.Leaders.ForEachAsync(exchange.Topic.Ids, async (leader, partitions) =>
        {
            var request = new DescribeProducersRequest
            {
                PendingMax = pendingMax,
                PendingId = id,
                Topics = [new() { Name = name, PartitionIndexes = [.. partitions.Select(one => one.Partition)] }],
            };
            using var response = await leader.SendAsync(request);
            var byRetry = response.Body.Topics[0].Partitions.ToLookup(answer => answer.ErrorCode.IsRetriable());
            foreach (var answer in byRetry[false])
            {
                answer.ErrorCode.ThrowIfError($"Exchange {name}");
                reports[answer.PartitionIndex] = VersionPrefix.Decode<ExchangeReport>(answer.Exchange)
                    ?? new() { Obstacles = ["a node of Kafka leads a partition, and delivers nothing"] };
            }

            return [.. byRetry[true].Select(answer => (new TopicPartition(name, answer.PartitionIndex), answer.ErrorCode))];
        });
        return new(reports);
    }

    /// <summary>Cancels the messages with this id in these partitions, unless they become due first.</summary>
    public async Task CancelAsync(ExchangeInfo exchange, string id, IEnumerable<int> partitions)
    {
        using var producer = await RecordProducer.CreateAsync(admin.Cluster, exchange.Topic, new());
        RecordHeader[] headers = [RecordHeader.OfText(exchange.IdHeader, id), RecordHeader.OfText(QueueHeaders.Action, "cancel")];
        foreach (var partition in partitions)
            await producer.AppendAsync(partition, admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds(), key: [], value: null, headers);
        await producer.FlushAsync();
    }
}

/// <summary>A topic whose records the cluster delivers to other topics.</summary>
/// <param name="Bindings">Each as TOPIC, or TOPIC:PATTERN.</param>
public sealed record ExchangeInfo(TopicInfo Topic, string Type, IReadOnlyList<string> Bindings, string IdHeader)
{
    public ExchangeSource? Source { get; init; }

    /// <summary>Its alternate, dead-letter and check-back topics.</summary>
    public IReadOnlyList<string> SideTopics { get; init; } = [];

    /// <summary>All topics that it writes to.</summary>
    public IEnumerable<string> Targets => Bindings.Select(binding => binding.Split(':')[0]).Union(SideTopics, StringComparer.Ordinal);
}
