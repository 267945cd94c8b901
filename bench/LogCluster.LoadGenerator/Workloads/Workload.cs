using Confluent.Kafka;

namespace LogCluster.LoadGenerator.Workloads;

/// <summary>
/// A load on a cluster. The names are those of the OpenMessaging benchmark where it has the same load, and follow its pattern otherwise:
/// <c>50p-10c</c> are 50 producers and a group of 10 consumers, and a last <c>10k</c> is the rate. With many topics, each producer here
/// writes to some of them, because two cores cannot run thousands of clients.
/// </summary>
/// <param name="RecordsPerSecond">Of all producers together; 0 for as many as the cluster acknowledges.</param>
internal sealed record Workload(string Name, int RecordsPerSecond)
{
    public static readonly Workload[] All =
    [
        new("1-topic-1-partition-100b", 50_000) { Partitions = 1, RecordBytes = 100 },
        new("1-topic-1-partition-1kb", 50_000) { Partitions = 1 },
        new("1-topic-16-partitions-1kb", 50_000),
        new("1-topic-100-partitions-1kb", 50_000) { Partitions = 100 },
        new("100-topics-1-partitions-1kb-20k", 20_000)
        {
            Topics = 100,
            Partitions = 1,
            Groups = 3,
        },
        new("1k-topic-1kb-4p-4c-10k", 10_000)
        {
            Topics = 1_000,
            Partitions = 1,
            Producers = 4,
            ConsumersPerGroup = 4,
        },
        new("1-topic-16-partitions-1kb-50p-10c-10k", 10_000) { Producers = 50, ConsumersPerGroup = 10 },
        new("max-rate-1-topic-16-partitions-50p-10c-1kb", 0) { Producers = 50, ConsumersPerGroup = 10 },
        new("max-rate-64-topics-1-partition-16p-0c-100b", 0)
        {
            Topics = 64,
            Partitions = 1,
            RecordBytes = 100,
            Producers = 16,
            Groups = 0,
            LingerMs = 5,
        },
        new("max-rate-1k-topics-1-partition-16p-0c-100b", 0)
        {
            Topics = 1_000,
            Partitions = 1,
            RecordBytes = 100,
            Producers = 16,
            Groups = 0,
            LingerMs = 5,
        },
        new("1-topic-16-partitions-1kb-4p-no-linger-2k", 2_000) { Producers = 4, LingerMs = 0 },
        new("1-topic-16-partitions-1kb-random-keys-20k", 20_000) { HasRandomKeys = true },
        new("1-topic-16-partitions-1kb-acks-1", 50_000) { Acks = Acks.Leader },
        new("1-topic-16-partitions-1kb-10-groups-5k", 5_000) { Groups = 10 },
        new("1-topic-16-partitions-1kb-cold-reader-20k", 20_000) { ReadsColdData = true },
        new("1-topic-16-partitions-1kb-retention", 50_000) { RetentionBytes = 4_000_000 },
        // Retention keeps a run of many minutes from filling the disk. A short run does not reach the limit.
        new("1-topic-16-partitions-1kb-keep-2gb", 10_000) { RetentionBytes = 128_000_000 },
        // Segments of a gigabyte, about the default size. The first one is deleted after a minute.
        new("1-topic-1-partition-1kb-keep-2gb", 50_000) { Partitions = 1, RetentionBytes = 2_000_000_000 },
    ];

    /// <summary>The short form: one load for each question that most users have.</summary>
    public static readonly string[] Short =
    [
        "1-topic-1-partition-100b",
        "1-topic-16-partitions-1kb",
        "1-topic-100-partitions-1kb",
        "1k-topic-1kb-4p-4c-10k",
        "1-topic-16-partitions-1kb-50p-10c-10k",
        "max-rate-1-topic-16-partitions-50p-10c-1kb",
    ];

    public int Topics { get; init; } = 1;

    /// <summary>Of each topic.</summary>
    public int Partitions { get; init; } = 16;

    public int RecordBytes { get; init; } = 1_024;

    public int Producers { get; init; } = 1;

    public Acks Acks { get; init; } = Acks.All;

    public int LingerMs { get; init; } = 1;

    public bool HasRandomKeys { get; init; }

    /// <summary>Each group reads all records.</summary>
    public int Groups { get; init; } = 1;

    public int ConsumersPerGroup { get; init; } = 1;

    /// <summary>One more consumer reads old records from the disk meanwhile.</summary>
    public bool ReadsColdData { get; init; }

    /// <summary>The topics' <c>retention.bytes</c>. A segment has half that size. Null means that retention deletes nothing.</summary>
    public int? RetentionBytes { get; init; }

    public static Workload Find(string name) =>
        Array.Find(All, workload => workload.Name == name)
        ?? throw new ArgumentException(
            $"There is no workload {name}. These exist: {string.Join(", ", All.Select(workload => workload.Name))}"
        );
}
