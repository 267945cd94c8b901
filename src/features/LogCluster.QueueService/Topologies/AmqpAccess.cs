using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Authorizes one caller for queues and exchanges. Each has two names in ACLs: that of a topic, and that of RabbitMQ's permissions
/// (<see cref="AmqpAclNames"/>). A right on either is enough, and a denial on either wins. Thread-safe.
/// </summary>
/// <param name="request">For the audit log.</param>
internal readonly struct AmqpAccess(Authorizer authorizer, Caller caller, string request)
{
    public const string Administrator = "administrator";

    private readonly Access _access = new(authorizer, caller, request);

    /// <summary>
    /// Makes the definitions with which a node starts. It is an administrator, and no login yields a principal of its type.
    /// </summary>
    public static Caller Installer { get; } = new(new("Node", "definitions"), "127.0.0.1");

    /// <summary>The rights of Kafka's protocol alone.</summary>
    public Access OfKafka => _access;

    /// <summary>
    /// Counts as if the caller had each permission in each virtual host. That is no right on a topic, and lifts no denial.
    /// </summary>
    public bool HasEveryPermission { get; init; }

    private AclSet? Acls => authorizer.Image?.Acls.Set;

    /// <summary>For the owner of a binding or a policy. An administrator imports those without permissions, as in RabbitMQ.</summary>
    public static AmqpAccess OfOwner(Authorizer authorizer, Sender owner)
    {
        var access = new AmqpAccess(authorizer, owner.Caller, owner.Request);
        return access with { HasEveryPermission = access.HasTag(Administrator) };
    }

    /// <summary>Only an ACL gives a tag, also to a super user.</summary>
    public bool HasTag(string tag) =>
        (tag == Administrator && caller.Principal == Installer.Principal) || IsAllowed(AclOperation.Describe, AmqpAclNames.TagStart + tag);

    /// <summary>Whether a permission, and not a right on a topic, allows this.</summary>
    public bool Permits(AclOperation operation, string permission) => HasEveryPermission || IsAllowed(operation, permission);

    /// <summary>Whether it has a permission on some name with this prefix.</summary>
    public bool HasPermissionBelow(string prefix) =>
        Find(AclOperation.Describe, prefix) is not { Permission: PermissionType.Deny }
        && (Acls?.Amqp?.Of(caller, ResourceType.Topic) ?? []).Any(rule =>
            rule.Permission == PermissionType.Allow && (rule.Name.StartsWith(prefix, StringComparison.Ordinal) || rule.CoversName(prefix))
        );

    /// <summary>
    /// Whether a new topic would lie in a prefix that an ACL gives to an application of Kafka. Then no permission is enough to create it.
    /// The prefix of its virtual host does not count, and the operator's definitions may use any name.
    /// </summary>
    public bool IsReservedForKafka(string topic, string virtualHost)
    {
        var hostLength = ResourceNames.PrefixOf(virtualHost).Length;
        return !_access.IsUnlimited
            && caller.Principal != Installer.Principal
            && (Acls?.Of(ResourceType.Topic) ?? []).Any(rule =>
                rule is { Pattern: PatternType.Prefixed, Permission: PermissionType.Allow }
                && rule.Name.Length > hostLength
                && (rule.Covers(AclOperation.Read) || rule.Covers(AclOperation.Write))
                && rule.CoversName(topic)
            );
    }

    /// <summary>For filters, so a denial is not audited.</summary>
    public bool Allows(AclOperation operation, Protection target) => _access.IsUnlimited || Decide(operation, target).IsAllowed;

    /// <summary>Audits a denial, and says which right is missing, as a clause; null if it is allowed.</summary>
    public string? FindDenial(AclOperation operation, Protection target)
    {
        if (_access.IsUnlimited || Decide(operation, target) is not { IsAllowed: false } decision)
            return null;
        authorizer.Audit.Denied(caller, request, operation, target.Resource, decision);
        return $"may not {AclWords.Of(operation)} {target.Resource}";
    }

    private AccessDecision Decide(AclOperation operation, Protection target)
    {
        var rule = Find(target.Operation ?? operation, target.Permission);
        if (rule is { Permission: not PermissionType.Allow })
            return new(false, "an ACL says so", rule);
        var ofKafka = authorizer.Policy!.Decide(Acls, caller, operation, target.Resource);
        return ofKafka is { IsAllowed: false, Rule: null } && !target.NeedsResource && (rule is not null || HasEveryPermission)
            ? new(true, "a permission says so", rule)
            : ofKafka;
    }

    private bool IsAllowed(AclOperation operation, string name) => Find(operation, name) is { Permission: PermissionType.Allow };

    private Acl? Find(AclOperation operation, string name) => Acls?.Amqp?.Find(caller, operation, Resource.Topic(name));
}

/// <summary>The two names in ACLs that guard a queue or an exchange.</summary>
/// <param name="Resource">A topic or a group.</param>
/// <param name="Permission">One of <see cref="AmqpAclNames"/>.</param>
/// <param name="NeedsResource">The resource is a topic of Kafka's applications, which no permission opens.</param>
internal readonly record struct Protection(Resource Resource, string Permission, bool NeedsResource = false)
{
    /// <summary>The operation that the permission must allow, where it differs from that on the resource.</summary>
    public AclOperation? Operation { get; init; }

    /// <summary>The name of the permission to publish through the default exchange, to any queue.</summary>
    public static string OfDefaultExchange(string virtualHost) => AmqpAclNames.Of(virtualHost, "amq.default");
}
