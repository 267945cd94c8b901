using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>
/// The names by which topic ACLs refer to AMQP queues, exchanges and user tags. No topic name contains a colon, so they match no topic.
/// A rule for all topics, or for the prefix "a", does not apply to these names.
/// </summary>
public static class AmqpAclNames
{
    /// <summary>The prefix of all queue and exchange names in ACLs.</summary>
    public const string Start = "amqp:";

    public const string TagStart = "amqp-tag:";

    /// <summary>The exchange in which the broker stores the delayed messages of all queues of a virtual host.</summary>
    public const string DelayExchange = "amq.delay";

    /// <summary>
    /// Returns whether an ACL prefix, such as <c>amq.</c>, matches only part of the <see cref="DelayExchange"/> name. Such an ACL grants no
    /// access to that exchange, its topics or its group. Access requires the virtual host's prefix, or a prefix containing the full
    /// exchange name.
    /// </summary>
    internal static bool IsIncidentalPrefix(string name, int prefixLength) =>
        name.IndexOf(DelayExchange, StringComparison.Ordinal) is >= 0 and var start
        && prefixLength > start
        && prefixLength < start + DelayExchange.Length
        && name.AsSpan(0, start) is [] or [.., '.' or ':']
        && name.AsSpan(start + DelayExchange.Length) is [] or ['-' or '.', ..];

    public static bool Includes(Acl acl) =>
        acl.Type == ResourceType.Topic
        && acl.Name.StartsWith("amqp", StringComparison.Ordinal)
        && acl.Name.Contains(':', StringComparison.Ordinal);

    /// <summary>Returns the ACL name of a queue or exchange. An empty name yields the virtual host's unique prefix.</summary>
    public static string Of(string virtualHost, string name = "") => $"{Start}{Escape(virtualHost)}:{name}";

    private static string Escape(string virtualHost) =>
        virtualHost.Replace("%", "%25", StringComparison.Ordinal).Replace(":", "%3A", StringComparison.Ordinal);
}
