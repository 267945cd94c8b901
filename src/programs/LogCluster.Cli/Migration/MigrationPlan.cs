using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using LogCluster.Admin.Connections;

namespace LogCluster.Cli.Migration;

/// <summary>
/// The source definitions that the target accepts, with remarks on the rest. The target validates them, so its rules are not duplicated.
/// Plans are never stored: each run reads both brokers again.
/// </summary>
internal sealed class MigrationPlan
{
    /// <summary>The field of the management API overview that only LogCluster returns.</summary>
    private const string UserManagement = "user_management";

    private static readonly string[] Sections =
    [
        "vhosts",
        "parameters",
        "policies",
        "exchanges",
        "queues",
        "bindings",
        "users",
        "topic_permissions",
        "permissions",
    ];

    private readonly Dictionary<string, List<JsonNode>> _sections;

    /// <summary>RabbitMQ's permissions of the user who reads the source.</summary>
    private List<JsonNode> _ownPermissions = [];

    private MigrationPlan(JsonNode export, string[] hosts) =>
        _sections = Sections.ToDictionary(
            section => section,
            section =>
                Items(export[section])
                    .FindAll(entry => hosts is [] || section == "users" || hosts.Contains(HostOf(entry), StringComparer.Ordinal)),
            StringComparer.Ordinal
        );

    public List<Remark> Remarks { get; } = [];

    public List<SourceQueue> Queues { get; } = [];

    public JsonObject Definitions =>
        new(
            _sections.Select(section =>
                KeyValuePair.Create(
                    section.Key,
                    (JsonNode?)new System.Text.Json.Nodes.JsonArray([.. section.Value.Select(entry => entry.DeepClone())])
                )
            )
        );

    public string Summary =>
        string.Join(
            ", ",
            _sections
                .Where(section => section.Value.Count > 0)
                .Select(section => $"{section.Value.Count} {(section.Value.Count > 1 ? section.Key : SingularOf(section.Key))}")
        );

    private static string SingularOf(string section) => section == "policies" ? "policy" : section.TrimEnd('s');

    /// <summary>Reads both brokers and builds the migration plan.</summary>
    /// <param name="hosts">Empty for all virtual hosts.</param>
    public static async Task<MigrationPlan> ReadAsync(
        MigrationEndpoint source,
        MigrationEndpoint target,
        string[] hosts,
        CancellationToken cancellation
    )
    {
        const string Id = "global-parameters/internal_cluster_id";
        if (JsonNode.DeepEquals(await source.GetAsync(Id, cancellation), await target.GetAsync(Id, cancellation)))
            throw new AdminException("The source and the target are the same cluster.");
        var export = await source.GetAsync("definitions", cancellation);
        var plan = new MigrationPlan(export, hosts);
        if (hosts.Except(plan._sections["vhosts"].Select(HostOf), StringComparer.Ordinal).FirstOrDefault() is { } unknown)
            throw new AdminException($"The source has no vhost {unknown}.");

        var (ofSource, ofTarget) = (await source.GetAsync("overview", cancellation), await target.GetAsync("overview", cancellation));
        if (ofSource[UserManagement] is null)
            plan._ownPermissions = plan._sections["permissions"].FindAll(permission => NameOf(permission) == source.User);
        plan.LeaveUsers(ofTarget, target.User, hasAllHosts: hosts is []);
        plan.LeaveBindingsOfRabbit();
        foreach (
            var name in Items(export["global_parameters"])
                .Select(NameOf)
                .Where(name => hosts is [] && name is not ("cluster_name" or "cluster_tags" or "internal_cluster_id"))
        )
            plan.Remarks.Add(new($"{name} (global parameters)", "not copied, because it configures the source cluster", IsObstacle: false));
        plan.NoteClients(Items(await source.GetAsync("connections?columns=vhost,protocol", cancellation)));
        plan.LeaveTemporaryQueues();
        plan.CompareQuorumQueues(ofSource, ofTarget);
        plan.LeaveRefused(
            Items(await target.CallAsync(HttpMethod.Post, "definitions-check", plan.Definitions, isOptional: true, cancellation))
        );
        if ($"{ofTarget[UserManagement] ?? "on"}" == "on")
            await plan.CompareUsersAsync(export, target, hasAllHosts: hosts is [], cancellation);
        plan.Count(Items(await source.GetAsync("queues?columns=vhost,name,messages,consumers", cancellation)));
        foreach (var exchange in plan._sections["exchanges"].Where(exchange => $"{exchange["type"]}" == "x-delayed-message"))
            plan.Note(exchange, "exchanges", "its pending messages can be migrated only when they are due");
        return plan;
    }

