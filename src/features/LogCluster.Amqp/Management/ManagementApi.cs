using LogCluster.Core.Security;
using LogCluster.Node.Controllers;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Routes RabbitMQ management API requests to their handlers. Thread-safe.</summary>
internal static class ManagementApi
{
    /// <summary>The paths that describe the cluster itself, and not the resources for which a caller has permissions.</summary>
    private static readonly HashSet<string> ClusterPages =
    [
        with(StringComparer.Ordinal),
        "aliveness-test",
        "auth",
        "cluster-name",
        "feature-flags",
        "global-parameters",
        "health",
        "healthchecks",
        "nodes",
        "overview",
        "version",
    ];

    /// <summary>Routes and serves one management API request.</summary>
    /// <param name="frontend">Null if the node cannot serve AMQP now.</param>
    public static async Task<ManagementResponse> ServeAsync(QueueFrontend? frontend, ManagementRequest request)
    {
        try
        {
            var call = new ApiCall(frontend ?? throw new IOException("The node cannot serve AMQP now."), request);
            new UserCalls(call).RequireTag();
            // The management port shows these pages to every user, but admits no anonymous caller.
            if (request.IsFromTool && request.Caller.Principal == Principal.Anonymous && ClusterPages.Contains(call.Path[0]))
                call.RequireOnCluster(call.Path[0], AclOperation.Describe);
            // Tools ask this before they look at any group, so it must not wait for a topology that has no leader.
            if (request.Method == "GET" && call.Path is ["queue-names", var queue])
                return new QueueCalls(call).ListNamed(queue);
            if (request.Method == "GET" && call.Path is ["queue-names"])
                return new QueueCalls(call).ListStorage();
            if (request.Method == "GET" && call.Path is ["has-only-permissions"])
                return ManagementResponse.Of(call.Users.HasOnlyPermissions(request.Caller.Principal.Name));
            // Health checks and changes of credentials must work during such an outage too.
            if (call.Path is not ["stopped-routes" or "users", ..])
                await call.UntilAsync(() =>
                    call.Topology.Outage is { } outage ? throw new IOException(outage) : Task.FromResult(call.Topology.HasLease)
                );
            using var body = request.Method is "PUT" or "POST" && AdmitsBody(call) ? await call.ReadBodyAsync() : null;
            return await (request.Method is "GET" or "HEAD" ? ReadAsync(call) : ChangeAsync(call));
        }
        catch (AmqpException e)
        {
            return ManagementResponse.Of(e);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return ManagementResponse.Of(new AmqpException(ReplyCode.InternalError, e.Message));
        }
    }

    /// <summary>Checks the permissions that the path requires, before the body is read. Returns false for an unsupported call.</summary>
    private static bool AdmitsBody(ApiCall call)
    {
        switch (call.Path)
        {
            case ["policies", var host, ..]:
                new PolicyCalls(call).RequireChange(host);
                return true;
            case ["operator-policies" or "vhost-limits" or "global-parameters" or "cluster-name", ..]:
                call.RequireOnCluster(call.Path[0], AclOperation.AlterConfigs);
                return true;
            case ["users" or "permissions" or "topic-permissions" or "user-limits", ..]:
                call.RequireOnCluster("users", AclOperation.Alter);
                return true;
            case ["vhosts" or "definitions" or "all-configuration" or "definitions-check", ..] when call.IsAdministrator:
                return true;
            case ["vhosts" or "exchanges" or "queues" or "bindings" or "definitions", var host, ..]:
                call.HostPermissions.Require(host);
                return true;
            case ["definitions" or "all-configuration" or "definitions-check"]:
                return call.HostPermissions.HasAny
                    ? true
                    : throw new AmqpException(ReplyCode.AccessRefused, "an import requires a permission in at least one virtual host");
            default:
                return false;
        }
    }

