using System.Text;
using LogCluster.Core;
using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>
/// Names and protects the automatic dead-letter topics of share groups, <c>dlq.TOPIC.GROUP.auto</c>. Only the name identifies such a topic
/// and its source, so the topic has no setting that Kafka lacks, and stays protected after its source is deleted.
/// </summary>
public static class ShareDeadLetterTopics
{
    /// <summary>Kafka's prefix. Without it, the name would match subscriptions such as <c>orders.*</c>.</summary>
    private const string Prefix = "dlq.";

    private const string Suffix = ".auto";
    private const int NameLengthMax = 249;
    private const int HashLength = 8;

    /// <summary>
    /// Returns the dead-letter topic of a group and a source topic; null if the source's name is too long. A group id that is too long, or
    /// has other characters than letters, digits and hyphens, is abbreviated and gets a hash.
    /// </summary>
    public static string? NameOf(string group, string source)
    {
        var room = NameLengthMax - Prefix.Length - source.Length - ".".Length - Suffix.Length;
        var label = string.Concat(group.Select(letter => char.IsAsciiLetterOrDigit(letter) ? letter : '-'));
        if (label == group && label.Length <= room)
            return $"{Prefix}{source}.{label}{Suffix}";
        if (room <= HashLength)
            return null;
        var hash = Crc32C.Compute(Encoding.UTF8.GetBytes(group));
        return $"{Prefix}{source}.{label[..Math.Min(label.Length, room - HashLength - 1)]}-{hash:x8}{Suffix}";
    }

    /// <summary>Returns the source topic in the name of an automatic dead-letter topic; null for any other name.</summary>
    public static string? SourceOf(string topic) => SourceIn(topic) is [_, ..] source ? source.ToString() : null;

    /// <summary>
    /// Decides an operation on an automatic dead-letter topic. Reading always requires READ on the source. A permission on the source also
    /// lets a user read, describe or delete the dead letters, unless an ACL denies it.
    /// </summary>
    /// <param name="own">The decision by the topic's own ACLs.</param>
    /// <param name="ofSource">The decision for the same operation on the source topic.</param>
    public static AccessDecision Decide(AclOperation operation, string source, AccessDecision own, AccessDecision ofSource) =>
        operation switch
        {
            _ when own is { IsAllowed: false, Rule: not null } => own,
            AclOperation.Read when !ofSource.IsAllowed => ofSource with
            {
                Reason = $"it contains records of topic/{source}, which the user may not read",
            },
            AclOperation.Read or AclOperation.Describe or AclOperation.DescribeConfigs or AclOperation.Delete when !own.IsAllowed =>
                ofSource,
            _ => own,
        };

    internal static bool Includes(string topic) => !SourceIn(topic).IsEmpty;

    private static ReadOnlySpan<char> SourceIn(ReadOnlySpan<char> topic) =>
        topic.Length <= NameLengthMax
        && topic.StartsWith(Prefix, StringComparison.Ordinal)
        && topic[Prefix.Length..] is var rest
        && rest.EndsWith(Suffix, StringComparison.Ordinal)
            ? rest[..Math.Max(0, rest[..^Suffix.Length].LastIndexOf('.'))]
            : [];
}
