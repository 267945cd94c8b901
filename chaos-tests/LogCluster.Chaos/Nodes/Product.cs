using LogCluster.Interop.Brokers;
using LogCluster.Interop.Processes;

namespace LogCluster.Chaos.Nodes;

/// <summary>A program whose nodes are tested. Settings have the same names in all of them.</summary>
internal abstract class Product(string name, string readyText, int stopExitCode)
{
    public string Name { get; } = name;

    /// <summary>A node prints it when it is ready.</summary>
    public string ReadyText { get; } = readyText;

    /// <summary>The exit code after SIGTERM.</summary>
    public int StopExitCode { get; } = stopExitCode;

    /// <summary>The command that formats the directory of a node.</summary>
    public abstract string[] Format(string directory, string[] settings, string[] options);

    /// <summary>The command that runs a node until a signal ends it.</summary>
    public abstract string[] Serve(string directory, string[] settings);
}

internal sealed class OwnProduct() : Product("LogCluster", " is ready on ", stopExitCode: 0)
{
    private static readonly string Executable = Environment.GetEnvironmentVariable("CHAOS_SERVER") ?? Executables.Server;

    public override string[] Format(string directory, string[] settings, string[] options) =>
        [Executables.Server, "format", .. options, .. Set(settings)];

    public override string[] Serve(string directory, string[] settings) => [Executable, .. Set(settings)];

    private static IEnumerable<string> Set(string[] settings) => settings.SelectMany(setting => new[] { "--set", setting });
}

/// <summary>Apache Kafka, with a small heap.</summary>
internal sealed class KafkaProduct() : Product("Apache Kafka", "Kafka Server started", stopExitCode: 143)
{
    public override string[] Format(string directory, string[] settings, string[] options) =>
        KafkaTools.NodeCommand("storage", ["format", "-c", WriteProperties(directory, settings), .. options]);

    public override string[] Serve(string directory, string[] settings) =>
        KafkaTools.NodeCommand("server", WriteProperties(directory, settings));

    private static string WriteProperties(string directory, string[] settings)
    {
        var path = Path.Combine(directory, "server.properties");
        // Kafka has no journal. To keep the same promise, it flushes each append.
        File.WriteAllLines(
            path,
            settings.Select(setting => setting == "log.flush.policy=group" ? "log.flush.interval.messages=1" : setting)
        );
        return path;
    }
}
