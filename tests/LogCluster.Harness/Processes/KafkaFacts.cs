using Xunit;

namespace LogCluster.Harness.Processes;

/// <summary>A test that uses Apache Kafka's own programs. It is skipped if they cannot run.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class KafkaToolsFactAttribute : FactAttribute
{
    public KafkaToolsFactAttribute() => Skip = KafkaTools.Missing;
}

/// <summary>Like <see cref="KafkaToolsFactAttribute"/>, with data.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class KafkaToolsTheoryAttribute : TheoryAttribute
{
    public KafkaToolsTheoryAttribute() => Skip = KafkaTools.Missing;
}

/// <summary>A test that starts Apache Kafka with the script <c>cluster</c>. It is skipped if the script is not installed.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class KafkaClusterFactAttribute : FactAttribute
{
    public KafkaClusterFactAttribute() =>
        Skip = KafkaTools.Missing ?? (Directory is null ? "The script that starts Apache Kafka was not found: set KAFKA_HOME." : null);

    /// <summary>The directory of the script; null if it was not found.</summary>
    public static string? Directory { get; } = Find();

    private static string? Find()
    {
        string[] candidates =
        [
            Environment.GetEnvironmentVariable("KAFKA_HOME") ?? "/nowhere",
            Path.GetFullPath(Path.Combine(Repository.Root, "../shared/peers/kafka-4.4")),
        ];
        return Array.Find(candidates, candidate => File.Exists(Path.Combine(candidate, "cluster")));
    }
}

/// <summary>A test that also needs Kafka 4.3, the release before the one that LogCluster follows.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class FormerKafkaFactAttribute : FactAttribute
{
    public FormerKafkaFactAttribute() =>
        Skip = KafkaTools.Missing ?? (File.Exists(Script) ? null : "Apache Kafka 4.3 was not found: set FORMER_KAFKA_HOME.");

    public static string Script { get; } =
        Path.Combine(
            Environment.GetEnvironmentVariable("FORMER_KAFKA_HOME") ?? Path.Combine(Repository.Root, "../shared/peers/kafka"),
            "kafka"
        );
}

/// <summary>A test that compiles and runs an application of Kafka Streams. It is skipped if that is not possible.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class KafkaStreamsFactAttribute : FactAttribute
{
    public KafkaStreamsFactAttribute() =>
        Skip =
            !KafkaTools.OnPath("javac") ? "javac was not found."
            : KafkaStreams.Libraries is null ? "Kafka Streams was not found: set KAFKA_HOME."
            : KafkaTools.Missing;
}
