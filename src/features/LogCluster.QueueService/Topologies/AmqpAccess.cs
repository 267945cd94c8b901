using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Authorizes one caller for queues and exchanges. Either a RabbitMQ permission or an ACL is sufficient, and a DENY ACL overrides both. An
/// ACL may name the topic, or use <see cref="AmqpAclNames"/>. Thread-safe.
/// </summary>
/// <param name="request">The request name for the audit log.</param>
internal readonly struct AmqpAccess(Authorizer authorizer, Caller caller, string request)
{
    public const string Administrator = AmqpCatalog.AdministratorTag;

    private readonly Access _access = new(authorizer, caller, request) { UsesOnlyAcls = true };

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

    /// <summary>Whether a tag lets the caller see all virtual hosts, queues, connections and nodes.</summary>
    public bool Monitors => HasTag("monitoring") || HasTag(Administrator);

    private bool IsOwner { get; init; }

    private AmqpCatalog Catalog => authorizer.CatalogFor(caller);

    private AclSet? Acls => authorizer.Image?.Acls.Set;

    /// <summary>
    /// Returns the access of a binding or policy owner. As in RabbitMQ, administrators can import these without permissions.
    /// </summary>
    public static AmqpAccess OfOwner(Authorizer authorizer, string owner, string request)
    {
        var access = new AmqpAccess(authorizer, RouteOwner.CallerOf(owner)!, request) { IsOwner = true };
        return access with { HasEveryPermission = RouteOwner.IsVirtualHost(owner) || access.HasTag(Administrator) };
    }

    /// <summary>Returns whether the caller has a RabbitMQ user tag. Being a superuser does not imply any tag.</summary>
    public bool HasTag(string tag) => (tag == Administrator && caller.Principal == Installer.Principal) || _access.HasTag(tag);

    /// <summary>Returns whether a RabbitMQ permission, as opposed to a topic ACL, allows the operation.</summary>
    public bool Permits(AclOperation operation, AmqpName name) => CatalogPermits(operation, name) || IsAllowed(operation, name.InAcls);

    /// <summary>Returns whether a permission in the catalog allows the operation, ignoring all ACLs.</summary>
    public bool CatalogPermits(AclOperation operation, AmqpName name) =>
        HasEveryPermission
        || (
            (!name.IsOfBroker || HasTag(Administrator))
            && (
                PermissionIn(name.VirtualHost)?.Permits(KindOf(operation), name.Name) == true
                || (IsOwner && OwnerPermissionIn(name.VirtualHost)?.Permits(KindOf(operation), name.Name) == true)
            )
        );

    /// <summary>Returns whether a <see cref="CatalogKind.OwnerPermission"/> covers a route, which then outlives this user.</summary>
    public bool HadPermissionAtUpgrade(AmqpName source, AmqpName target) =>
        OwnerPermissionIn(source.VirtualHost) is { } permission
        && permission.Permits(PermissionKind.Read, source.Name)
        && permission.Permits(PermissionKind.Write, target.Name);

    /// <summary>Returns the caller's permission for a virtual host from the catalog, or null.</summary>
    public CatalogEntry? PermissionIn(string host) => Catalog.Find(new(CatalogKind.Permission, caller.Principal.Name, host));

    /// <summary>Returns the topic permission that restricts the caller's access to subscriptions, or null.</summary>
    public CatalogEntry? TopicPermissionIn(string host) =>
        _access.IsUnlimited ? null : Catalog.Find(new(CatalogKind.TopicPermission, caller.Principal.Name, host, Subscription.Exchange));

    /// <summary>
    /// Returns whether topic permissions allow a routing key. As in RabbitMQ, a user without a topic permission may use any key.
    /// </summary>
    public bool PermitsKey(PermissionKind kind, AmqpExchange exchange, string key) =>
        _access.IsUnlimited
        || HasEveryPermission
        || exchange.Record.Type != "topic"
        || Catalog.Find(new(CatalogKind.TopicPermission, caller.Principal.Name, exchange.VirtualHost, exchange.Name))?.Permits(kind, key)
            != false;

    /// <summary>
    /// Returns a routing key that the caller's topic permission forbids for the target subscriptions, or null. The topic permission applies
    /// on every route to a subscription, such as an exchange binding or a dead-letter exchange.
    /// </summary>
    public string? FindForbiddenTopic(List<AmqpQueue> targets, List<string> keys)
    {
        if (_access.IsUnlimited || targets.Find(static queue => queue.StoresTopic) is not { } subscribed)
            return null;
        var permission = TopicPermissionIn(subscribed.VirtualHost);
        foreach (var key in keys)
        {
            if (permission?.Permits(PermissionKind.Write, key) == false)
                return key;
        }

        return null;
    }

    /// <summary>Returns whether the caller has a RabbitMQ permission, even an empty one, in a virtual host.</summary>
    /// <param name="host">Null for any virtual host.</param>
    public bool HasPermissionIn(string? host)
    {
        var prefix = host is null ? AmqpAclNames.Start : AmqpAclNames.Of(host);
        if (Find(AclOperation.Describe, prefix) is { Permission: PermissionType.Deny })
            return false;
        return (
                host is null
                    ? Catalog.EntriesOf(caller.Principal.Name).Any(entry => entry.Key.Kind == CatalogKind.Permission)
                    : PermissionIn(host) is not null
            )
            || (Acls?.Amqp?.Of(caller, ResourceType.Topic) ?? []).Any(rule =>
                rule.Permission == PermissionType.Allow
                && (rule.Name.StartsWith(prefix, StringComparison.Ordinal) || rule.CoversName(prefix))
            );
    }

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

    /// <summary>Returns false if the operation is certainly denied for every name in a virtual host. It authorizes nothing.</summary>
    public bool MayAllowSomeName(AclOperation operation, string host) =>
        _access.AllowsAny(operation, ResourceType.Topic)
        || PermissionIn(host)?.Values[(int)KindOf(operation)] is not (null or "" or "^$")
        || (Acls?.Amqp?.Of(caller, ResourceType.Topic) ?? []).Any(rule =>
            rule.Permission == PermissionType.Allow && rule.Covers(operation)
        );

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
        return decision.Rule is null && !target.NeedsResource && PermissionIn(target.Permission.VirtualHost) is not null
            ? $"has no {AclWords.Of(KindOf(target.Operation ?? operation))} permission on '{target.Permission.Name}'"
            : $"may not {AclWords.Of(operation)} {target.Resource}";
    }

    private AccessDecision Decide(AclOperation operation, Protection target)
    {
        var rule = Find(target.Operation ?? operation, target.Permission.InAcls);
        if (rule is { Permission: not PermissionType.Allow })
            return new(false, "an ACL says so", rule);
        // An existing topic may inherit permissions and denials, as an automatic dead-letter topic does from its source.
        var ofKafka =
            target.NeedsResource && ShareDeadLetterTopics.SourceOf(target.Resource.Name) is not null
                ? _access.Decide(operation, target.Resource)
                : authorizer.Policy!.Decide(Acls, caller, operation, target.Resource);
        return
            ofKafka is { IsAllowed: false, Rule: null }
            && (!target.NeedsResource || authorizer.IsClusterAdministrator(caller))
            && (rule is not null || CatalogPermits(target.Operation ?? operation, target.Permission))
            ? new(true, "a permission says so", rule)
            : ofKafka;
    }

    /// <summary>
    /// Maps an ACL operation to a RabbitMQ permission. A declaration of an existing queue or exchange is authorized as Describe, and
    /// RabbitMQ requires configure for it.
    /// </summary>
    private static PermissionKind KindOf(AclOperation operation) =>
        operation switch
        {
            AclOperation.Read => PermissionKind.Read,
            AclOperation.Write => PermissionKind.Write,
            _ => PermissionKind.Configure,
        };

    private CatalogEntry? OwnerPermissionIn(string host) =>
        Catalog.Find(new(CatalogKind.OwnerPermission, Name: caller.Principal.Name))
        ?? Catalog.Find(new(CatalogKind.OwnerPermission, "", host, caller.Principal.Name));

    private bool IsAllowed(AclOperation operation, string name) => Find(operation, name) is { Permission: PermissionType.Allow };

    private Acl? Find(AclOperation operation, string name) => Acls?.Amqp?.Find(caller, operation, Resource.Topic(name));
}

