using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Authorizes one caller for queues and exchanges. Each has two names in ACLs: that of a topic, and that of RabbitMQ's permissions
/// (<see cref="AmqpAclNames"/>). An allow on either is sufficient, and a deny on either takes precedence. Thread-safe.
/// </summary>
/// <param name="request">For the audit log.</param>
internal readonly struct AmqpAccess(Authorizer authorizer, Caller caller, string request)
{
    public const string Administrator = "administrator";

    private readonly Access _access = new(authorizer, caller, request);

    /// <summary>
    /// The internal administrator that imports definitions at startup. No client can authenticate as a principal of its type.
    /// </summary>
    public static Caller Installer { get; } = new(new("Node", "definitions"), "127.0.0.1");

    /// <summary>The caller's access by Kafka ACLs alone.</summary>
    public Access OfKafka => _access;

    /// <summary>
    /// Whether to assume every RabbitMQ permission in every virtual host. This grants no topic ACL and overrides no denial.
    /// </summary>
    public bool HasEveryPermission { get; init; }

    private AclSet? Acls => authorizer.Image?.Acls.Set;

    /// <summary>
    /// Returns the access of a binding or policy owner. As in RabbitMQ, administrators can import these without permissions.
    /// </summary>
    public static AmqpAccess OfOwner(Authorizer authorizer, Sender owner)
    {
        var access = new AmqpAccess(authorizer, owner.Caller, owner.Request);
        return access with { HasEveryPermission = access.HasTag(Administrator) };
    }

    /// <summary>Returns whether the caller has a RabbitMQ user tag. Even a super user needs an ACL for it.</summary>
    public bool HasTag(string tag) =>
        (tag == Administrator && caller.Principal == Installer.Principal) || IsAllowed(AclOperation.Describe, AmqpAclNames.TagStart + tag);

    /// <summary>Returns whether a RabbitMQ permission, as opposed to a topic ACL, allows the operation.</summary>
    public bool Permits(AclOperation operation, string permission) => HasEveryPermission || IsAllowed(operation, permission);

    /// <summary>Returns whether the caller has a RabbitMQ permission on any name with this prefix.</summary>
    public bool HasPermissionBelow(string prefix) =>
        Find(AclOperation.Describe, prefix) is not { Permission: PermissionType.Deny }
        && (Acls?.Amqp?.Of(caller, ResourceType.Topic) ?? []).Any(rule =>
            rule.Permission == PermissionType.Allow && (rule.Name.StartsWith(prefix, StringComparison.Ordinal) || rule.CoversName(prefix))
        );

    /// <summary>
    /// Returns whether a prefixed ACL assigns a new topic's name to a Kafka application, so that RabbitMQ permissions cannot create it. The
    /// virtual host's own prefix is exempt, and the operator's definitions may use any name.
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

    /// <summary>Returns whether an operation is allowed. Meant for filtering, so it does not audit a denial.</summary>
    public bool Allows(AclOperation operation, Protection target) => _access.IsUnlimited || Decide(operation, target).IsAllowed;

    /// <summary>
    /// Returns a clause that names the missing permission, and audits the denial. Returns null if the operation is allowed.
    /// </summary>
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
/// <param name="NeedsResource">Whether the topic belongs to Kafka applications, so RabbitMQ permissions do not suffice.</param>
internal readonly record struct Protection(Resource Resource, string Permission, bool NeedsResource = false)
{
    /// <summary>The operation that the permission must allow, where it differs from that on the resource.</summary>
    public AclOperation? Operation { get; init; }

    /// <summary>Returns the name of the permission to publish through the default exchange, to any queue.</summary>
    public static string OfDefaultExchange(string virtualHost) => AmqpAclNames.Of(virtualHost, "amq.default");
}
