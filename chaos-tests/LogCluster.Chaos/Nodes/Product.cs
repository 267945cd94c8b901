namespace LogCluster.Chaos.Nodes;

/// <summary>A program whose nodes are tested. Settings have the same names in all of them.</summary>
internal abstract class Product(string name, int stopExitCode)
{
    public string Name { get; } = name;

    /// <summary>The exit code after SIGTERM.</summary>
    public int StopExitCode { get; } = stopExitCode;

    /// <summary>The command that formats the directory of a node.</summary>
    public abstract string[] Format(string directory, string[] settings, string[] options);

    /// <summary>The command that runs a node until a signal ends it.</summary>
    public abstract string[] Serve(string directory, string[] settings);
}

/// <param name="through">A command that starts each node.</param>
internal sealed class OwnProduct(params string[] through) : Product("LogCluster", stopExitCode: 0)
{
    private static readonly string Executable = Environment.GetEnvironmentVariable("CHAOS_SERVER") ?? Executables.Server;

    public override string[] Format(string directory, string[] settings, string[] options) =>
        [Executables.Server, "format", .. options, .. NodeProcess.Set(settings)];

    public override string[] Serve(string directory, string[] settings) => [.. through, Executable, .. NodeProcess.Set(settings)];
}

/// <summary>Apache Kafka, with a small heap.</summary>
internal sealed class KafkaProduct() : Product("Apache Kafka", stopExitCode: 143)
{
    public override string[] Format(string directory, string[] settings, string[] options) =>
        KafkaTools.NodeCommand("storage", ["format", "-c", WriteProperties(directory, settings), .. options]);

    public override string[] Serve(string directory, string[] settings) =>
        KafkaTools.NodeCommand("server", WriteProperties(directory, settings));

    private static string WriteProperties(string directory, string[] settings)
    {
        var path = Path.Combine(directory, "server.properties");
        File.WriteAllLines(path, settings);
        return path;
    }
}
