using System.Diagnostics;

namespace LogCluster.Harness.Processes;

/// <summary>Apache Kafka's own programs, from KAFKA_HOME or from the download of <c>tests/setup/fetch-kafka</c>.</summary>
public static class KafkaTools
{
    /// <summary>
    /// For Java programs that run only for seconds or minutes: the optimizing compiler would cost more than it saves. They share the
    /// classes that <c>tests/setup/kafka-classes</c> has kept.
    /// </summary>
    public static string QuickStart =>
        "-XX:TieredStopAtLevel=1" + (File.Exists(Classes) ? $" -XX:SharedArchiveFile='{Classes}' -Xlog:disable" : "");

    private static string Classes => Path.Combine(Repository.Root, "artifacts/kafka-4.4-classes.jsa");

    /// <summary>The directory of the scripts <c>kafka</c> and <c>cluster</c>.</summary>
    public static string Scripts => Path.Combine(Repository.Root, "tests/setup/kafka");

    /// <summary>Runs the program that its first argument names.</summary>
    public static string Script => Path.Combine(Scripts, "kafka");

    /// <summary>The directory of the jars; null if Kafka was not found.</summary>
    public static string? Libraries { get; } = FindHome() is { } home ? Path.Combine(home, "libs") : null;

    /// <summary>The reason why the programs cannot run; null if they can.</summary>
    public static string? Missing { get; } =
        !OnPath("java") ? "java was not found."
        : Libraries is null ? "Apache Kafka was not found: set KAFKA_HOME, or run tests/setup/fetch-kafka."
        : null;

    /// <summary>The reason why MirrorMaker 2 cannot run; null if it can.</summary>
    public static string? MirrorMakerMissing =>
        Missing is not null || HasLibrary("connect-mirror") || Environment.GetEnvironmentVariable("MIRROR_MAKER_CLASSPATH") is not null
            ? Missing
            : "This Kafka has no MirrorMaker: set MIRROR_MAKER_CLASSPATH.";

    public static Tool Run(string program, params string[] args) => new(Script, [program, .. args]);

    /// <summary>The command that runs a program of a node, <c>server</c> or <c>storage</c>, with a small heap.</summary>
    public static string[] NodeCommand(string program, params string[] args) =>
        ["env", "KAFKA_HEAP_OPTS=-Xmx384m", $"JAVA_TOOL_OPTIONS={QuickStart}", Script, program, .. args];

    /// <summary>A class or a source file that runs with Kafka's libraries.</summary>
    public static (string File, string[] Arguments) Class(string name, params string[] args) =>
        ("java", ["-cp", $"{Libraries}/*", name, .. args]);

    /// <summary>Not every installation has those of Streams and MirrorMaker.</summary>
    public static bool HasLibrary(string name) => Libraries is not null && Directory.EnumerateFiles(Libraries, $"{name}-*.jar").Any();

    internal static string? FindHome(params string[] args)
    {
        using var script = Process.Start(
            new ProcessStartInfo(Path.Combine(Scripts, "home"), args) { UseShellExecute = false, RedirectStandardOutput = true }
        )!;
        return script.StandardOutput.ReadLine();
    }

    public static bool OnPath(string program) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':').Any(directory => File.Exists(Path.Combine(directory, program)));
}
