using System.Collections;
using LogCluster.Broker;
using LogCluster.Node.Settings;
using LogCluster.Server.Configuration;

namespace LogCluster.Server.Tests.Validation;

/// <summary>A node refuses the files that Kafka refuses, and starts with those that Kafka starts with.</summary>
public sealed class KafkaValidationTests : IDisposable
{
    private const string Verdict = "verdict ";

    /// <summary>Parts of our refusals of files that Kafka's validation passes.</summary>
    private static readonly string[] OnlyWeRefuse =
    [
        // Not served, and an operator would rely on it.

        "authorizers are not supported",
        "replica.selector.class is",
        "cannot run Java classes",
        // Kafka notices it only when it listens.
        "TLS requires a certificate",
        // Mistakes that Kafka ignores.
        "class is not set",
        "controller.quorum.voters lists node 1 more than once",
        "is too short for the nodes",
        // A broker registers before it listens.
        "has port 0",
    ];

    /// <summary>Parts of Kafka's refusals of files that we start with.</summary>
    private static readonly string[] OnlyKafkaRefuses =
    [
        // A node loads no classes.
        "cannot be found",
        // Kafka divides by log.cleaner.threads=0, which its table allows.
        "/ by zero",
        // A controller does not use that listener, and version 0.1.0 of the chart gives it no protocol there.
        "defined in inter.broker.listener.name not found",
    ];

    private readonly string _file = Path.GetTempFileName();

    public void Dispose() => File.Delete(_file);

    [JavaSourceFact]
    [Trait("Category", "Slow")]
    public async Task Generated_files_get_the_same_verdict_as_from_Kafka()
    {
        var files = GeneratedFiles.All().ToList();
        var kafka = await RefusalsOfKafkaAsync(files);
        Assert.Equal(files.Count, kafka.Count);
        Assert.InRange(kafka.Count(refusal => refusal.Length == 0), files.Count / 5, files.Count * 4 / 5);
        var differences = files
            .Zip(kafka, (lines, theirs) => (Lines: lines, Ours: RefusalOf(lines), Theirs: theirs))
            .Where(file => (file.Ours.Length == 0) != (file.Theirs.Length == 0))
            .Where(file => !OnlyWeRefuse.Any(file.Ours.Contains) && !OnlyKafkaRefuses.Any(file.Theirs.Contains))
            .Select(file => $"{string.Join(" | ", file.Lines)}\n    we: {file.Ours}\n    Kafka: {file.Theirs}")
            .ToList();
        Assert.True(differences.Count == 0, $"{differences.Count} files differ:\n{string.Join('\n', differences.Take(30))}");
    }

    private async Task<List<string>> RefusalsOfKafkaAsync(List<string[]> files)
    {
        await File.WriteAllTextAsync(_file, string.Join("\n\n", files.Select(lines => string.Join('\n', lines))));
        var source = Path.Combine(Repository.Root, "tests/LogCluster.Server.Tests/Validation/KafkaVerdicts.java");
        var (java, arguments) = KafkaTools.Class(source, _file);
        var lines = (await new Tool(java, ["-Dlog4j2.level=OFF", .. arguments]).OutputAsync()).Split('\n');
        return [.. lines.Where(line => line.StartsWith(Verdict, StringComparison.Ordinal)).Select(line => line[Verdict.Length..])];
    }

    /// <summary>Empty for a file that a node starts with.</summary>
    private string RefusalOf(string[] lines)
    {
        File.WriteAllLines(_file, lines);
        try
        {
            if (ConfigSources.Load(_file, new Hashtable(), [], out var fault) is { } config)
                BrokerNode.Check(config, "/");
            return fault ?? "";
        }
        catch (BrokerConfigurationException e)
        {
            return e.Message;
        }
    }

    /// <summary>Runs Java source code with Kafka's libraries.</summary>
    [AttributeUsage(AttributeTargets.Method)]
    private sealed class JavaSourceFactAttribute : FactAttribute
    {
        public JavaSourceFactAttribute() => Skip = KafkaTools.Missing ?? (KafkaTools.OnPath("javac") ? null : "javac was not found.");
    }
}
