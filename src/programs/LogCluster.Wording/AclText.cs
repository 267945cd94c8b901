using LogCluster.Admin.Connections;
using LogCluster.Core.Security;

namespace LogCluster.Wording;

/// <summary>Parses the parts of an ACL, as users write them in commands and files. Throws <see cref="AdminException"/>.</summary>
public static class AclText
{
    /// <summary>Parses TYPE/NAME, TYPE/PREFIX*, TYPE/* or <c>cluster</c>.</summary>
    public static (Resource Resource, PatternType Pattern) ParseResource(string typed)
    {
        var resource = ParseVerbatim(typed);
        if (resource.Type == ResourceType.Topic && resource.Name[..^1].Contains('*', StringComparison.Ordinal))
            throw Invalid($"{typed} matches no topic: * is allowed only at the end of the name.");
        return resource.Name is [_, .., '*']
            ? (new(resource.Type, resource.Name[..^1]), PatternType.Prefixed)
            : (resource, PatternType.Literal);
    }

    /// <summary>Parses TYPE/NAME or <c>cluster</c>. An asterisk is part of the name.</summary>
    public static Resource ParseVerbatim(string typed) =>
        typed == "cluster" ? Resource.Cluster
        : typed.Split('/', 2) is [var word, { Length: > 0 } name] ? new(Parse<ResourceType>(word, "type of resource"), name)
        : throw Invalid($"{typed} is not a resource: use topic/NAME, group/NAME, transactional-id/NAME or cluster.");

    /// <summary>Parses the name of an enum, also in Kafka's spellings: DescribeConfigs and DESCRIBE_CONFIGS.</summary>
    public static T Parse<T>(string word, string kind)
        where T : struct, Enum =>
        Enum.TryParse<T>(string.Concat(word.Where(char.IsLetter)), ignoreCase: true, out var value) && ValuesOf<T>().Contains(value)
            ? value
            : throw Invalid($"{word} is not a known {kind}. Use one of: {string.Join(", ", WordsOf<T>())}.");

    public static string[] WordsOf<T>()
        where T : struct, Enum => [.. ValuesOf<T>().Select(AclWords.Of)];

    /// <summary>Returns the enum values that an ACL can contain: all except the first two, Unknown and Any.</summary>
    private static T[] ValuesOf<T>()
        where T : struct, Enum => Enum.GetValues<T>()[2..];

    private static AdminException Invalid(string message) => new(message, AdminFault.InvalidInput);
}
