using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Maps queue and exchange names to the topic and group names used in storage and ACLs. A legal name only gets its virtual host's prefix;
/// other names are sanitized and get a hash. No name maps to a system topic or into another virtual host's prefix. A queue's topic and
/// group also have a suffix, except for the oldest queues of an upgraded cluster.
/// </summary>
internal static class ResourceNames
{
    public const string DefaultVirtualHost = "/";

    /// <summary>The prefix of the names that the server chooses.</summary>
    public const string GeneratedPrefix = "amq.gen-";

    /// <summary>
    /// The prefix for names that would fall outside their virtual host. Virtual host prefixes have no underscore, so it cannot collide.
    /// </summary>
    private const string EscapePrefix = "amqp_";

    private const int PrefixLengthMax = 60;
    private const int StemLengthMax = 160;

    /// <summary>Returns the Kafka resource name for a queue or exchange.</summary>
    /// <param name="virtualHosts">All virtual hosts of the cluster.</param>
    /// <param name="mustHash">Whether to add a hash because the plain name collides with another topic.</param>
    public static string Of(string virtualHost, string name, IEnumerable<string> virtualHosts, bool mustHash = false)
    {
        var prefix = PrefixOf(virtualHost);
        var isLegal = !mustHash && TopicNames.FaultOf(prefix + name) is null;
        var resource = prefix + (isLegal ? name : Hashed(name, StemLengthMax, IsOfTopic));
        return BelongsTo(virtualHost, resource, virtualHosts) ? resource : EscapePrefix + Hashed(name, StemLengthMax, IsOfTopic);
    }

    /// <summary>
    /// Returns the topic and group name for a new queue. The suffix has no dot, so it cannot complete a virtual host prefix.
    /// </summary>
    public static string OfQueue(string virtualHost, string name, IEnumerable<string> virtualHosts, bool mustHash)
    {
        var resource = AmqpTopics.QueueOf(Of(virtualHost, name, virtualHosts, mustHash));
        return TopicNames.FaultOf(resource) is null ? resource : AmqpTopics.QueueOf(Of(virtualHost, name, virtualHosts, mustHash: true));
    }

    /// <summary>Returns a queue's ACL name: its resource name without the additions made by <see cref="OfQueue"/>.</summary>
    public static string InAcls(QueueRecord queue)
    {
        var (prefix, resource) = (PrefixOf(queue.VirtualHost), queue.Resource);
        var plain = prefix + queue.Name;
        if (resource == plain || AmqpTopics.StemOf(resource) is not { } stem)
            return resource;
        return TopicNames.FaultOf(plain) is null && stem == prefix + Hashed(queue.Name, StemLengthMax, IsOfTopic) ? plain : stem;
    }

    /// <summary>Whether the queues of a virtual host may use this topic.</summary>
    public static bool BelongsTo(string virtualHost, string topic, IEnumerable<string> virtualHosts) =>
        virtualHost == DefaultVirtualHost
            ? !SystemTopic.HasReservedPrefix(topic)
                && !virtualHosts.Any(other => other != DefaultVirtualHost && BelongsTo(other, topic, []))
            : topic.StartsWith(PrefixOf(virtualHost), StringComparison.Ordinal);

    /// <summary>Returns the topic name prefix of a virtual host; empty for the default virtual host.</summary>
    public static string PrefixOf(string virtualHost) =>
        virtualHost == DefaultVirtualHost ? ""
        : virtualHost.Length is > 0 and <= PrefixLengthMax && virtualHost.All(IsOfPrefix) ? $"{virtualHost}."
        : $"{Hashed(virtualHost, PrefixLengthMax, IsOfPrefix)}.";

    private static string Hashed(string name, int lengthMax, Func<char, bool> isLegal) =>
        $"{string.Concat(name.Take(lengthMax).Select(letter => isLegal(letter) ? letter : '-'))}"
        + $"-{Crc32C.Compute(Encoding.UTF8.GetBytes(name)):x8}";

    private static bool IsOfPrefix(char letter) => char.IsAsciiLetterOrDigit(letter) || letter == '-';

    private static bool IsOfTopic(char letter) => IsOfPrefix(letter) || letter is '.' or '_';
}
