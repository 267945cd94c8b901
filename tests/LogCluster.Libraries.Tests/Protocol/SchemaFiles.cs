using LogCluster.Golden;
using LogCluster.Golden.Messages;
using LogCluster.Protocol.Generator.Model;
using LogCluster.Protocol.Generator.Parsing;

namespace LogCluster.Protocol.Tests;

/// <summary>The parsed schemas, to create values for each version.</summary>
internal static class SchemaFiles
{
    private static readonly string SharedText = File.ReadAllText(
        Path.Combine(GoldenFiles.RepositoryRoot(), "src/foundations/LogCluster.Protocol/Schemas/Shared.kmsg")
    );

    public static IReadOnlyDictionary<string, MessageSchema> Messages { get; } =
        Read("src/foundations/LogCluster.Protocol/Schemas")
            .Concat(Read("tests/LogCluster.Libraries.Tests/Protocol/Schemas"))
            .ToDictionary(message => message.Name, StringComparer.Ordinal);

    public static TheoryData<string> Names() => [.. Messages.Keys.Order(StringComparer.Ordinal)];

    public static MessageType TypeOf(string name) =>
        name == nameof(EveryFeature) ? MessageType.Of<EveryFeature>() : MessageType.Find(name)!;

    private static IEnumerable<MessageSchema> Read(string folder) =>
        Directory
            .EnumerateFiles(Path.Combine(GoldenFiles.RepositoryRoot(), folder), "*.kmsg", SearchOption.AllDirectories)
            .SelectMany(file => SchemaParser.Parse(file, File.ReadAllText(file), SharedText).Messages);
}
