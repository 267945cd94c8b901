using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Authorizes all queue service operations of one client (docs/internals/access.md#queue-rules). ACLs have no exchange resource type, so an
/// exchange is treated as the topic of the same name.
/// </summary>
internal sealed class SessionPermissions(QueueFrontend frontend, Caller caller)
{
    private const string Request = "AMQP";

    private AmqpAccess _access = new(frontend.Node.Services.Authorizer, caller, Request);

    public bool IsUnlimited => _access.OfKafka.IsUnlimited;

    /// <inheritdoc cref="AmqpAccess.HasEveryPermission"/>
    public bool HasEveryPermission
    {
        get => _access.HasEveryPermission;
        set => _access = _access with { HasEveryPermission = value };
    }

    private AmqpContext Node => frontend.Node;

    private Access OfCluster => _access.OfKafka with { UsesOnlyAcls = false };

    /// <summary>Returns the stored <see cref="RouteOwner"/> for a declaration of this client; empty without an authorizer.</summary>
    /// <param name="isUnderPermission">Whether RabbitMQ permissions alone allow the declaration.</param>
    public string AsOwner(bool isUnderPermission) =>
        isUnderPermission && Node.Services.Authorizer.Policy is not null
            ? RouteOwner.ForVirtualHost(caller)
            : $"{RoutePermissions.AsOwner(caller, Node.Services.Authorizer.Policy is not null)}";

    /// <summary>Returns the owner value to store when this client creates a route between two queues or exchanges.</summary>
    public string AsOwnerOfRoute(Protection source, Protection target) =>
        AsOwner(
            !source.NeedsResource
                && !target.NeedsResource
                && _access.CatalogPermits(AclOperation.Read, source.Permission)
                && _access.CatalogPermits(AclOperation.Write, target.Permission)
        );

    /// <summary>Returns the owner value to store when this client declares a queue or exchange.</summary>
    /// <param name="next">The dead-letter or alternate exchange in its arguments, or null.</param>
    public string AsOwnerOf(Protection declared, string? next) =>
        next is null
            ? AsOwner(!declared.NeedsResource && _access.CatalogPermits(AclOperation.Create, declared.Permission))
            : AsOwnerOfRoute(declared, new(default, AmqpName.OfExchange(declared.Permission.VirtualHost, next)));

    public bool HasCatalogPermissionIn(string host) => _access.PermissionIn(host) is not null;

    /// <inheritdoc cref="AmqpAccess.MayAllowSomeName"/>
    public bool MayAllowSomeName(AclOperation operation, string host) => _access.MayAllowSomeName(operation, host);

    /// <summary>Returns whether the client may publish to an exchange with a routing key. It does not audit a denial.</summary>
    public bool MayPublish(AmqpExchange exchange, string key) =>
        Allows(AclOperation.Write, exchange.Protection) && _access.PermitsKey(PermissionKind.Write, exchange, key);

    /// <summary>Throws if a topic permission forbids publishing (write) or binding (read) with a routing key.</summary>
    public void RequireKey(PermissionKind kind, AmqpExchange exchange, string key)
    {
        if (!_access.PermitsKey(kind, exchange, key))
            throw TopicRefusal(kind, exchange, key);
    }

    /// <summary>
    /// Throws if a topic permission forbids publishing these routing keys to the target queues; see
    /// <see cref="AmqpAccess.FindForbiddenTopic"/>.
    /// </summary>
    public void RequireTopics(List<AmqpQueue> targets, List<string> keys)
    {
        if (_access.FindForbiddenTopic(targets, keys) is { } key)
            throw TopicRefusal(PermissionKind.Write, targets.First(queue => queue.StoresTopic), key);
    }

    /// <summary>
    /// Throws unless the client may read the topic of a message in this queue. A subscription may have been filled for a user with wider
    /// permissions, so everything that reveals or copies a message calls this method.
    /// </summary>
    public void RequireReading(AmqpQueue queue, AmqpMessage message, TopologyCache topology)
    {
        if (IsUnlimited || !queue.StoresTopic || topology.FindExchange(queue.VirtualHost, Subscription.Exchange) is not { } topics)
            return;
        foreach (var topic in DeadLetters.TopicsOf(message))
        {
            Require(topics, AclOperation.Read, topics.Protection);
            RequireKey(PermissionKind.Read, topics, topic);
        }
    }

    /// <summary>
    /// Throws unless the client may read the topic of a subscription that it purges or deletes. The creator can always unsubscribe.
    /// </summary>
    public void RequireDiscarding(AmqpQueue queue, TopologyCache topology)
    {
        if (!queue.StoresTopic || topology.FindExchange(queue.VirtualHost, Subscription.Exchange) is not { } topics)
            return;
        var source = AutoCreatedQueues.SubscriptionOf(queue.Name) is { } name ? topology.FindQueue(queue.VirtualHost, name) : queue;
        if (queue.Creator != caller.Principal)
            RequireKey(PermissionKind.Read, topics, source?.Subscription?.Topic ?? Subscription.AnyTopic);
    }

    /// <inheritdoc cref="AmqpAccess.TopicPermissionIn"/>
    public CatalogEntry? TopicPermissionIn(string host) => _access.TopicPermissionIn(host);

    /// <summary>
    /// Returns whether the client may list a queue or exchange. A management tag shows everything in the user's virtual hosts, as in
    /// RabbitMQ. Other users see the names that one of their patterns matches.
    /// </summary>
    public bool Sees(Destination entry) =>
        Allows(AclOperation.Describe, entry.Protection)
        || (
            HasCatalogPermissionIn(entry.VirtualHost)
            && AllowsWithPermission(AclOperation.Describe, entry.Protection)
            && (
                _access.OfKafka.HasManagementTag
                || _access.CatalogPermits(AclOperation.Read, entry.Permission)
                || _access.CatalogPermits(AclOperation.Write, entry.Permission)
            )
        );

    /// <summary>
    /// Throws if a connection or channel limit of zero blocks the client. Used for calls without an AMQP connection. Administrators are
    /// exempt from the virtual host's limit, so that they can perform maintenance.
    /// </summary>
    public void RequireUnblocked(string host)
    {
        if (FindLockout(host) is { } denial)
            throw Refusal($"vhost '{host}'", denial);
    }

    /// <summary>Returns a clause that names the limit for which <see cref="RequireUnblocked"/> throws, or null.</summary>
    /// <param name="host">Null checks only the user's limits.</param>
    public string? FindLockout(string? host)
    {
        var user = caller.Principal.Name;
        foreach (var limit in (string[])[AmqpLimits.Connections, AmqpLimits.Channels])
        {
            if (AmqpLimits.Find(Node.Image, new(CatalogKind.Limit, user, "", limit)) == 0)
                return $"has the limit {limit}=0";
        }

        return
            host is not null
            && AmqpLimits.Find(Node.Image, new(CatalogKind.Limit, "", host, AmqpLimits.Connections)) == 0
            && !IsUnlimited
            && !HasTag(AmqpAccess.Administrator)
            ? $"is locked out by its limit {AmqpLimits.Connections}=0"
            : null;
    }

    public bool HasTag(string tag) => _access.HasTag(tag);

    /// <summary>Returns whether an operation is allowed. Meant for filtering, so it does not audit a denial.</summary>
    public bool Allows(AclOperation operation, Resource resource) => OfCluster.Allows(operation, resource);

    /// <inheritdoc cref="Allows(AclOperation, Resource)"/>
    public bool Allows(AclOperation operation, Protection target) => _access.Allows(operation, target);

    /// <summary>Returns whether an operation would be allowed if the client had every RabbitMQ permission.</summary>
    public bool AllowsWithPermission(AclOperation operation, Protection target) =>
        (_access with { HasEveryPermission = true }).Allows(operation, target);

    /// <summary>
    /// Authorizes an operation. Returns null if allowed; otherwise audits the denial and returns the missing permission. As with topics,
    /// cluster ACLs can grant create and delete.
    /// </summary>
    public string? FindDenial(AclOperation operation, Protection target) =>
        AllowsByCluster(operation) ? null : _access.FindDenial(operation, target);

    /// <summary>Returns whether a cluster ACL allows this operation on every queue and exchange.</summary>
    public bool AllowsByCluster(AclOperation operation) =>
        operation is AclOperation.Create or AclOperation.Delete && _access.OfKafka.Allows(operation, Resource.Cluster);

    /// <summary>Throws unless the client may perform an operation on the target.</summary>
    /// <param name="subject">Names the queue or the exchange in the error.</param>
    public void Require(object subject, AclOperation operation, Protection target)
    {
        if (FindDenial(operation, target) is { } denial)
            throw Refusal(subject, denial);
    }

    /// <summary>Throws unless the client may create a queue or exchange backed by this topic.</summary>
    public void RequireCreation(object subject, Protection target, string topic, string virtualHost) =>
        Require(subject, AclOperation.Create, target with { NeedsResource = _access.IsReservedForKafka(topic, virtualHost) });

    public void RequireOnCluster(string subject, AclOperation operation)
    {
        if (OfCluster.Check(operation, Resource.Cluster) is not null)
            throw Refusal(subject, $"may not {AclWords.Of(operation)} {Resource.Cluster}");
    }

    /// <summary>
    /// Throws unless the client may consume from the queue. A durable queue requires the same ACLs as a Kafka share consumer, and an
    /// automatic dead-letter queue also those of its source.
    /// </summary>
    public void RequireReading(AmqpQueue queue)
    {
        Require(queue, AclOperation.Read, queue.Protection);
        if (!queue.IsInMemory)
            Require(queue, AclOperation.Read, queue.GroupProtection);
        foreach (var source in IsUnlimited ? [] : DeadLetterAccess.ProtectionsOf(queue, frontend.Topology, Node))
            Require(queue, AclOperation.Read, source);
    }

    public AmqpException Refusal(object subject, string denial) =>
        new(ReplyCode.AccessRefused, $"access to {subject} refused for user '{caller.Principal.Name}', who {denial}");

    public void Audit(string change) => Node.Services.Authorizer.Audit.Changed(caller, Request, change);

    private AmqpException TopicRefusal(PermissionKind kind, Destination entry, string key)
    {
        var operation = kind == PermissionKind.Read ? AclOperation.Read : AclOperation.Write;
        Node.Services.Authorizer.Audit.Denied(
            caller,
            Request,
            operation,
            entry.Guarded,
            new(false, "a topic permission excludes the routing key")
        );
        return Refusal($"topic '{Excerpt.Of(key)}' in {entry}", $"has no {AclWords.Of(kind)} topic permission for it");
    }
}
