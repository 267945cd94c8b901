using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>
/// The names by which topic ACLs refer to AMQP queues, exchanges and user tags. Release 0.10 stores RabbitMQ permissions in such ACLs. No
/// topic name contains a colon, so they match no topic. A rule for all topics, or for the prefix "a", does not apply to these names.
/// </summary>
public static class AmqpAclNames
{
    /// <summary>The names of all queues and exchanges begin with it.</summary>
    public const string Start = "amqp:";

    public const string TagStart = "amqp-tag:";

    /// <summary>Begins the name that says which password a start of the node has set. It grants nothing.</summary>
    public const string InstalledStart = "amqp-installed:";

    public static bool Includes(Acl acl) =>
        acl.Type == ResourceType.Topic
        && acl.Name.StartsWith("amqp", StringComparison.Ordinal)
        && acl.Name.Contains(':', StringComparison.Ordinal);

    /// <summary>A queue or an exchange. With an empty name it is the prefix of the virtual host, which no other one shares.</summary>
    public static string Of(string virtualHost, string name = "") => $"{Start}{Escape(virtualHost)}:{name}";

    /// <summary>The prefix of the names that keep the patterns of a permission as they were written. They grant nothing.</summary>
    public static string OfPatterns(string virtualHost) => $"amqp-pattern:{Escape(virtualHost)}:";

    private static string Escape(string virtualHost) =>
        virtualHost.Replace("%", "%25", StringComparison.Ordinal).Replace(":", "%3A", StringComparison.Ordinal);
}