/// <summary>The Kafka resource and the AMQP name that guard a queue or an exchange.</summary>
/// <param name="Resource">A topic or a group.</param>
/// <param name="NeedsResource">Whether RabbitMQ permissions do not suffice, as for the topic of a Kafka application.</param>
internal readonly record struct Protection(Resource Resource, AmqpName Permission, bool NeedsResource = false)
{
    /// <summary>
    /// The operation to check against the RabbitMQ permission, if it differs from the operation checked on the Kafka resource.
    /// </summary>
    public AclOperation? Operation { get; init; }
}

/// <summary>The name of a queue or exchange, as RabbitMQ permissions match it.</summary>
internal sealed class AmqpName(string virtualHost, string name)
{
    public string VirtualHost => virtualHost;

    public string Name => name;

    /// <summary>Whether the broker created the resource for all users, so that only an administrator's patterns match it.</summary>
    public bool IsOfBroker => name == DeliveryDelays.Exchange;

    public string InAcls => field ??= AmqpAclNames.Of(virtualHost, name);

    /// <summary>Returns the name of an exchange. The default exchange, which reaches any queue, is called amq.default.</summary>
    public static AmqpName OfExchange(string virtualHost, string name) => new(virtualHost, name.Length > 0 ? name : "amq.default");
}
