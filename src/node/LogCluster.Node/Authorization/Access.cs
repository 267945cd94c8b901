using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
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

    /// <summary>Creates the authorization context for one request.</summary>
    /// <param name="request">The API or the page, for the audit log.</param>
    public Access(Authorizer authorizer, Caller caller, string request)
    {
        (_authorizer, _caller, _request) = (authorizer, caller, request);
        IsUnlimited = authorizer.Policy?.SuperUsers.Contains(caller.Principal) != false;
    }

    /// <summary>Whether every operation is allowed, because the node has no authorizer or the caller is a super user.</summary>
    public bool IsUnlimited { get; }

    /// <summary>
    /// True for a caller with CLUSTER_ACTION. Only such a caller counts as a node of the cluster, whatever its requests claim.
    /// </summary>
    public bool IsNode => Allows(AclOperation.ClusterAction, Resource.Cluster);

    /// <summary>Whether the caller has a RabbitMQ tag that grants the management API.</summary>
    public bool HasManagementTag => AmqpCatalog.ManagementTags.Any(HasTag);

    /// <summary>Whether to ignore RabbitMQ tags and permissions.</summary>
    public bool UsesOnlyAcls { get; init; }

    private AccessPolicy Policy => UsesOnlyAcls ? _authorizer.Policy! : _authorizer.PolicyFor(_caller);

    private AclSet? Acls => _authorizer.Image?.Acls.Set;

    public bool Allows(AclOperation operation, Resource resource) => IsUnlimited || Decide(operation, resource).IsAllowed;

    /// <inheritdoc cref="AccessPolicy.AllowsAny"/>
    public bool AllowsAny(AclOperation operation, ResourceType type) => IsUnlimited || Policy.AllowsAny(Acls, _caller, operation, type);

    /// <inheritdoc cref="AccessPolicy.AllowsAll"/>
    public bool AllowsAll(AclOperation operation, ResourceType type) => IsUnlimited || Policy.AllowsAll(Acls, _caller, operation, type);

    /// <summary>Returns the kinds of resource that the caller may describe without exception.</summary>
    public CallerVisibility DescribeVisibility() =>
        new()
        {
            Cluster = Allows(AclOperation.Describe, Resource.Cluster),
            Topics = AllowsAll(AclOperation.Describe, ResourceType.Topic),
            Groups = AllowsAll(AclOperation.Describe, ResourceType.Group),
            Transactions = AllowsAll(AclOperation.Describe, ResourceType.TransactionalId),
        };

    /// <summary>Checks an operation, and audits a denial; null if it is allowed.</summary>
    public Fault? Check(AclOperation operation, Resource resource)
    {
        if (IsUnlimited)
            return null;
        var decision = Decide(operation, resource);
        if (decision.IsAllowed)
            return null;
        _authorizer.Audit.Denied(_caller, _request, operation, resource, decision);
        return resource.Denial;
    }

    /// <summary>
    /// Checks an operation on a topic identified by name or id; returns null if it is allowed. An unknown id fails here, because the topic
    /// could appear before the handler looks it up. Clients need UNKNOWN_TOPIC_ID to retry, but a caller that may describe no topic does
    /// not learn which ids exist.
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

    /// <summary>
    /// Checks the permission to create a topic, granted on the topic or the cluster (KIP-277); returns null if it is allowed.
    /// </summary>
    public Fault? CheckCreation(string topic) =>
        Allows(AclOperation.Create, Resource.Cluster) ? null : Check(AclOperation.Create, Resource.Topic(topic));

    /// <summary>
    /// Returns the authorized operations on a topic, group or cluster, as a bit field indexed by operation code (KIP-430).
    /// </summary>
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

    /// <summary>Checks the permissions for the <see cref="RoutePermissions"/> in the settings of a new topic.</summary>
    public Fault? CheckWorkOfNew(string topic, List<(string Key, string? Value)> settings) =>
        CheckWork(
            ConfigResource.Topic(topic),
            settings,
            ExchangeSource.Parse(settings.FindLast(setting => setting.Key == ExchangeSource.Key).Value)
        );

    /// <summary>
    /// Checks the permissions for the <c>RoutePermissions</c> in the new settings of an existing resource. A topic that this node does not
    /// know yet is rejected, because it could be an exchange with an unknown source.
    /// </summary>
    public Fault? CheckAddedWork(ConfigResource resource, List<(string Key, string? Value)> settings)
    {
        if (IsUnlimited || !settings.Exists(setting => RoutePermissions.TopicsOf(setting.Key, setting.Value).Any()))
            return null;
        var image = _authorizer.Image;
        return CheckWork(resource, settings, image?.SourceOf(resource))
            ?? (resource.Type == ConfigResource.TopicType && image?.FindTopic(resource.Name) is null ? Fault.UnknownTopic : null);
    }

    /// <summary>
    /// Describes the first of these permissions that the caller lacks, as a clause for a message; null if it has them all.
    /// </summary>
    public string? FindDenial(IEnumerable<TopicPermission> permissions, bool isAudited)
    {
        foreach (var (operation, name) in permissions)
        {
            var topic = Resource.Topic(name);
            if (isAudited ? Check(operation, topic) is not null : !Allows(operation, topic))
                return $"{_caller.Principal} may not {AclWords.Of(operation)} {topic}";
        }

        return null;
    }

    /// <summary>Decides an operation without auditing it. Requires an authorizer.</summary>
    public AccessDecision Decide(AclOperation operation, Resource resource)
    {
        var decision = Policy.Decide(Acls, _caller, operation, resource);
        // The name spares most resources a lookup.
        var suggested = TopicKinds.SuggestedBy(resource.Name);
        if (
            suggested.IsOfRocketMq()
            && resource.Type == ResourceType.Topic
            && _authorizer.Image?.RoleOf(resource.Name) is { Owner: { } owner } role
        )
            return RocketMqTopics.Decide(operation, owner, owner.Type == ResourceType.Group ? role.Sources : [], decision, Decide);
        if (resource.Type == ResourceType.Topic && ShareDeadLetterTopics.SourceOf(resource.Name) is { } source)
            return ShareDeadLetterTopics.Decide(operation, source, decision, Decide(operation, Resource.Topic(source)));
        if (decision.IsAllowed && suggested.IsOfQueue() && IsQueueStorage(resource))
            return FindDenialOfQueue(operation, resource) ?? decision;
        return
            decision is { IsAllowed: false, Rule: null }
            && !UsesOnlyAcls
            && _authorizer.QueueStorage.Current?.Permits(_caller, operation, resource) == true
            ? new(true, "the user may read or monitor the queue")
            : decision;
    }

    private bool IsQueueStorage(Resource storage) =>
        storage.Type is ResourceType.Topic or ResourceType.Group
        && _authorizer.Image is { } image
        && QueueResources.QueueIdOf(
            new(storage.Type == ResourceType.Topic ? ConfigResource.TopicType : ConfigResource.GroupType, storage.Name),
            image
        )
            is not null;

    /// <summary>Returns the denial of an operation by an ACL or a limit of the queue that owns this topic or group, or null.</summary>
    private AccessDecision? FindDenialOfQueue(AclOperation operation, Resource storage)
    {
        if (
            AmqpTopics.StemOf(storage.Name) is { } queue
            && Acls?.Find(_caller, operation, new(storage.Type, queue)) is { Permission: PermissionType.Deny } rule
        )
            return new(false, "an ACL for its queue says so", rule);
        if (
            (operation, storage.Type) is (AclOperation.Read, ResourceType.Topic)
            && _authorizer.QueueStorage.Current?.HidesDeadLetters(_caller, storage.Name) == true
            && !IsNode
        )
            return new(false, "it contains dead letters of a queue that the user may not read");
        return
            operation is AclOperation.Read or AclOperation.Write or AclOperation.Delete
            && _authorizer.QueueStorage.Current?.IsLockedOut(_caller, storage.Name) == true
            && !IsNode
            ? new(false, "max-connections=0 or max-channels=0 locks the user out of its queue")
            : null;
    }

    private Fault? CheckWork(ConfigResource resource, List<(string Key, string? Value)> settings, ExchangeSource? source)
    {
        var permissions =
            from setting in settings
            from topic in RoutePermissions.TopicsOf(setting.Key, setting.Value)
            from right in RoutePermissions.PermissionsFor(resource, setting.Key, topic, source)
            select right;
        foreach (var (operation, topic) in permissions)
        {
            if (Check(operation, Resource.Topic(topic)) is { } denial)
                return denial;
        }

        return null;
    }

    /// <summary>
    /// Returns whether the caller is a RabbitMQ user who may use neither the management port nor the console. Superusers, users with Kafka
    /// ACLs and users in the node configuration require no tag.
    /// </summary>
    public bool LacksManagementTag(Func<string, bool> isConfiguredUser) =>
        !IsUnlimited
        && _authorizer.CatalogFor(_caller).HasUser(_caller.Principal.Name)
        && !HasManagementTag
        && !isConfiguredUser(_caller.Principal.Name)
        && $"{_caller.Principal}" is var user
        && !_authorizer.Image!.Acls.ById.Values.Any(acl =>
            acl.Principal == user && acl.Permission == PermissionType.Allow && !AmqpAclNames.Includes(acl)
        );

    /// <summary>Returns whether the catalog or an ACL gives the caller a RabbitMQ user tag. Being a superuser implies none.</summary>
    public bool HasTag(string tag) =>
        _authorizer.HasTag(_caller, tag)
        || Acls?.Amqp?.Find(_caller, AclOperation.Describe, Resource.Topic(AmqpAclNames.TagStart + tag))
            is { Permission: PermissionType.Allow };

    /// <summary>
    /// Returns whether a host-specific ACL could give this user more permissions from another host. If so, no proxy may act for the user.
    /// </summary>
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
