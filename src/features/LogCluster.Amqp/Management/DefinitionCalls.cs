using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Exports and imports RabbitMQ definitions files.</summary>
/// <param name="host">The virtual host, or null for all virtual hosts. With null, each entry specifies its own virtual host.</param>
internal sealed class DefinitionCalls(ApiCall call, string? host)
{
    /// <summary>
    /// The number of concurrent sessions that an import uses, so that declarations are batched into fewer topology writes.
    /// </summary>
    private const int Lanes = 16;

    private readonly HashSet<(string Section, int Index)> _skipped = [];

    /// <summary>Receives a warning clause for each item that the startup import skips; null for other imports.</summary>
    public Action<string>? Warn { get; init; }

    /// <summary>Whether the import reports a rejected entry to <see cref="Warn"/> and continues.</summary>
    public bool SkipsRefused { get; init; }

    /// <summary>Exports the definitions. An export serves as a backup, so it fails rather than omit entries.</summary>
    public ManagementResponse Export()
    {
        if (host is null)
            call.RequireOnCluster("policies", AclOperation.DescribeConfigs);
        var policies = new PolicyCalls(call).Visible(host);
        var entries = call.All<Destination>(host)
            .FindAll(entry => entry is not AmqpQueue { Record.Connection.IsZero: false } && !Subscription.OwnsName(entry.Name));
        if (!entries.TrueForAll(call.Sees))
            throw new AmqpException(ReplyCode.AccessRefused, "an export requires permission to describe all its queues and exchanges");
        (string Name, IEnumerable<JsonObject> Rows)[] sections =
        [
            ("parameters", new ParameterCalls(call).Visible(host)),
            ("policies", policies.Select(PolicyCalls.RowOf)),
            ("queues", entries.OfType<AmqpQueue>().Select(QueueCalls.DefinitionOf)),
            (
                "exchanges",
                entries.OfType<AmqpExchange>().Where(one => !Declarations.IsReserved(one.Name)).Select(ExchangeCalls.DefinitionOf)
            ),
            ("bindings", new BindingCalls(call).RowsTo(entries).Where(row => row.Source.Length > 0).Select(row => row.Definition)),
        ];
        if (host is null && ExportUsers() is var (users, permissions))
            sections =
            [
                ("vhosts", call.Scope(host).Select(new HostCalls(call).DefinitionOf)),
                ("users", users),
                ("permissions", permissions),
                ("topic_permissions", users is [] ? [] : new PermissionCalls(call, isForTopics: true).Visible(host: null, user: null)),
                ("global_parameters", new ParameterCalls(call).StoredGlobal),
                .. sections,
            ];
        return ManagementResponse.Written(json =>
        {
            json.WriteStartObject();
            foreach (var (name, value) in new ClusterCalls(call).Versions)
                json.WriteString(name, $"{value}");
            foreach (var (name, rows) in sections)
            {
                json.WritePropertyName(name);
                json.WriteRows(host is null ? rows : rows.Select(WithoutHost));
            }

            json.WriteEndObject();
        });
    }

    /// <summary>Lists the entries that an import would reject, by section and index. This call is a LogCluster extension.</summary>
    public ManagementResponse Check() => call.Many(new DefinitionCheck(call, host).Run(), refusal => new()
            {
                ["section"] = refusal.Section,
                ["index"] = refusal.Index,
                ["reason"] = refusal.Cause.Message,
            });

    public static BindingRequest BindingIn(string host, JsonInput entry) =>
        new BindingRow(host, entry.Name("source"), entry.Name("destination"), entry.Text("destination_type") == "queue")
            .With(entry)
            .Request;

    /// <summary>
    /// Imports the definitions. Without <see cref="SkipsRefused"/>, nothing changes if validation rejects an entry. After any other
    /// failure, the import may be retried.
    /// </summary>
    public async Task<ManagementResponse> ImportAsync()
    {
        foreach (var (section, index, cause) in new DefinitionCheck(call, host).Run())
        {
            var reason = $"{cause.Message} (entry {index + 1} of {section})";
            if (!SkipsRefused)
                throw new AmqpException(cause.Code == ReplyCode.AccessRefused ? cause.Code : ReplyCode.PreconditionFailed, reason);
            _skipped.Add((section, index));
            Warn?.Invoke(reason + await RevokeAsync(section, call.Body.Items(section)[index]));
        }

        foreach (var entry in host is null ? EntriesOf("vhosts") : [])
            await TryAsync(() => new HostCalls(call).PutAsync(entry.Name("name"), entry));
        foreach (var entry in EntriesOf("policies"))
            await TryAsync(() => new PolicyCalls(call).SetAsync(HostOf(entry), entry.Name("name"), entry));
        var parameters = new ParameterCalls(call);
        foreach (var entry in host is null ? EntriesOf("global_parameters").Where(ParameterCalls.IsImported) : [])
            await TryAsync(() => call.Catalog.ApplyAsync(parameters.PlanGlobal(entry.Name("name"), entry)));
        foreach (var entry in EntriesOf("parameters"))
            await TryAsync(() => parameters.Plan(HostOf(entry), entry)());
        await DeclareAsync("exchanges", (client, entry) => client.DeclareAsync(entry.AsExchange(entry.Name("name"))));
        await DeclareAsync("queues", (client, entry) => client.DeclareAsync(entry.AsQueue(entry.Name("name"))));
        await DeclareAsync("bindings", (client, entry) => client.BindAsync(BindingIn(HostOf(entry), entry)));
        // Last, because they may take permissions from the caller.
        if (host is null && !DefinitionCheck.HasOnlyGuest(call))
            await ImportUsersAsync();
        return ManagementResponse.Done;
    }