    private static async Task<ManagementResponse> ReadAsync(ApiCall call)
    {
        var host = call.Path.ElementAtOrDefault(1);
        return call.Path switch
        {
            ["overview"] => call.One(await new ClusterCalls(call).OverviewAsync()),
            ["cluster-name"] => call.One(new() { ["name"] = ClientLogin.ClusterNameOf(call.Node) }),
            ["version"] => ManagementResponse.Of(call.Node.Config.AmqpServerVersion!),
            ["auth"] => call.One(new() { ["oauth_enabled"] = false }),
            ["global-parameters"] => call.Many(new ParameterCalls(call).Global, row => row),
            ["global-parameters", var name] => call.One(new ParameterCalls(call).Global.FirstOrDefault(row => $"{row["name"]}" == name)),
            ["parameters", .. { Length: <= 2 } rest] => call.Many(
                new ParameterCalls(call).Visible(rest.ElementAtOrDefault(1), rest.FirstOrDefault()),
                row => row
            ),
            ["vhost-limits" or "user-limits", .. { Length: <= 1 }] => call.Many(LimitsOf(call).Visible(host), row => row),
            ["whoami"] => call.One(new ClusterCalls(call).User),
            ["users"] => call.Many(new UserCalls(call).Visible(), new UserCalls(call).RowOf),
            ["users", "without-permissions"] => call.Many(
                new UserCalls(call).Visible().Where(user => new PermissionCalls(call).Visible(host: null, user) is []),
                new UserCalls(call).RowOf
            ),
            ["users", var user] => new UserCalls(call).Read(user),
            ["users", var user, "permissions" or "topic-permissions"] => PermissionsOf(call, call.Path[^1]).List(host: null, user),
            ["permissions" or "topic-permissions"] or ["vhosts", _, "permissions" or "topic-permissions"] => PermissionsOf(
                    call,
                    call.Path[^1]
                )
                .List(host, user: null),
            ["topic-permissions", _, var user] => new PermissionCalls(call, isForTopics: true).List(host, user),
            ["permissions", _, var user] => call.One(new PermissionCalls(call).Visible(host, user).FirstOrDefault()),
            ["nodes"] => await new NodeCalls(call).ListAsync(),
            ["nodes", var name] => await new NodeCalls(call).ReadAsync(name),
            ["nodes", var name, "memory"] => await new NodeCalls(call).ReadMemoryAsync(name),
            ["healthchecks", "node", var name] => new NodeCalls(call).Check(name),
            ["health", "checks", "quorum-queues-without-elected-leaders", .. var scope] => await new QueueCalls(call).CheckLeadersAsync(
                scope
            ),
            ["feature-flags"] => new ClusterCalls(call).ListFeatures(),
            ["aliveness-test", var name] => call.One(call.HasHost(name) ? new() { ["status"] = "ok" } : null),
            ["vhosts"] or ["vhosts", _] => await new HostCalls(call).ReadAsync(host),
            ["exchanges"] or ["exchanges", _] => await new ExchangeCalls(call).DescribeAsync(await new ExchangeCalls(call).ListAsync(host)),
            ["exchanges", _, var name] => await new ExchangeCalls(call).ReadAsync(host!, Unaliased(name)),
            ["exchanges", _, var name, "bindings", "source"] => new BindingCalls(call).ListFrom(host!, Unaliased(name)),
            ["exchanges", _, var name, "bindings", "destination"] => new BindingCalls(call).ListTo(host!, name, isQueue: false),
            ["queues", "detailed"] when !call.HasHost("detailed") => await new QueueCalls(call).ListAsync(host: null),
            ["queues"] or ["queues", _] => await new QueueCalls(call).ListAsync(host),
            ["queues", _, var name] => await new QueueCalls(call).ReadAsync(host!, name),
            ["queues", _, var name, "bindings"] => new BindingCalls(call).ListTo(host!, name, isQueue: true),
            ["bindings"] or ["bindings", _] => call.Many(new BindingCalls(call).Visible(host), row => row.ToJson()),
            ["bindings", _, "e", _, "q" or "e", _] => call.Many(new BindingCalls(call).Between(EndsOf(call)), row => row.ToJson()),
            ["bindings", _, "e", _, "q" or "e", _, var key] => call.One(new BindingCalls(call).Find(EndsOf(call), key)?.ToJson()),
            ["policies" or "operator-policies", .. { Length: <= 1 }] => call.Many(PoliciesOf(call).Visible(host), PolicyCalls.RowOf),
            ["policies" or "operator-policies", _, var name] => PoliciesOf(call).Read(host!, name),
            ["connections"] or ["vhosts", _, "connections"] => call.Many(
                await new ConnectionCalls(call).VisibleAsync(host),
                ConnectionCalls.RowOf
            ),
            ["connections", "username", var user] => call.Many(await new ConnectionCalls(call).OfUserAsync(user), ConnectionCalls.RowOf),
            ["connections", var name] => await new ConnectionCalls(call).ReadAsync(name),
            ["channels", var name] => await new ConnectionCalls(call).ReadChannelAsync(name),
            ["connections", var name, "sessions"] => await new ConnectionCalls(call).ListSessionsAsync(name),

            ["connections", var name, "channels"] => await new ConnectionCalls(call).ListChannelsAsync(host: null, name),
            ["channels"] or ["vhosts", _, "channels"] => await new ConnectionCalls(call).ListChannelsAsync(host, connectionName: null),
            ["consumers"] or ["consumers", _] => call.Many(await new ConnectionCalls(call).ConsumersAsync(host), row => row.ToJson()),
            ["definitions" or "all-configuration"] or ["definitions", _] => new DefinitionCalls(call, host).Export(),
            // Our own list, which declares no standard exchange and so needs no permission in any virtual host.
            ["declared-exchanges"] => await new ExchangeCalls(call).DescribeAsync(call.Visible<AmqpExchange>(host: null)),
            ["dead-letter-topics"] => DeadLetterTargets.List(call),
            ["dead-letter-topics", var topic] => DeadLetterTargets.ListOrigins(call, topic),
            ["allowed-operations", var kind, .. var names] => new AllowedOperations(call).List(kind, names),
            ["stopped-routes"] => new OwnedRoutes(call).ListStopped(),
            ["users", var user, "routes"] => new OwnedRoutes(call).ListDependingOn(user),
            _ => MissingFeatures.Read(call),
        };
    }

