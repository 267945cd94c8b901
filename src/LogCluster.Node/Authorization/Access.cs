using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Node.Authorization;

/// <summary>
/// Authorizes one caller. Each call uses the current ACLs. <c>Check</c> is for resources that the caller named, and audits a denial;
/// <c>Allows</c> is silent, for filters and alternatives. Thread-safe.
/// </summary>
public readonly struct Access
{
    private static readonly Fault UnknownTopicId = new(ErrorCode.UnknownTopicId, "This server does not host this topic ID.");

    private static readonly AclOperation[] OnTopics =
    [
        AclOperation.Read,
        AclOperation.Write,
        AclOperation.Create,
        AclOperation.Delete,
        AclOperation.Alter,
        AclOperation.Describe,
        AclOperation.DescribeConfigs,
        AclOperation.AlterConfigs,
    ];
    private static readonly AclOperation[] OnGroups =
    [
        AclOperation.Read,
        AclOperation.Delete,
        AclOperation.Describe,
        AclOperation.DescribeConfigs,
        AclOperation.AlterConfigs,
    ];
    private static readonly AclOperation[] OnCluster =
    [
        AclOperation.Create,
        AclOperation.Alter,
        AclOperation.Describe,
        AclOperation.ClusterAction,
        AclOperation.DescribeConfigs,
        AclOperation.AlterConfigs,
        AclOperation.IdempotentWrite,
    ];

    private readonly Authorizer _authorizer;
    private readonly Caller _caller;
    private readonly string _request;

    /// <param name="request">The API or the page, for the audit log.</param>
    public Access(Authorizer authorizer, Caller caller, string request)
    {
        (_authorizer, _caller, _request) = (authorizer, caller, request);
        IsUnlimited = authorizer.Policy?.SuperUsers.Contains(caller.Principal) != false;
    }

    /// <summary>The node has no authorizer, or the caller is a super user.</summary>
    public bool IsUnlimited { get; }

    /// <summary>
    /// True for a caller with CLUSTER_ACTION. Only such a caller counts as a node of the cluster, whatever its requests claim.
    /// </summary>
    public bool IsNode => Allows(AclOperation.ClusterAction, Resource.Cluster);

    private AclSet? Acls => _authorizer.Image?.Acls.Set;

    public bool Allows(AclOperation operation, Resource resource) =>
        IsUnlimited || _authorizer.Policy!.Decide(Acls, _caller, operation, resource).IsAllowed;

    /// <inheritdoc cref="AccessPolicy.AllowsAny"/>
    public bool AllowsAny(AclOperation operation, ResourceType type) =>
        IsUnlimited || _authorizer.Policy!.AllowsAny(Acls, _caller, operation, type);

    /// <inheritdoc cref="AccessPolicy.AllowsAll"/>
    public bool AllowsAll(AclOperation operation, ResourceType type) =>
        IsUnlimited || _authorizer.Policy!.AllowsAll(Acls, _caller, operation, type);

    /// <summary>Checks an operation, and audits a denial; null if it is allowed.</summary>
    public Fault? Check(AclOperation operation, Resource resource)
    {
        if (IsUnlimited)
            return null;
        var decision = _authorizer.Policy!.Decide(Acls, _caller, operation, resource);
        if (decision.IsAllowed)
            return null;
        _authorizer.Audit.Denied(_caller, _request, operation, resource, decision);
        return resource.Denial;
    }

    /// <summary>
    /// Checks an operation on a topic that a request names by name or by id. An unknown id fails here, because its topic could appear
    /// before the handler looks. Clients need UNKNOWN_TOPIC_ID to retry, but a caller without any topic does not learn which ids exist.
    /// </summary>
    public Fault? CheckTopic(AclOperation operation, bool byId, Uuid id, string? name)
    {
        if (IsUnlimited)
            return null;
        if ((byId ? _authorizer.Image?.TopicNamesById.GetValueOrDefault(id) : name) is { } known)
            return Check(operation, Resource.Topic(known));
        return AllowsAny(AclOperation.Describe, ResourceType.Topic)
            ? UnknownTopicId
            : Check(operation, Resource.Topic(id.ToString())) ?? UnknownTopicId;
    }

    /// <summary>The permission to create topics may be given for the whole cluster (KIP-277).</summary>
    public Fault? CheckCreation(string topic) =>
        Allows(AclOperation.Create, Resource.Cluster) ? null : Check(AclOperation.Create, Resource.Topic(topic));

    /// <summary>The allowed operations on a topic, a group or the cluster, as bits by their numbers (KIP-430).</summary>
    public int OperationsOn(Resource resource)
    {
        var operations = resource.Type switch
        {
            ResourceType.Topic => OnTopics,
            ResourceType.Group => OnGroups,
            _ => Allows(AclOperation.Describe, resource) ? OnCluster : [],
        };
        var bits = 0;
        foreach (var operation in operations)
            bits |= Allows(operation, resource) ? 1 << (int)operation : 0;
        return bits;
    }

    /// <summary>
    /// The cluster delivers with its own permissions, so the caller that names the target of an exchange needs WRITE on it. A source needs
    /// READ.
    /// </summary>
    public Fault? CheckTargets(IEnumerable<(string Key, string? Value)> settings)
    {
        foreach (var (_, value) in settings.Where(setting => setting.Key == ExchangeSource.Key))
        {
            if (CheckSource(value) is { } denial)
                return denial;
        }

        foreach (var target in settings.SelectMany(setting => ExchangeSettings.TargetsOf(setting.Key, setting.Value)))
        {
            if (Check(AclOperation.Write, Resource.Topic(target)) is { } denial)
                return denial;
        }

        return null;
    }

    /// <summary>
    /// A new target gets the records of the exchange and of its source, so the caller needs READ on both. While this node does not know the
    /// exchange, it cannot know the source either.
    /// </summary>
    public Fault? CheckNewTarget(string exchange) =>
        Check(AclOperation.Read, Resource.Topic(exchange))
        ?? _authorizer.Image switch
        {
            _ when IsUnlimited => null,
            { } image when image.FindTopic(exchange) is not null => CheckSource(
                image.ConfigsOf(ConfigResource.Topic(exchange)).GetValueOrDefault(ExchangeSource.Key)
            ),
            _ => Fault.UnknownTopic,
        };

    private Fault? CheckSource(string? setting) =>
        ExchangeSource.Parse(setting) is { } source ? Check(AclOperation.Read, Resource.Topic(source.Topic)) : null;

    /// <summary>True if an ACL of this user names a host, and could let it do more from another one. So no proxy may act for it.</summary>
    public bool MayDoMoreElsewhere()
    {
        if (IsUnlimited)
            return false;
        if (Acls is not { } acls)
            return true;
        var caller = _caller;
        return Enum.GetValues<ResourceType>()
            .Any(type =>
            {
                var here = acls.Of(caller, type).ToHashSet();
                return acls.Of(type)
                    .Where(acl => acl.Host != Acl.Wildcard && (acl.Principal is "User:*" || acl.Principal == $"{caller.Principal}"))
                    .Any(acl => here.Contains(acl) == (acl.Permission == PermissionType.Deny));
            });
    }
}
