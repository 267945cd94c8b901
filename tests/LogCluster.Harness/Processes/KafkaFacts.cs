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

/// <summary>A test that also needs Kafka 4.3, the release before the one that LogCluster follows.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class FormerKafkaFactAttribute : FactAttribute
{
    public FormerKafkaFactAttribute() =>
        Skip = KafkaTools.Missing ?? (Home is not null ? null : "Apache Kafka 4.3 was not found: set FORMER_KAFKA_HOME.");

    /// <summary>Null if it was not found.</summary>
    public static string? Home { get; } = KafkaTools.FindHome("former");
}

/// <summary>A test that compiles and runs an application of Kafka Streams. It is skipped if that is not possible.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class KafkaStreamsFactAttribute : FactAttribute
{
    public KafkaStreamsFactAttribute() =>
        Skip =
            !KafkaTools.OnPath("javac") ? "javac was not found."
            : !KafkaTools.HasLibrary("kafka-streams") ? "Kafka Streams was not found: set KAFKA_HOME."
            : KafkaTools.Missing;
}
