using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>Reads the JSON files that users write. An error names the file, the line and the field.</summary>
internal static class JsonFile
{
    /// <summary>Reads a list of objects. Throws <see cref="LogctlException"/> if the file is unreadable or invalid.</summary>
    /// <param name="example">A valid file, for the error message.</param>
    public static List<T> ReadList<T>(string path, JsonTypeInfo<List<T>> type, string example)
        where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(TextFile.Read(path), type) is { } list && list.TrueForAll(entry => entry is not null)
                ? list
                : throw new LogctlException($"{path} contains null instead of an entry. A valid file is: {example}");
        }
        catch (IOException e)
        {
            throw new LogctlException($"Cannot read {path}: {e.Message}");
        }
        catch (JsonException e)
        {
            // The serializer's own messages name .NET types, and only those of its parser help users.
            var reason =
                e.InnerException is JsonException syntax ? syntax.Message.Split(" LineNumber:")[0]
                : e.Path is null or "$" ? "The file must contain a list."
                : "The field is unknown or repeated, or its value has the wrong type.";
            throw new LogctlException($"{path}, line {e.LineNumber + 1}, at {e.Path}: {reason} A valid file is: {example}");
        }
    }
}

/// <summary>An entry of the <c>topics apply</c> file: a topic, or the settings of a group.</summary>
internal sealed record TopicEntry(string? Name, string? Group, int? Partitions, short? Replicas, Dictionary<string, JsonElement>? Config);

/// <summary>An entry of the <c>users apply</c> file.</summary>
internal sealed record UserEntry(string? Name, string? PasswordFile, List<AclEntry?>? Acls);

internal sealed record AclEntry(string? Resource, bool? Prefix, List<string?>? Operations, bool? Deny, string? Host);

/// <summary>Unknown fields are errors, because a misspelled "deny" would allow access.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow,
    AllowDuplicateProperties = false,
    AllowTrailingCommas = true,
    ReadCommentHandling = JsonCommentHandling.Skip,
    GenerationMode = JsonSourceGenerationMode.Metadata
)]
[JsonSerializable(typeof(List<TopicEntry>))]
[JsonSerializable(typeof(List<UserEntry>))]
internal sealed partial class FileJson : JsonSerializerContext;
