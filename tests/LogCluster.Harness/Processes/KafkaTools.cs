namespace LogCluster.Harness.Processes;

/// <summary>
/// Apache Kafka's own programs: in a distribution below KAFKA_HOME (bin/kafka-topics.sh), or through a script that takes the program's name
/// (../shared/peers/kafka-4.4/kafka topics).
/// </summary>
public static class KafkaTools
{
    /// <summary>
    /// For Java programs that run only for seconds or minutes: the optimizing compiler would cost more than it saves. They share the
    /// classes that <c>tests/setup/kafka-classes</c> has kept.
    /// </summary>
    public static string QuickStart =>
        "-XX:TieredStopAtLevel=1" + (File.Exists(Classes) ? $" -XX:SharedArchiveFile='{Classes}' -Xlog:disable" : "");

    private static string Classes => Path.Combine(Repository.Root, "artifacts/kafka-4.4-classes.jsa");

    private static readonly string? Home = Environment.GetEnvironmentVariable("KAFKA_HOME");
    private static readonly string[] Scripts =
    [
        Path.Combine(Home ?? "/nowhere", "kafka"),
        Path.GetFullPath(Path.Combine(Repository.Root, "../shared/peers/kafka-4.4/kafka")),
    ];

    /// <summary>The reason why the programs cannot run; null if they can.</summary>
    public static string? Missing { get; } =
        !OnPath("java") ? "java was not found."
        : Find("console-consumer") is null ? "Apache Kafka's programs were not found: set KAFKA_HOME."
        : null;

    public static Tool Run(string program, params string[] args)
    {
        var (file, first) = Find(program)!.Value;
        return new Tool(file, [.. first, .. args]);
    }

    /// <summary>The command that runs a program of a node, <c>server</c> or <c>storage</c>, with a small heap.</summary>
    public static string[] NodeCommand(string program, params string[] args)
    {
        var (file, first) = (Find(program) ?? Find($"{program}-start"))!.Value;
        return ["env", "KAFKA_HEAP_OPTS=-Xmx384m", $"JAVA_TOOL_OPTIONS={QuickStart}", file, .. first, .. args];
    }

    /// <summary>A program that has no script of its own. The libraries are beside the scripts, or in the distribution.</summary>
    public static (string File, string[] Arguments) Class(string name, params string[] args) =>
        ("java", ["-cp", Path.Combine(Path.GetDirectoryName(Scripts.FirstOrDefault(File.Exists)) ?? Home!, "libs", "*"), name, .. args]);

    public static (string File, string[] FirstArguments)? Find(string program)
    {
        if (Scripts.FirstOrDefault(File.Exists) is { } script)
            return (script, [program]);
        var distributed = Path.Combine(Home ?? "/nowhere", "bin", $"kafka-{program}.sh");
        return File.Exists(distributed) ? (distributed, []) : null;
    }

    public static bool OnPath(string program) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':').Any(directory => File.Exists(Path.Combine(directory, program)));
}
