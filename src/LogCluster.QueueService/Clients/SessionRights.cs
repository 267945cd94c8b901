using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>Applies Kafka's ACLs to one AMQP client. They know no exchanges, so an exchange counts as the topic of its name.</summary>
internal sealed class SessionRights(AmqpContext node, Caller caller)
{
    private const string Request = "AMQP";

    private readonly Access _access = new(node.Authorizer, caller, Request);

    public bool IsUnlimited => _access.IsUnlimited;

    /// <summary>The client as the owner of a binding; empty without an authorizer.</summary>
    public string AsOwner => $"{StandingWork.AsOwner(caller, node.Authorizer.Policy is not null)}";

    /// <summary>For filters, so a denial is not audited.</summary>
    public bool Allows(AclOperation operation, Resource resource) => _access.Allows(operation, resource);

    /// <summary>A denial is audited. As for topics, the rights to create and to delete may be given for the whole cluster.</summary>
    public bool Check(AclOperation operation, Resource resource) =>
        (operation is AclOperation.Create or AclOperation.Delete && _access.Allows(operation, Resource.Cluster))
        || _access.Check(operation, resource) is null;

    /// <param name="subject">Names the queue or the exchange in the error.</param>
    public void Require(object subject, AclOperation operation, Resource resource)
    {
        if (!Check(operation, resource))
            throw Refusal(subject, operation, resource);
    }

    /// <summary>A durable queue asks for the same as Kafka's share consumers need.</summary>
    public void RequireReading(AmqpQueue queue)
    {
        Require(queue, AclOperation.Read, queue.Guarded);
        if (!queue.IsInMemory)
            Require(queue, AclOperation.Read, Resource.Group(queue.AclName));
    }

    public AmqpException Refusal(object subject, AclOperation operation, Resource resource) =>
        new(
            ReplyCode.AccessRefused,
            $"access to {subject} refused for user '{caller.Principal.Name}', who may not {AclWords.Of(operation)} {resource}"
        );

    public void Audit(string change) => node.Authorizer.Audit.Changed(caller, Request, change);
}