    private static async Task<ManagementResponse> ChangeAsync(ApiCall call) =>
        (call.Request.Method, call.Path) switch
        {
            ("PUT", ["vhosts", var host]) => await new HostCalls(call).PutAndGrantAsync(host),
            ("DELETE", ["vhosts", var host]) => await new HostCalls(call).DeleteAsync(host),
            (var method and ("POST" or "DELETE"), ["vhosts", var host, "deletion", "protection"]) => await new HostCalls(call).ProtectAsync(
                host,
                isProtected: method == "POST"
            ),
            (var method and ("PUT" or "DELETE"), ["vhost-limits" or "user-limits", var subject, var name]) => await LimitsOf(call)
                .ChangeAsync(subject, name, deletes: method == "DELETE"),
            ("PUT", ["global-parameters", var name]) => await new ParameterCalls(call).PutGlobalAsync(name),
            ("DELETE", ["global-parameters", var name]) => await new ParameterCalls(call).DeleteGlobalAsync(name),
            ("PUT", ["cluster-name"]) => await new ParameterCalls(call).PutGlobalAsync(ClientLogin.ClusterNameKey.Name, field: "name"),
            ("PUT", ["feature-flags", var name, "enable"]) => new ClusterCalls(call).EnableFeature(name),
            (_, ["users" or "permissions" or "topic-permissions", ..]) => await ChangeUsersAsync(call),
            ("PUT", ["exchanges", var host, var name]) => await DeclareAsync(call, host, Unaliased(name), isQueue: false),
            ("PUT", ["queues", var host, var name]) => await DeclareAsync(call, host, name, isQueue: true),
            ("DELETE", [var kind and ("queues" or "exchanges"), var host, var name]) => await ChangeAsync(
                call,
                call.Find(host, name, isQueue: kind == "queues"),
                (client, entry) =>
                    client.DeleteAsync(
                        entry,
                        call.Query("if-unused") == "true",
                        call.Query("if-empty") == "true",
                        call.Query("force") == "true"
                    )
            ),
            ("DELETE", ["queues", var host, var name, "contents"]) => await ChangeAsync(
                call,
                call.Find(host, name, isQueue: true),
                (client, _) => client.PurgeAsync(name)
            ),
            ("POST", ["exchanges", var host, var name, "publish"]) => await new MessageCalls(call).PublishAsync(host, Unaliased(name)),
            ("POST", ["queues", var host, var name, "get"]) => await new MessageCalls(call).GetAsync(host, name),
            ("POST", ["queues", var host, var name, "skip"]) => await new MessageCalls(call).SkipAsync(host, name),
            ("POST", ["bindings", _, "e", _, "q" or "e", _]) => await new BindingCalls(call).AddAsync(EndsOf(call)),
            ("DELETE", ["bindings", _, "e", _, "q" or "e", _, var key]) => await new BindingCalls(call).DeleteAsync(EndsOf(call), key),
            ("PUT", ["policies" or "operator-policies", var host, var name]) => await PoliciesOf(call).SetAsync(host, name, call.Body),
            ("POST", ["policies" or "operator-policies", var host, var name, "check"]) => PoliciesOf(call).Validate(host, name, call.Body),
            ("DELETE", ["policies" or "operator-policies", var host, var name]) => await PoliciesOf(call).DeleteAsync(host, name),
            ("DELETE", ["connections", var name]) => await new ConnectionCalls(call).CloseAsync(name),
            ("DELETE", ["connections", "username", var user]) => await new ConnectionCalls(call).CloseOfUserAsync(user),
            ("POST", ["definitions" or "all-configuration"] or ["definitions", _]) => await new DefinitionCalls(
                call,
                call.Path.ElementAtOrDefault(1)
            ).ImportAsync(),
            ("POST", ["definitions-check"]) => new DefinitionCalls(call, host: null).Check(),
            _ => MissingFeatures.Change(call),
        };