    /// <summary>
    /// Revokes a user's access after a rejected entry. The node starts without that entry, which may have been meant to narrow the access.
    /// </summary>
    private async Task<string> RevokeAsync(string section, JsonInput entry)
    {
        var note = "";
        await TryAsync(async () =>
        {
            if (section is "permissions" or "topic_permissions")
            {
                note = await new PermissionCalls(call, isForTopics: section != "permissions").RevokeAsync(
                    entry.Name("vhost"),
                    entry.Name("user"),
                    entry
                );
            }
            else if (section == "users" && entry.Name("name") is var user)
            {
                await call.Catalog.ApplyAsync(
                    UserCalls.TagsEntry(user, [.. call.Users.TagsOf(user).Intersect(entry.Words("tags"), StringComparer.Ordinal)])
                );
            }
        });
        return note;
    }

    /// <summary>Imports users and permissions in batched controller requests. If two entries have the same key, the last wins.</summary>
    private async Task ImportUsersAsync()
    {
        var users = EntriesOf("users")
            .GroupBy(entry => entry.Name("name"), (name, same) => (name, same.Last()), StringComparer.Ordinal)
            .ToList();
        await TryAsync(() => PutUsersAsync(users));
        // Topic permissions come first, because they narrow the others.
        List<CatalogEntry> permissions = [];
        foreach (var section in new[] { "topic_permissions", "permissions" })
        {
            foreach (var entry in EntriesOf(section))
                await TryAsync(() =>
                {
                    permissions.AddRange(
                        new PermissionCalls(call, isForTopics: section != "permissions").Plan(
                            entry.Name("vhost"),
                            entry.Name("user"),
                            entry
                        )
                    );
                    return Task.CompletedTask;
                });
        }
        await call.Catalog.ApplyAsync(permissions);
        if (users.Count + permissions.Count > 0)
            await call.SpreadMetadataAsync();
    }

    private async Task PutUsersAsync(List<(string User, JsonInput Json)> users)
    {
        if (call.Request.Caller != AmqpAccess.Installer)
            await new UserCalls(call).PutAllAsync(users);
        else
            (await new UserCalls(call).InstallAsync(users)).ForEach(user =>
                Warn?.Invoke($"the user '{user}' keeps the password that was set explicitly")
            );
    }

    private List<JsonInput> EntriesOf(string section) =>
        [.. call.Body.Items(section).Where((_, index) => !_skipped.Contains((section, index)))];

    /// <summary>
    /// Applies a change, and reports a rejection as a warning if <c>SkipsRefused</c> is set. Validation cannot predict every rejection,
    /// such as an exceeded quota.
    /// </summary>
    private async Task TryAsync(Func<Task> change)
    {
        try
        {
            await change();
        }
        catch (AmqpException e) when (SkipsRefused && ManagementResponse.Of(e).Status < 500)
        {
            Warn?.Invoke(e.Message);
        }
    }

    /// <summary>Exports users and permissions. A Kafka user is included only if it has a RabbitMQ permission or tag.</summary>
    private (List<JsonObject> Users, List<JsonObject> Permissions) ExportUsers()
    {
        var users = call.Users;
        var names = users.Names.Where(users.IsRabbitUser).ToList();
        if (names is [] && !call.Catalog.All(CatalogKind.Permission).Any())
            return ([], []);
        users.RequireReading();
        return names.TrueForAll(users.MaySee)
            ? (names.ConvertAll(new UserCalls(call).RowOf), new PermissionCalls(call).Visible(host: null, user: null))
            : throw new AmqpException(ReplyCode.AccessRefused, "an export requires permission to see all users that have permissions");
    }

    private static JsonObject WithoutHost(JsonObject row)
    {
        row.Remove("vhost");
        return row;
    }

    private string HostOf(JsonInput entry) => host ?? entry.Name("vhost");

    private async Task DeclareAsync(string section, Func<DirectSession, JsonInput, Task> declare)
    {
        foreach (var entries in EntriesOf(section).GroupBy(HostOf, StringComparer.Ordinal))
            await Task.WhenAll(entries.Chunk((entries.Count() / Lanes) + 1).Select(lane => DeclareAllAsync(entries.Key, lane)));

        async Task DeclareAllAsync(string virtualHost, JsonInput[] lane)
        {
            // A refusal ends its session, so the entries after it get a new one.
            for (var next = 0; next < lane.Length; next++)
                await TryAsync(() => call.AsAdministratorAsync(call.Existing(virtualHost), async client =>
                    {
                        for (; next < lane.Length; next++)
                            await declare(client, lane[next]);
                    }));
        }
    }
}
