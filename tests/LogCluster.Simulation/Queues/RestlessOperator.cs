using LogCluster.Metadata.Images;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Queues;

/// <summary>Changes the limits, codecs and policies of topics at any moment, until the workload ends. It leaves the lowest limit.</summary>
internal sealed class RestlessOperator(ClusterWorkload workload, string[] sources, string[] targets) : RetryingClient(workload, "operator")
{
    /// <summary>The header that makes a record large.</summary>
    private const string Padding = "padding";

    /// <summary>The values of max.message.bytes of a target. A record without padding fits the lowest.</summary>
    private static readonly int[] Limits = [700, 1_400, 2_100];

    public static int LowestLimitBytes => Limits[0];

    /// <summary>Pads a record with noise, so that it lies near one of the limits, with or without compression.</summary>
    public static TextRecord NearALimit(TextRecord record, Random random) =>
        Pad(
            record,
            string.Concat(Enumerable.Range(0, random.GetItems(Limits, 1)[0] - random.Next(-100, 450)).Select(_ => (char)random.Next(128)))
        );

    /// <summary>Pads a record so that it fits every limit with compression, and none without.</summary>
    public static TextRecord Inflated(TextRecord record) => Pad(record, new('x', 3 * Limits[^1]));

    public static bool MayBeTooLarge(TextRecord record) => record[Padding]?.AsSpan().ContainsAnyExcept('x') == true;

    protected override async Task RunAsync()
    {
        // The ledgers need every record, so the policy only demands keys.
        foreach (var topic in targets)
            await ConfigureAsync(ConfigResource.TopicType, topic, ("min.compaction.lag.ms", int.MaxValue));
        for (; !Shared.IsEnding; await Delay(Random.Next(600)))
        {
            (string Topic, string Key, object Value) change = Random.Next(8) switch
            {
                0 => (Any(sources), "max.message.bytes", Any(10_000, 1_000_000)),
                1 => (Any([.. sources, .. targets]), "compression.type", Any("producer", "gzip", "zstd")),
                2 => (Any(targets), "cleanup.policy", Any("delete", "compact")),
                _ => (Any(targets), "max.message.bytes", Any(Limits)),
            };
            await ConfigureAsync(ConfigResource.TopicType, change.Topic, (change.Key, change.Value));
        }

        foreach (var topic in targets)
            await ConfigureAsync(ConfigResource.TopicType, topic, ("max.message.bytes", LowestLimitBytes));
    }

    private static TextRecord Pad(TextRecord record, string padding) => record with { Headers = [.. record.Headers, (Padding, padding)] };

    private T Any<T>(params T[] values) => values[Random.Next(values.Length)];
}
