using System.Globalization;
using Confluent.Kafka.Admin;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.WithKafka;

/// <summary>
/// Random requests of an admin, from a seed, by <c>logctl</c>: it creates, expands, configures and deletes topics. It retries each request
/// through any change of leader, so that the result is known in the end. Not thread-safe.
/// </summary>
internal sealed class AdminLoad(int seed)
{
    private const int DefaultRetentionMs = 604_800_000;
    private const int TopicsPerRequestMax = 3;
    private const string TimeoutSeconds = "5";

    private readonly Random _random = new(seed);
    private readonly SortedDictionary<string, (int Partitions, int RetentionMs)> _topics = new(StringComparer.Ordinal);
    private int _made;

    /// <summary>The expected topics: for each the start of its line from <see cref="DescribeAsync"/>.</summary>
    public IReadOnlyList<string> Expected =>
        [.. _topics.Select(topic => Line(topic.Key, topic.Value.Partitions, $"{topic.Value.RetentionMs}"))];

    /// <summary>The expected number of partitions of each topic.</summary>
    public IReadOnlyDictionary<string, int> Topics => _topics.ToDictionary(topic => topic.Key, topic => topic.Value.Partitions);

    /// <summary>Sends <paramref name="count"/> requests through one broker, one after the other.</summary>
    public async Task RunAsync(string broker, int count)
    {
        for (var i = 0; i < count; i++)
            await StepAsync(broker);
    }

    private Task StepAsync(string broker)
    {
        var any = _topics.Count == 0 ? null : _topics.Keys.ElementAt(_random.Next(_topics.Count));
        switch (_random.Next(10))
        {
            case 0 when any is not null:
                _topics.Remove(any);
                return DoAsync(broker, "UNKNOWN_TOPIC", ["topics", "delete", any, "--execute"]);
            case < 3 when any is not null:
                _topics[any] = _topics[any] with { Partitions = _topics[any].Partitions + 1 };
                return DoAsync(broker, "INVALID_PARTITIONS", ["topics", "alter", any, "--partitions", $"{_topics[any].Partitions}"]);
            case < 6 when any is not null:
                _topics[any] = _topics[any] with { RetentionMs = _random.Next(1, 9) * 10_000_000 };
                return DoAsync(broker, null, ["topics", "alter", any, "--set", $"retention.ms={_topics[any].RetentionMs}", "--execute"]);
            default:
                string[] names = [.. Enumerable.Range(0, _random.Next(1, TopicsPerRequestMax + 1)).Select(_ => $"topic-{seed}-{_made++}")];
                foreach (var name in names)
                    _topics[name] = (1, DefaultRetentionMs);
                return DoAsync(broker, "TOPIC_ALREADY_EXISTS", ["topics", "create", .. names, "--partitions", "1", "--replicas", "1"]);
        }
    }

    /// <summary>
    /// If the response to a request was lost, the broker may have carried it out. Then the next attempt fails with <paramref
    /// name="doneBefore"/>. A first attempt may fail like that too, if the broker does not know the topic yet.
    /// </summary>
    private static async Task DoAsync(string broker, string? doneBefore, string[] args)
    {
        var isInDoubt = false;
        await Wait.ForAsync(
            QuorumText.Logctl(broker, ["--timeout", TimeoutSeconds, .. args]).TryAsync,
            IsDone,
            goal: string.Join(' ', args)
        );

        bool IsDone((int ExitCode, string Output, string Errors) result)
        {
            var isDoneBefore = doneBefore is not null && result.Errors.Contains(doneBefore, StringComparison.Ordinal);
            if (result.ExitCode == 0 || (isInDoubt && isDoneBefore))
                return true;
            isInDoubt |= !isDoneBefore;
            return false;
        }
    }

    /// <summary>Name, number of partitions, retention and replicas of every topic, according to this node.</summary>
    public static async Task<IReadOnlyList<string>> DescribeAsync(string node)
    {
        using var admin = StockClient.Admin(node);
        var topics = admin
            .GetMetadata(Wait.DefaultTimeout)
            .Topics.Where(topic => !topic.Topic.StartsWith("__", StringComparison.Ordinal))
            .OrderBy(topic => topic.Topic, StringComparer.Ordinal)
            .ToList();
        var configs =
            topics.Count == 0
                ? []
                : await admin.DescribeConfigsAsync(
                    topics.Select(topic => new ConfigResource { Type = ResourceType.Topic, Name = topic.Topic })
                );
        var retention = configs.ToDictionary(config => config.ConfigResource.Name, config => config.Entries["retention.ms"].Value);
        return
        [
            .. topics.Select(topic =>
                Line(topic.Topic, topic.Partitions.Count, retention[topic.Topic])
                + string.Join(
                    ' ',
                    topic
                        .Partitions.OrderBy(partition => partition.PartitionId)
                        .Select(partition => $"{partition.PartitionId}:{string.Join('/', partition.Replicas)}")
                )
            ),
        ];
    }

    private static string Line(string topic, int partitions, string retentionMs) =>
        string.Create(CultureInfo.InvariantCulture, $"{topic} {partitions} {retentionMs} ");
}
