using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// The rules for settings that make the cluster use other topics: the targets and the source of an exchange, and the dead-letter topic of
/// a group. The caller that names such a topic owns that work, and needs the permissions for it as long as it runs (decision 0022).
/// </summary>
public static class StandingWork
{
    internal const string DeadLetterKey = "errors.deadletterqueue.topic.name";

    /// <summary>The topics that a setting names. Most settings name none.</summary>
    public static IEnumerable<string> TopicsOf(string key, string? value) =>
        key switch
        {
            DeadLetterKey => value?.Trim() is { Length: > 0 } name ? [name] : [],
            ExchangeSource.Key => ExchangeSource.Parse(value) is { } source ? [source.Topic] : [],
            _ => ExchangeSettings.TargetsOf(key, value),
        };

    /// <summary>The permissions that the owner of a topic in this setting needs.</summary>
    /// <param name="source">The source of the exchange; null without one.</param>
    public static IEnumerable<TopicPermission> PermissionsFor(ConfigResource resource, string key, string topic, ExchangeSource? source) =>
        key switch
        {
            DeadLetterKey => [new(AclOperation.Write, topic)],
            ExchangeSource.Key => [new(AclOperation.Read, topic)],
            _ => PermissionsToDeliver(resource.Name, topic, source),
        };

    /// <summary>A target gets the records of its exchange and of the source, so its owner must be allowed to read both.</summary>
    public static IEnumerable<TopicPermission> PermissionsToDeliver(string exchange, string target, ExchangeSource? source)
    {
        yield return new(AclOperation.Write, target);
        yield return new(AclOperation.Read, exchange);
        if (source is not null)
            yield return new(AclOperation.Read, source.Topic);
    }

    /// <summary>
    /// Whether a change makes a group copy expired records. No member has fetched those, so only the permissions of the owner protect them.
    /// </summary>
    internal static bool StartsCopyingExpired(GroupConfig before, GroupConfig after)
    {
        return Starts(group => group.ShareRecordTtlMs > 0)
            || Starts(group => group.ShareRecordTtlMs > 0 || group.ShareRecordTtlHeaderEnable);

        bool Starts(Func<GroupConfig, bool> expires) =>
            after.ErrorsDeadletterqueueCopyRecordEnable
            && expires(after)
            && !(before.ErrorsDeadletterqueueCopyRecordEnable && expires(before));
    }

    /// <summary>A caller without a name owns nothing on an open cluster, or its work would stop when the cluster is secured.</summary>
    public static Caller? AsOwner(Caller? caller, bool hasAuthorizer) =>
        hasAuthorizer || caller?.Principal != Principal.Anonymous ? caller : null;
}

/// <summary>An operation on a topic.</summary>
public readonly record struct TopicPermission(AclOperation Operation, string Topic);
