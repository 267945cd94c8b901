using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Defines the permissions for routes: reads and writes that the cluster performs continuously because a setting names a topic.
/// These settings are an exchange's targets and source, and a group's dead-letter topic. The caller that names the topic owns the route,
/// and requires its permissions for as long as it runs (docs/internals/access.md#owners-of-background-work).
/// </summary>
public static class RoutePermissions
{
    internal const string DeadLetterKey = "errors.deadletterqueue.topic.name";

    /// <summary>Returns the topics that a setting makes the cluster read or write. Most settings have none.</summary>
    public static IEnumerable<string> TopicsOf(string key, string? value) =>
        key switch
        {
            DeadLetterKey => value?.Trim() is { Length: > 0 } name ? [name] : [],
            ExchangeSource.Key => ExchangeSource.Parse(value) is { } source ? [source.Topic] : [],
            _ => ExchangeSettings.TargetsOf(key, value),
        };

    /// <summary>Returns the permissions that a route's owner requires when this setting refers to the topic.</summary>
    /// <param name="source">The source of the exchange; null without one.</param>
    public static IEnumerable<TopicPermission> PermissionsFor(ConfigResource resource, string key, string topic, ExchangeSource? source) =>
        key switch
        {
            DeadLetterKey => [new(AclOperation.Write, topic)],
            ExchangeSource.Key => [new(AclOperation.Read, topic)],
            _ => PermissionsToDeliver(resource.Name, topic, source),
        };

    /// <summary>
    /// Returns the permissions required for delivery: WRITE on the target, and READ on the exchange and its source, whose records the
    /// target receives.
    /// </summary>
    public static IEnumerable<TopicPermission> PermissionsToDeliver(string exchange, string target, ExchangeSource? source)
    {
        yield return new(AclOperation.Write, target);
        yield return new(AclOperation.Read, exchange);
        if (source is not null)
            yield return new(AclOperation.Read, source.Topic);
    }

    /// <summary>
    /// Returns whether a configuration change makes a group copy expired records to its dead-letter topic. No member has fetched those
    /// records, so only the route owner's permissions protect them.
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

    /// <summary>
    /// Returns the owner to record for a caller. An anonymous caller owns nothing on a cluster without an authorizer, because its work
    /// would stop once the cluster is secured.
    /// </summary>
    public static Caller? AsOwner(Caller? caller, bool hasAuthorizer) =>
        hasAuthorizer || caller?.Principal != Principal.Anonymous ? caller : null;
}

/// <summary>An operation on a topic.</summary>
public readonly record struct TopicPermission(AclOperation Operation, string Topic);
