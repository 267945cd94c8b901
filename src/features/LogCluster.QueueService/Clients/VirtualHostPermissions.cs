using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Runtime;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Authorizes access to virtual hosts. A caller may use a virtual host if an ACL or a RabbitMQ permission covers any name in it, existing
/// or not. No separate virtual host permission exists, so upgrades require no new grants. Not thread-safe.
/// </summary>
internal sealed class VirtualHostPermissions(QueueFrontend frontend, Caller caller)
{
    private const string Request = "AMQP";
    private static readonly RetryPolicy TopologyPolls = RetryPolicy.Every(20);

    private static readonly AclOperation[] OnNames =
    [
        AclOperation.Describe,
        AclOperation.Read,
        AclOperation.Write,
        AclOperation.Create,
        AclOperation.Delete,
    ];

    /// <summary>The cluster operations that grant access to every virtual host. AlterConfigs creates and deletes virtual hosts.</summary>
    private static readonly AclOperation[] OnCluster = [AclOperation.Create, AclOperation.Delete, AclOperation.AlterConfigs];

    private readonly Access _access = new(frontend.Node.Services.Authorizer, caller, Request) { UsesOnlyAcls = true };

    /// <summary>The most recently authorized virtual host, cached with the ACL image used for the decision.</summary>
    private (string? Host, AclImage? Acls) _allowed;

    /// <summary>Whether the caller may use at least one virtual host.</summary>
    public bool HasAny => HasAll || HasPermissionOnAnyName || Permissions.HasPermissionIn(host: null);

    private AmqpAccess Permissions => new(frontend.Node.Services.Authorizer, caller, Request);

    private AmqpContext Node => frontend.Node;

    private bool HasAll => Array.Exists(OnCluster, operation => _access.Allows(operation, Resource.Cluster));

    private bool HasPermissionOnAnyName => Array.Exists(OnNames, operation => _access.AllowsAny(operation, ResourceType.Topic));

    /// <summary>
    /// Authorizes access to a virtual host, which need not exist. Audits a denial and throws <see cref="AmqpException"/>.
    /// </summary>
    public void Require(string host, ReplyCode code = ReplyCode.AccessRefused)
    {
        var acls = Node.Services.Authorizer.Image?.Acls;
        if (_access.IsUnlimited || _allowed == (host, acls))
            return;
        if (!AllowsByName(host) && !(MayHaveOlderNames(host) && AllowsOlderName(host)))
        {
            var names = Resource.Topic($"{ResourceNames.PrefixOf(host)}*");
            Node.Services.Authorizer.Audit.Denied(
                caller,
                Request,
                AclOperation.Describe,
                names,
                new(false, "it has no permission in that virtual host")
            );
            throw new AmqpException(
                code,
                $"access to vhost '{host}' refused for user '{caller.Principal.Name}', who has no permission in it"
            );
        }

        _allowed = (host, acls);
    }

    /// <summary>
    /// Authorizes a new connection to a virtual host, with RabbitMQ's reply code. Waits for the topology if the decision requires it.
    /// </summary>
    /// <param name="closing">Ends the wait for the topology.</param>
    public async Task RequireToOpenAsync(string host, CancellationToken closing)
    {
        var isDecidable = await Node.RetryAsync(
            TopologyPolls,
            RetryPolicy.NoDeadline,
            () => Task.FromResult(CanDecide()),
            isFinal: canDecide => canDecide || closing.IsCancellationRequested
        );
        if (!isDecidable)
            throw new IOException("The node timed out waiting for the AMQP topology.");
        Require(host, ReplyCode.NotAllowed);

        bool CanDecide() => frontend.Topology.HasLease || AllowsByName(host) || !MayHaveOlderNames(host);
    }

    public bool HasPermissionIn(string host) => Permissions.HasPermissionIn(host);

    private bool AllowsByName(string host) =>
        HasAll
        || HasPermissionIn(host)
        || AccessPolicy
            .SamplesFor(Node.Services.Authorizer.Image?.Acls.Set, caller, ResourceType.Topic, ResourceNames.PrefixOf(host))
            .Any(name => ResourceNames.BelongsTo(host, name, Node.Config.AmqpVirtualHosts) && HasPermissionOn(Resource.Topic(name)));

    /// <summary>
    /// Returns whether authorization must also check existing resources. Resources in "/" retain their ACL names even if a newer virtual
    /// host uses the same prefix.
    /// </summary>
    private bool MayHaveOlderNames(string host) => host == ResourceNames.DefaultVirtualHost && HasPermissionOnAnyName;

    private bool AllowsOlderName(string host) =>
        frontend.Topology.Destinations.Exists(entry => entry.VirtualHost == host && HasPermissionOn(entry.Guarded));

    private bool HasPermissionOn(Resource name) => Array.Exists(OnNames, operation => _access.Allows(operation, name));
}
