using LogCluster.Core.Security;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Management;

/// <summary>Dry-runs a definitions import with the import's own checks, to find the entries that would be rejected.</summary>
/// <param name="host">The virtual host, or null for all virtual hosts. With null, each entry specifies its own virtual host.</param>
internal sealed class DefinitionCheck(ApiCall call, string? host)
{
    /// <summary>
    /// The maximum number of reported rejections. The limit is needed because a rejection is far more expensive than its small input entry.
    /// </summary>
    private const int RefusalsMax = 10_000;

    private readonly List<DefinitionRefusal> _refusals = [];

    /// <summary>The virtual hosts that the import will add.</summary>
    private readonly HashSet<string> _hosts = new(StringComparer.Ordinal);

    /// <summary>
    /// Returns whether the node has no authentication. It then behaves like RabbitMQ with the default user, so guest needs no import.
    /// </summary>
    public static bool HasOnlyGuest(ApiCall call) => !call.Node.Runtime.Authentication.HasUsers && call.Permissions.IsUnlimited;

    /// <summary>Returns the rejected entries in import order. Throws <see cref="AmqpException"/> if there are too many.</summary>
    public List<DefinitionRefusal> Run()
    {
        if (host is null)
            Each("vhosts", entry =>
            {
                new HostCalls(call).Check(entry.Name("name"), entry);
                _hosts.Add(entry.Name("name"));
            });
        Each("parameters", entry => new ParameterCalls(call).Plan(ExistingHostOf(entry), entry));
        if (host is null)
            Each("global_parameters", entry =>
            {
                if (ParameterCalls.IsImported(entry))
                    new ParameterCalls(call).PlanGlobal(entry.Name("name"), entry);
            });
        Each("policies", entry => new PolicyCalls(call).Checked(ExistingHostOf(entry), entry.Name("name"), entry));
        CheckDeclarations();
        if (host is null)
            CheckUsers();
        EachInHost("moves", asAdministrator: false, CheckMove);
        return _refusals;
    }

    private void CheckDeclarations()
    {
        Dictionary<string, Dictionary<string, ExchangeRequest>> exchanges = new(StringComparer.Ordinal);
        Dictionary<string, HashSet<string>> queues = new(StringComparer.Ordinal);
        EachInHost("exchanges", asAdministrator: true, (session, entry) =>
        {
            var request = entry.AsExchange(entry.Name("name"));
            new ExchangeOperations(session).Check(request);
            Of(exchanges, session)[request.Name] = request;
        });
        EachInHost("queues", asAdministrator: true, (session, entry) =>
        {
            new QueueOperations(session).Check(entry.AsQueue(entry.Name("name")));
            Of(queues, session).Add(entry.Name("name"));
        });
        EachInHost("bindings", asAdministrator: true, (session, entry) =>
            new ExchangeOperations(session).Check(
                DefinitionCalls.BindingIn(session.VirtualHost, entry),
                Of(exchanges, session),
                Of(queues, session)
            )
        );

        static T Of<T>(Dictionary<string, T> byHost, ClientSession session)
            where T : new() => byHost.TryGetValue(session.VirtualHost, out var known) ? known : byHost[session.VirtualHost] = new();
    }

    private void CheckUsers()
    {
        Dictionary<string, bool> isTaken = new(StringComparer.Ordinal);
        HashSet<(string Host, string User)> limitedByKey = [];
        Each("users", entry =>
        {
            var user = entry.Name("name");
            isTaken[user] = false;
            CheckUser(user, entry);
            isTaken[user] = true;
        });
        Each("topic_permissions", entry =>
        {
            try
            {
                CheckPermission(entry, isForTopics: true);
            }
            catch (AmqpException)
            {
                limitedByKey.Add((entry.Name("vhost"), entry.Name("user")));
                throw;
            }
        });
        Each("permissions", entry =>
        {
            if (limitedByKey.Contains((ExistingHostOf(entry), entry.Name("user"))))
                throw AmqpException.Precondition("a topic permission that narrows this permission was rejected");
            CheckPermission(entry, isForTopics: false);
        });

        void CheckPermission(JsonInput entry, bool isForTopics)
        {
            var (virtualHost, user, permissions) = (ExistingHostOf(entry), entry.Name("user"), new PermissionCalls(call, isForTopics));
            if (IsOpenGuest(user) && permissions.IsFull(entry))
                return;
            permissions.Check(virtualHost, user, entry);
            if (!isTaken.GetValueOrDefault(user, call.Users.Exists(user)))
                throw PermissionCalls.NoSuchPair;
        }
    }

    private void CheckUser(string user, JsonInput entry)
    {
        if (IsOpenGuest(user) && RabbitHashes.Fits(UserCalls.HashIn(entry) ?? [], user))
            return;
        // Two systems may have given one name to different people. The operator's own file replaces no such password anyway.
        if (new UserCalls(call).Check(user, entry) is not null && call.Users.IsForeign(user) && call.Request.Caller != AmqpAccess.Installer)
            throw AmqpException.Precondition($"'{user}' is a Kafka user, whose password and permissions an import cannot replace");
    }

    /// <summary>
    /// Validates a queue that <c>logctl migrate rabbitmq</c> will fill, directly or through its own exchange. This definitions section is a
    /// LogCluster extension.
    /// </summary>
    private static void CheckMove(ClientSession session, JsonInput entry)
    {
        var (queue, detour) = (entry.Name("name"), entry.Text("exchange"));
        session.FindDirectTarget(queue);
        session.FindQueue(queue, AclOperation.Write);
        new ExchangeOperations(session).Check(new(detour, "fanout", Durable: true, AutoDelete: true, Internal: false, Arguments: default));
        session.FindExchange(detour, AclOperation.Read);
        session.FindExchange(detour, AclOperation.Write);
    }

    private bool IsOpenGuest(string user) => user == ClientLogin.Guest && HasOnlyGuest(call);

    private string ExistingHostOf(JsonInput entry) =>
        (host ?? entry.Name("vhost")) is var name && _hosts.Contains(name) ? name : call.Existing(name);

    private void Each(string section, Action<JsonInput> check)
    {
        foreach (var (index, entry) in call.Body.Items(section).Index())
            Try(section, [index], () => check(entry));
    }

    private void EachInHost(string section, bool asAdministrator, Action<ClientSession, JsonInput> check)
    {
        List<(string Host, int Index, JsonInput Entry)> entries = [];
        foreach (var (index, entry) in call.Body.Items(section).Index())
            Try(section, [index], () => entries.Add((ExistingHostOf(entry), index, entry)));
        foreach (var ofHost in entries.GroupBy(one => one.Host, StringComparer.Ordinal))
            Try(section, ofHost.Select(one => one.Index), () => call.Inspect(ofHost.Key, asAdministrator, session =>
                {
                    foreach (var (_, index, entry) in ofHost)
                        Try(section, [index], () => check(session, entry));
                }));
    }

    private void Try(string section, IEnumerable<int> indexes, Action check)
    {
        try
        {
            check();
        }
        catch (AmqpException e) when (_refusals.Count <= RefusalsMax)
        {
            _refusals.AddRange(indexes.Select(index => new DefinitionRefusal(section, index, e)));
        }

        if (_refusals.Count > RefusalsMax)
            throw AmqpException.Precondition(
                $"more than {RefusalsMax} entries cannot be imported; the first because {_refusals[0].Cause.Message}"
            );
    }
}

/// <summary>A definitions entry that an import would reject.</summary>
internal sealed record DefinitionRefusal(string Section, int Index, AmqpException Cause);