    /// <summary>
    /// Verifies that both brokers permit migrating these queues' messages, without changing anything. Throws <see cref="AdminException"/>
    /// otherwise.
    /// </summary>
    public async Task CheckMoveAsync(
        MigrationEndpoint source,
        MigrationEndpoint target,
        List<SourceQueue> queues,
        CancellationToken cancellation
    )
    {
        if (queues is [])
            return;
        if (queues.Find(queue => !MayRead(queue)) is { } closed)
            throw new AdminException($"The user {source.User} may not read the queue {closed.Name} of {closed.Host} at the source.");
        var moves = queues.Select(queue => new JsonObject
        {
            ["vhost"] = queue.Host,
            ["name"] = queue.Name,
            ["exchange"] = QueueMove.DetourOf(queue),
        });
        var check = new JsonObject
        {
            ["vhosts"] = Definitions["vhosts"]!.DeepClone(),
            ["moves"] = new System.Text.Json.Nodes.JsonArray([.. moves]),
        };
        if (Items(await target.CallAsync(HttpMethod.Post, "definitions-check", check, isOptional: true, cancellation)) is [var refusal, ..])
            throw new AdminException(
                $"The target would refuse the messages: {refusal["reason"]}.\nGrant the user all permissions in that vhost. If the "
                    + "target lacks the vhost, first run this with --definitions-only."
            );

        var hosts = queues.Select(queue => queue.Host).Distinct(StringComparer.Ordinal).ToList();
        foreach (var host in hosts)
            await (await source.ConnectAsync(host, cancellation)).DisposeAsync();
        // A virtual host that the move will add cannot be opened yet, and the user may have no permission in the others.
        var existing = Items(await target.GetAsync("vhosts?columns=name", cancellation)).Select(NameOf);
        foreach (var host in hosts.Intersect(existing, StringComparer.Ordinal).DefaultIfEmpty())
            await target.ProbeAsync(host, cancellation);
    }

    private bool MayRead(SourceQueue queue)
    {
        if (_ownPermissions.Find(permission => HostOf(permission) == queue.Host) is not { } own)
            return true;
        try
        {
            return $"{own["read"]}" is { Length: > 0 } pattern
                && Regex.IsMatch(queue.Name, pattern, RegexOptions.None, TimeSpan.FromSeconds(1));
        }
        catch (Exception e) when (e is ArgumentException or RegexMatchTimeoutException)
        {
            // Only the source can judge this pattern.
            return true;
        }
    }

    private static string NameOf(JsonNode entry) => $"{entry["name"] ?? entry["user"] ?? entry["source"]}";

    private static List<JsonNode> Items(JsonNode? list) => [.. list?.AsArray().OfType<JsonNode>() ?? []];

    private static string HostOf(JsonNode entry) => $"{entry["vhost"] ?? entry["name"]}";

    private static (string Host, string Name) KeyOf(JsonNode entry, string field = "name") => (HostOf(entry), $"{entry[field]}");

    private void Note(JsonNode entry, string section, string text, bool isObstacle = false) =>
        Remarks.Add(new($"{NameOf(entry)} ({section}{(section == "users" ? "" : $" of {HostOf(entry)}")})", text, isObstacle));

    private void NoteClients(List<JsonNode> connections)
    {
        var hosts = _sections["vhosts"].ConvertAll(HostOf);
        var protocols = connections.Where(one => hosts.Contains(HostOf(one))).Select(one => $"{one["protocol"]}");
        foreach (
            var protocol in protocols
                .Distinct(StringComparer.Ordinal)
                .Where(name => name.Length > 0 && !name.Contains(" 0-9", StringComparison.Ordinal))
        )
            Remarks.Add(
                new(
                    $"{protocol} (connections)",
                    "messages are migrated over AMQP 0-9-1, which cannot express all properties of other protocols",
                    IsObstacle: true
                )
            );
    }

