using LogCluster.Golden;
using LogCluster.Golden.Messages;
using LogCluster.Protocol.Generator.Model;
using LogCluster.Protocol.Generator.Parsing;

namespace LogCluster.Protocol.Tests;

/// <summary>The parsed schemas, to create values for each version.</summary>
internal static class SchemaFiles
{
    private static readonly string SharedText = string.Concat(
        FilesIn("src/foundations/LogCluster.Protocol/Schemas").Where(SchemaParser.IsShared).Select(File.ReadAllText)
    );

    public static IReadOnlyDictionary<string, MessageSchema> Messages { get; } =
        Read("src/foundations/LogCluster.Protocol/Schemas")
            .Concat(Read("tests/LogCluster.Libraries.Tests/Protocol/Schemas"))
            .ToDictionary(message => message.Name, StringComparer.Ordinal);

    public static TheoryData<string> Names() => [.. Messages.Keys.Order(StringComparer.Ordinal)];

    public static MessageType TypeOf(string name) =>
        name == nameof(EveryFeature) ? MessageType.Of<EveryFeature>() : MessageType.Find(name)!;

    public static IEnumerable<MessageSchema> Read(string folder) =>
        FilesIn(folder).SelectMany(file => SchemaParser.Parse(file, File.ReadAllText(file), SharedText).Messages);

    private static IEnumerable<string> FilesIn(string folder) =>
        Directory.EnumerateFiles(Path.Combine(GoldenFiles.RepositoryRoot(), folder), "*.kmsg", SearchOption.AllDirectories);
}
