using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Protocol.Rpc;
using LogCluster.SchemaFormats;

namespace LogCluster.Admin.Security;

/// <summary>Lists the caller's own permissions, which requires no permission. Throws <see cref="AdminException"/>.</summary>
public sealed class PermissionClient(Cluster cluster)
{
    private readonly ManagementClient _amqp = new(cluster);

    /// <summary>Returns the allowed operations; null if the broker does not report them, as with Apache Kafka.</summary>
    /// <param name="name">The resource name. An empty name selects any topic, group or virtual host.</param>
    /// <param name="host">The virtual host of a queue or exchange. If it is empty, <c>name</c> is the group of a queue.</param>
    public async Task<AclOperation[]?> ListAsync(PermissionScope scope, string name, string host) =>
        scope switch
        {
            PermissionScope.Cluster => await OnAsync(Resource.Cluster),
            PermissionScope.Topic => await OnAsync(Resource.Topic(name)),
            PermissionScope.Subject => await OnAsync(Resource.Topic(SubjectNames.TopicOf(name))),
            PermissionScope.Group => await OnAsync(Resource.Group(name)),
            PermissionScope.TransactionalId => await OnAsync(new(ResourceType.TransactionalId, name)),
            PermissionScope.Queue when host.Length > 0 => await InAmqpAsync("queues", host, name),
            PermissionScope.Queue => (await _amqp.StorageAsync()).Find(one => one.Group == name) is { } queue
                ? await InAmqpAsync("queues", queue.Vhost, queue.Name)
                : await OnAsync(Resource.Group(name)),
            PermissionScope.Exchange => await InAmqpAsync("exchanges", host, name),
            PermissionScope.Connections => await InAmqpAsync("connections", name),
            // Until AMQP is first used, only ACLs apply.
            PermissionScope.VirtualHost => await InAmqpAsync("vhosts", name.Length > 0 ? name : null) ?? await OnAsync(Resource.Topic("")),
            PermissionScope.Management => await InAmqpAsync("cluster") ?? await OnAsync(Resource.Cluster),
            _ => throw new AdminException($"{scope} is not a permission scope.", AdminFault.InvalidInput),
        };

    private async Task<AclOperation[]?> OnAsync(Resource resource)
    {
        var result = await cluster.CallAnyAsync(
            RpcCalls.DescribePermissions,
            new() { ResourceType = (sbyte)resource.Type, Name = resource.Name }
        );
        if (result.Code == ErrorCode.UnsupportedVersion)
            return null;
        result.Code.ThrowIfError("Listing your permissions");
        return [.. result.Response!.Operations.Select(code => (AclOperation)code)];
    }

    private async Task<AclOperation[]?> InAmqpAsync(params string?[] path) =>
        (await _amqp.GetAsync(["allowed-operations", .. path]))?.AsArray().Select(name => Enum.Parse<AclOperation>($"{name}")).ToArray();
}

/// <summary>The kinds of resources whose permissions a user can list.</summary>
public enum PermissionScope
{
    Cluster,
    Topic,
    Subject,
    Group,
    TransactionalId,

    /// <summary>Read consumes and purges, Write publishes, and Alter uses the queue as a binding destination.</summary>
    Queue,

    /// <summary>Write publishes. Read uses the exchange as a binding source, and Alter as a binding destination.</summary>
    Exchange,

    /// <summary>AlterConfigs sets policies. Other operations are listed if they may be allowed for some name.</summary>
    VirtualHost,

    /// <summary>Alter closes the AMQP connections of the named user.</summary>
    Connections,

    /// <summary>The cluster permissions within the management API, which user tags also grant.</summary>
    Management,
}