    /// <summary>
    /// Reports if the target lacks the source's quorum queue behavior. It must be configured first, because a queue keeps the rules from
    /// its declaration.
    /// </summary>
    private void CompareQuorumQueues(JsonNode source, JsonNode target)
    {
        const string Behavior = "quorum_queue_behavior";
        var isSourceNew =
            Version.TryParse($"{source[Behavior] ?? source["rabbitmq_version"]}".Split('-', '+')[0], out var release)
            && release >= new Version(4, 3);
        var hasQuorumQueues = _sections["queues"].Exists(queue => $"{queue["arguments"]?["x-queue-type"]}" == "quorum");
        if (isSourceNew && hasQuorumQueues && $"{target[Behavior]}" == "4.2")
            Remarks.Add(
                new(
                    "quorum queues",
                    "they behave differently in RabbitMQ 4.3, so first set amqp.quorum.queue.behavior=4.3 on the target",
                    IsObstacle: true
                )
            );
    }

    /// <summary>Excludes temporary queues from the plan, because their copies would have no consumers and fill up.</summary>
    private void LeaveTemporaryQueues() =>
        Leave(
            "queues",
            _sections["queues"]
                .FindAll(queue => (bool)queue["auto_delete"]! && !(bool)queue["durable"]!)
                .ConvertAll(queue => (queue, "it is temporary, so its client declares it again")),
            isObstacle: false
        );

    /// <summary>
    /// Excludes the users that are not migrated. This does not block the migration, because their clients can use the target's users.
    /// </summary>
    private void LeaveUsers(JsonNode target, string ownUser, bool hasAllHosts)
    {
        var permitted = _sections["permissions"].Select(NameOf).ToHashSet(StringComparer.Ordinal);
        _sections["users"].RemoveAll(user => !hasAllHosts && !permitted.Contains(NameOf(user)));
        var management = $"{target[UserManagement] ?? ($"{target["cluster_name"]}" == "LogCluster" ? "its release is too old" : "on")}";
        foreach (var left in _sections["users"].GroupBy(ReasonToLeave, StringComparer.Ordinal).Where(left => left.Key is not null).ToList())
        {
            Remarks.Add(new($"{Excerpt.OfNames([.. left.Select(NameOf)])} (users)", $"not copied, because {left.Key}", IsObstacle: false));
            Remove("users", [.. left]);
        }

        string? ReasonToLeave(JsonNode user) =>
            management != "on" ? $"on the target {management}"
            : NameOf(user) == ownUser ? "the migration itself authenticates as this user"
            : NameOf(user) == "guest" ? "the target may accept this user from any host"
            : user["password_hash"] is null ? "the source has no password hash"
            : null;
    }

    /// <summary>
    /// Reports passwords that the migration replaces, and users and permissions that only the target has. Those entries are retained: only
    /// the operator knows whether they are obsolete.
    /// </summary>
    private async Task CompareUsersAsync(JsonNode export, MigrationEndpoint target, bool hasAllHosts, CancellationToken cancellation)
    {
        List<JsonNode> users,
            permissions;
        try
        {
            users = Items(await target.GetAsync("users", cancellation)).FindAll(IsOfClient);
            permissions = Items(await target.GetAsync("permissions", cancellation)).FindAll(IsOfClient);
        }
        catch (AdminException)
        {
            // A tenant may move its queues without any permission on users.
            return;
        }

        var hashes = _sections["users"].ToDictionary(NameOf, HashOf, StringComparer.Ordinal);
        foreach (var user in users.Where(user => hashes.GetValueOrDefault(NameOf(user), HashOf(user)) != HashOf(user)))
            Note(user, "users", "the target has this user too, and the migration replaces its password and tags with those of the source");

        var names = Items(export["users"]).Select(NameOf).ToHashSet(StringComparer.Ordinal);
        foreach (var user in users.Where(user => hasAllHosts && user["password_hash"] is not null && !names.Contains(NameOf(user))))
            Note(
                user,
                "users",
                "only the target has this user, and it is not deleted. If you have deleted it at the source, delete it there too"
            );

        var hosts = _sections["vhosts"].Select(HostOf).ToHashSet(StringComparer.Ordinal);
        var replaced = _sections["permissions"].Select(permission => KeyOf(permission, "user")).ToHashSet();
        var granted = Items(export["permissions"]).Select(PermissionsOf).ToHashSet();
        foreach (var kept in permissions.Where(one => hosts.Contains(HostOf(one)) && !replaced.Contains(KeyOf(one, "user"))))
        {
            if (!granted.Contains(PermissionsOf(kept)))
                Note(
                    kept,
                    "permissions",
                    "only the target has these, and they are not revoked. If you have revoked them at the source, do so there too"
                );
        }

        bool IsOfClient(JsonNode entry) => NameOf(entry) != target.User && NameOf(entry) != "guest";

        static string HashOf(JsonNode user) => $"{user["password_hash"]}";

        static ((string, string), string, string, string) PermissionsOf(JsonNode permission) =>
            (KeyOf(permission, "user"), $"{permission["configure"]}", $"{permission["write"]}", $"{permission["read"]}");
    }

