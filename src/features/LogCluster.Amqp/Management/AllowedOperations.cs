using LogCluster.Core.Security;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;
using static LogCluster.Core.Security.AclOperation;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Lists the caller's own permissions, so that the console can lock its buttons. This call is a LogCluster extension. It audits no denial,
/// and responds alike for missing and hidden resources.
/// </summary>
internal sealed class AllowedOperations(ApiCall call)
{
    private static readonly AclOperation[] Operations = [Read, Write, Create, Delete, Alter, AlterConfigs];

    public ManagementResponse List(string kind, string[] names) =>
        (kind, names) switch
        {
            ("queues" or "exchanges", [var host, var name]) => Where(operation =>
                call.Find(host, name, isQueue: kind == "queues") is { } entry && AllowsOn(entry, operation)
            ),
            ("vhosts", []) => Where(operation => call.Scope(host: null).Any(host => AllowsIn(host, operation))),
            ("vhosts", [var host]) => Where(operation => AllowsIn(host, operation)),
            ("connections", [var user]) => Where(operation =>
                operation == Alter && (user == ClientLogin.UserOf(call.Request.Caller) || call.AllowsOnCluster(Alter))
            ),
            ("cluster", []) => Where(call.AllowsOnCluster),
            _ => ManagementResponse.Missing,
        };

    private static ManagementResponse Where(Func<AclOperation, bool> isAllowed) =>
        ManagementResponse.Of(Operations.Where(isAllowed).Select(operation => $"{operation}").ToJson());

    private bool AllowsIn(string host, AclOperation operation) =>
        operation == AlterConfigs
            ? call.AllowsOnCluster(operation) || new PolicyCalls(call).IsPolicymakerIn(host)
            : call.Permissions.AllowsByCluster(operation) || call.Permissions.MayAllowSomeName(operation, host);

    private bool AllowsOn(Destination entry, AclOperation operation)
    {
        var permissions = call.Permissions;
        return (entry, operation) switch
        {
            (AmqpQueue { IsInMemory: false } queue, Read) => permissions.Allows(Read, queue.Protection)
                && permissions.Allows(Read, queue.GroupProtection),
            (AmqpQueue queue, Write) => permissions.Allows(Write, queue.DirectProtection),
            (AmqpQueue queue, Alter) => permissions.Allows(Write, queue.InboundProtection),
            (_, Alter) => permissions.Allows(Write, entry.Protection),
            (_, Delete) => permissions.AllowsByCluster(Delete)
                || permissions.Allows(Delete, (entry as AmqpQueue)?.OwnProtection ?? entry.Protection),
            (_, Read or Write) => permissions.Allows(operation, entry.Protection),
            _ => false,
        };
    }
}
