using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Decides which virtual hosts a caller may use: those in which it has a right on some name, existing or not. So there is no right of its
/// own for that, which an upgrade would have to grant. A permission of RabbitMQ is such a right. Not thread-safe.
/// </summary>
internal sealed class VirtualHostPermissions(QueueFrontend frontend, Caller caller)
{
    private const string Request = "AMQP";
    private const int RetryPauseMs = 20;

    private static readonly AclOperation[] OnNames =
    [
        AclOperation.Describe,
        AclOperation.Read,
        AclOperation.Write,
        AclOperation.Create,
        AclOperation.Delete,
    ];

    /// <summary>These reach into every virtual host. The last one creates and deletes them.</summary>
    private static readonly AclOperation[] OnCluster = [AclOperation.Create, AclOperation.Delete, AclOperation.AlterConfigs];

    private readonly Access _access = new(frontend.Node.Authorizer, caller, Request);

    /// <summary>The last virtual host that was allowed, and the ACLs that did so.</summary>
    private (string? Host, AclImage? Acls) _allowed;

    /// <summary>True if it may use some virtual host.</summary>
    public bool HasAny => HasAll || HasRightOnAnyName || Permissions.HasPermissionBelow(AmqpAclNames.Start);

    private AmqpAccess Permissions => new(frontend.Node.Authorizer, caller, Request);

    private AmqpContext Node => frontend.Node;

    private bool HasAll => Array.Exists(OnCluster, operation => _access.Allows(operation, Resource.Cluster));

    private bool HasRightOnAnyName => Array.Exists(OnNames, operation => _access.AllowsAny(operation, ResourceType.Topic));

    /// <summary>Throws <see cref="AmqpException"/>, and audits that, unless it may use the virtual host. That need not exist.</summary>
    public void Require(string host, ReplyCode code = ReplyCode.AccessRefused)
    {
        var acls = Node.Authorizer.Image?.Acls;
        if (_access.IsUnlimited || _allowed == (host, acls))
            return;
        if (!AllowsByName(host) && !(MayHaveOlderNames(host) && AllowsOlderName(host)))
        {
            var names = Resource.Topic($"{ResourceNames.PrefixOf(host)}*");
            Node.Authorizer.Audit.Denied(caller, Request, AclOperation.Describe, names, new(false, "it has no right in that virtual host"));
            throw new AmqpException(code, $"access to vhost '{host}' refused for user '{caller.Principal.Name}', who has no right in it");
        }

        _allowed = (host, acls);
    }

    /// <summary>The same for a new connection, with RabbitMQ's code. The node may not know the topology yet.</summary>
    /// <param name="closing">Ends the wait for the topology.</param>
    public async Task RequireToOpenAsync(string host, CancellationToken closing)
    {
        while (!frontend.Topology.HasLease && !AllowsByName(host) && MayHaveOlderNames(host))
        {
            if (Node.IsStopped || closing.IsCancellationRequested)
                throw new IOException("The node has waited too long for the topology.");
            await Node.PauseAsync(RetryPauseMs);
        }

        Require(host, ReplyCode.NotAllowed);
    }

    public bool HasPermissionIn(string host) => Permissions.HasPermissionBelow(AmqpAclNames.Of(host));

    private bool AllowsByName(string host) =>
        HasAll
        || HasPermissionIn(host)
        || AccessPolicy
            .SamplesFor(Node.Authorizer.Image?.Acls.Set, caller, ResourceType.Topic, ResourceNames.PrefixOf(host))
            .Any(name => ResourceNames.BelongsTo(host, name, Node.Config.AmqpVirtualHosts) && HasRightOn(Resource.Topic(name)));

    /// <summary>A queue or an exchange of "/" keeps its name in ACLs when a later virtual host gets the prefix of that name.</summary>
    private bool MayHaveOlderNames(string host) => host == ResourceNames.DefaultVirtualHost && HasRightOnAnyName;

    private bool AllowsOlderName(string host) =>
        frontend.Topology.Destinations.Exists(entry => entry.VirtualHost == host && HasRightOn(entry.Guarded));

    private bool HasRightOn(Resource name) => Array.Exists(OnNames, operation => _access.Allows(operation, name));
}