    private void LeaveRefused(List<JsonNode> refusals)
    {
        // Each removal moves the later entries, so the indexes are resolved first.
        var refused = (
            from refusal in refusals
            let section = $"{refusal["section"]}"
            select (Section: section, Entry: _sections[section][(int)refusal["index"]!], Reason: $"{refusal["reason"]}")
        ).ToList();
        foreach (var section in refused.GroupBy(one => one.Section, StringComparer.Ordinal))
        {
            // An entry that has left with its virtual host, its end or its user needs no remark of its own.
            var present = _sections[section.Key].ToHashSet();
            Leave(
                section.Key,
                [.. section.Where(one => present.Contains(one.Entry)).Select(one => (one.Entry, one.Reason))],
                isObstacle: true
            );
        }
    }

    private void LeaveBindingsOfRabbit() =>
        Leave(
            "bindings",
            _sections["bindings"]
                .FindAll(binding => $"{binding["source"]}".StartsWith("amq.rabbitmq.", StringComparison.Ordinal))
                .ConvertAll(binding => (binding, "only RabbitMQ has this exchange")),
            isObstacle: true
        );

    private void Leave(string section, List<(JsonNode Entry, string Reason)> left, bool isObstacle)
    {
        left.ForEach(one => Note(one.Entry, section, one.Reason, isObstacle));
        Remove(section, [.. left.Select(one => one.Entry)]);
    }

    /// <summary>Removes definitions from the plan, together with the definitions that depend on them.</summary>
    private void Remove(string section, HashSet<JsonNode> left)
    {
        _sections[section].RemoveAll(left.Contains);
        var keys = left.Select(entry => KeyOf(entry)).ToHashSet();
        var names = left.Select(NameOf).ToHashSet(StringComparer.Ordinal);
        foreach (var (other, entries) in _sections)
            entries.RemoveAll(entry =>
                (section, other) switch
                {
                    ("vhosts", not "users") => names.Contains(HostOf(entry)),
                    ("users", "permissions" or "topic_permissions") => names.Contains(NameOf(entry)),
                    ("queues" or "exchanges", "bindings") => (
                        $"{entry["destination_type"]}s" == section && keys.Contains(KeyOf(entry, "destination"))
                    ) || (section == "exchanges" && keys.Contains(KeyOf(entry, "source"))),
                    _ => false,
                }
            );
    }

    private void Count(List<JsonNode> listed)
    {
        var figures = listed.ToDictionary(queue => KeyOf(queue));
        Queues.AddRange(
            from queue in _sections["queues"]
            let key = KeyOf(queue)
            let known = figures.GetValueOrDefault(key)
            orderby key
            select new SourceQueue(key.Host, key.Name, (bool)queue["auto_delete"]!, (long?)known?["messages"], (long?)known?["consumers"])
            {
                IsQuorum = $"{queue["arguments"]?["x-queue-type"]}" == "quorum",
            }
        );
    }
}

/// <summary>A note in the migration plan, typically about a definition that is not migrated.</summary>
/// <param name="IsObstacle">Whether the target does not support the definition.</param>
internal sealed record Remark(string Subject, string Text, bool IsObstacle);

/// <summary>A queue to migrate. RabbitMQ's message and consumer counts lag by a few seconds, and are null for a new queue.</summary>
internal sealed record SourceQueue(string Host, string Name, bool IsAutoDelete, long? Messages, long? Consumers)
{
    public bool IsQuorum { get; init; }
}
