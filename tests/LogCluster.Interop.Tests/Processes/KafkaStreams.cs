namespace LogCluster.Interop.Processes;

/// <summary>The libraries of Kafka Streams, which not every installation of Kafka's programs has.</summary>
internal static class KafkaStreams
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

/// <summary>A test that compiles and runs an application of Kafka Streams. It is skipped if that is not possible.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class KafkaStreamsFactAttribute : FactAttribute
{
    public KafkaStreamsFactAttribute() =>
        Skip =
            !KafkaTools.OnPath("javac") ? "javac was not found."
            : KafkaStreams.Libraries is null ? "Kafka Streams was not found: set KAFKA_HOME."
            : KafkaTools.Missing;
}