    /// <summary>Serves a call that changes users. Completes when the change is in force on every node.</summary>
    private static async Task<ManagementResponse> ChangeUsersAsync(ApiCall call)
    {
        call.RequireOnCluster("users", AclOperation.Alter);
        var response = (call.Request.Method, call.Path) switch
        {
            ("PUT", ["users", var user]) => await new UserCalls(call).PutAsync(user, call.Body),
            ("DELETE", ["users", var user]) when !call.Users.Exists(user) => ManagementResponse.Missing,
            ("DELETE", ["users", var user]) => await new UserCalls(call).DeleteAsync([user]),
            ("POST", ["users", "bulk-delete"]) => await new UserCalls(call).DeleteAsync(call.Body.Names("users")),
            ("DELETE", ["topic-permissions", var host, var user, var exchange]) => await new PermissionCalls(
                call,
                isForTopics: true
            ).DeleteAsync(host, user, exchange),
            ("PUT", [not "users" and var kind, var host, var user]) => await PermissionsOf(call, kind).PutAsync(host, user, call.Body),
            ("DELETE", [not "users" and var kind, var host, var user]) => await PermissionsOf(call, kind).DeleteAsync(host, user),
            _ => MissingFeatures.Change(call),
        };
        await call.SpreadMetadataAsync();
        return response;
    }

    private static async Task<ManagementResponse> DeclareAsync(ApiCall call, string host, string name, bool isQueue)
    {
        var isNew = call.Find(host, name, isQueue) is null;
        await call.AsClientAsync(call.Existing(host), client =>
            isQueue ? client.DeclareAsync(call.Body.AsQueue(name)) : client.DeclareAsync(call.Body.AsExchange(name))
        );
        return ManagementResponse.Stored(isNew);
    }

    private static async Task<ManagementResponse> ChangeAsync(
        ApiCall call,
        Destination? entry,
        Func<DirectSession, Destination, Task> change
    )
    {
        if (entry is null)
            return ManagementResponse.Missing;
        await call.AsClientAsync(entry.VirtualHost, client => change(client, entry));
        return ManagementResponse.Done;
    }

    private static PermissionCalls PermissionsOf(ApiCall call, string segment) => new(call, isForTopics: segment == "topic-permissions");

    private static PolicyCalls PoliciesOf(ApiCall call) => new(call, isOperator: call.Path[0] == "operator-policies");

    private static LimitCalls LimitsOf(ApiCall call) => new(call, isOfUsers: call.Path[0] == "user-limits");

    private static BindingRow EndsOf(ApiCall call) =>
        new(call.Existing(call.Path[1]), Unaliased(call.Path[3]), call.Path[5], IsToQueue: call.Path[4] == "q");

    /// <summary>Maps amq.default to the default exchange's empty name, which cannot end a path.</summary>
    private static string Unaliased(string exchange) => exchange == "amq.default" ? "" : exchange;
}
