namespace LogCluster.Harness.Processes;

/// <summary>The libraries of Kafka Streams, which not every installation of Kafka's programs has.</summary>
public static class KafkaStreams
{
    private static readonly string[] Homes =
    [
        Environment.GetEnvironmentVariable("KAFKA_HOME") ?? "/nowhere",
        Path.Combine(Repository.Root, "../shared/peers/kafka-4.4"),
    ];

    /// <summary>Their directory; null if it was not found.</summary>
    public static string? Libraries { get; } =
        Homes
            .Select(home => Path.Combine(home, "libs"))
            .FirstOrDefault(path => Directory.Exists(path) && Directory.EnumerateFiles(path, "kafka-streams-*.jar").Any());
}
