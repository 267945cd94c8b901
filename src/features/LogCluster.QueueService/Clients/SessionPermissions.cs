using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Authorizes one AMQP client. ACLs have no exchange resource type, so an exchange is treated as the topic of the same name.
/// </summary>
internal sealed class SessionPermissions(AmqpContext node, Caller caller)
{
    private const string Request = "AMQP";

    private AmqpAccess _access = new(node.Authorizer, caller, Request);

    public bool IsUnlimited => _access.OfKafka.IsUnlimited;

    /// <inheritdoc cref="AmqpAccess.HasEveryPermission"/>
    public bool HasEveryPermission
    {
        get => _access.HasEveryPermission;
        set => _access = _access with { HasEveryPermission = value };
    }

    /// <summary>The client as the owner of a binding; empty without an authorizer.</summary>
    public string AsOwner => $"{StandingWork.AsOwner(caller, node.Authorizer.Policy is not null)}";

    public bool HasTag(string tag) => _access.HasTag(tag);

    /// <summary>Returns whether an operation is allowed. Meant for filtering, so it does not audit a denial.</summary>
    public bool Allows(AclOperation operation, Resource resource) => _access.OfKafka.Allows(operation, resource);

    /// <inheritdoc cref="Allows(AclOperation, Resource)"/>
    public bool Allows(AclOperation operation, Protection target) => _access.Allows(operation, target);

    /// <summary>Returns whether an operation would be allowed if the client had every RabbitMQ permission.</summary>
    public bool AllowsWithPermission(AclOperation operation, Protection target) =>
        (_access with { HasEveryPermission = true }).Allows(operation, target);

    /// <summary>
    /// Returns the missing permission and audits the denial, or returns null. As for topics, cluster ACLs can grant create and delete.
    /// </summary>
    public string? FindDenial(AclOperation operation, Protection target) =>
        operation is AclOperation.Create or AclOperation.Delete && Allows(operation, Resource.Cluster)
            ? null
            : _access.FindDenial(operation, target);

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
        if (_access.OfKafka.Check(operation, Resource.Cluster) is not null)
            throw Refusal(subject, $"may not {AclWords.Of(operation)} {Resource.Cluster}");
    }

    /// <summary>
    /// Throws unless the client may consume from the queue. A durable queue requires the same ACLs as a Kafka share consumer.
    /// </summary>
    public void RequireReading(AmqpQueue queue)
    {
        Require(queue, AclOperation.Read, queue.Protection);
        if (!queue.IsInMemory)
            Require(queue, AclOperation.Read, queue.GroupProtection);
    }

    public AmqpException Refusal(object subject, string denial) =>
        new(ReplyCode.AccessRefused, $"access to {subject} refused for user '{caller.Principal.Name}', who {denial}");

    public void Audit(string change) => node.Authorizer.Audit.Changed(caller, Request, change);
}
