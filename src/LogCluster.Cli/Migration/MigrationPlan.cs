using System.Text.Json.Nodes;
using LogCluster.Admin.Connections;

namespace LogCluster.Cli.Migration;

/// <summary>
/// The definitions of a source that a target takes, and the remarks on all else. The target judges them, so its rules exist once. A plan is
/// never stored: each run reads both ends again.
/// </summary>
internal sealed class MigrationPlan
{
    private static readonly string[] Sections = ["vhosts", "parameters", "policies", "exchanges", "queues", "bindings"];

    private readonly Dictionary<string, List<JsonNode>> _sections;

    private MigrationPlan(JsonNode export, string[] hosts) =>
        _sections = Sections.ToDictionary(
            section => section,
            section => Items(export[section]).FindAll(entry => hosts is [] || hosts.Contains(HostOf(entry), StringComparer.Ordinal)),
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

    /// <param name="hosts">Empty for all virtual hosts.</param>
    public static async Task<MigrationPlan> ReadAsync(AmqpSide source, AmqpSide target, string[] hosts, CancellationToken cancellation)
    {
        const string Id = "global-parameters/internal_cluster_id";
        if (JsonNode.DeepEquals(await source.GetAsync(Id, cancellation), await target.GetAsync(Id, cancellation)))
            throw new AdminException("Both addresses lead to the same cluster.");
        var export = await source.GetAsync("definitions", cancellation);
        var plan = new MigrationPlan(export, hosts);
        if (hosts.Except(plan._sections["vhosts"].Select(HostOf), StringComparer.Ordinal).FirstOrDefault() is { } unknown)
            throw new AdminException($"The source has no vhost {unknown}.");

        plan.NoteClients(export, Items(await source.GetAsync("connections?columns=vhost,protocol", cancellation)));
        plan.LeaveTemporaryQueues();
        plan.CompareQuorumQueues(await source.GetAsync("overview", cancellation), await target.GetAsync("overview", cancellation));
        plan.LeaveRefused(
            Items(await target.CallAsync(HttpMethod.Post, "definitions-check", plan.Definitions, isOptional: true, cancellation))
        );
        plan.Count(Items(await source.GetAsync("queues?columns=vhost,name,messages,consumers", cancellation)));
        foreach (var exchange in plan._sections["exchanges"].Where(exchange => $"{exchange["type"]}" == "x-delayed-message"))
            plan.Note(exchange, "exchanges", "its pending messages can move only when they are due");
        return plan;
    }

    private static List<JsonNode> Items(JsonNode? list) => [.. list?.AsArray().OfType<JsonNode>() ?? []];

    private static string HostOf(JsonNode entry) => $"{entry["vhost"] ?? entry["name"]}";

    private static (string Host, string Name) KeyOf(JsonNode entry, string field = "name") => (HostOf(entry), $"{entry[field]}");

    private void Note(JsonNode entry, string section, string text, bool isObstacle = false) =>
        Remarks.Add(new($"{entry["name"]} ({section} of {HostOf(entry)})", text, isObstacle));

    private void NoteClients(JsonNode export, List<JsonNode> connections)
    {
        if (Items(export["users"]).ConvertAll(user => $"{user["name"]}") is [_, ..] users)
            Remarks.Add(new($"{Excerpt.OfNames(users)} (users)", "passwords and permissions are not copied", IsObstacle: false));
        var hosts = _sections["vhosts"].ConvertAll(HostOf);
        var protocols = connections.Where(one => hosts.Contains(HostOf(one))).Select(one => $"{one["protocol"]}");
        foreach (
            var protocol in protocols
                .Distinct(StringComparer.Ordinal)
                .Where(name => name.Length > 0 && !name.Contains(" 0-9", StringComparison.Ordinal))
        )
            Remarks.Add(new($"{protocol} (connections)", "only clients of AMQP 0-9-1 can move", IsObstacle: true));
    }

    /// <summary>A queue keeps the rules that it is declared with, so the target must have those of the source first.</summary>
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
                    "those of RabbitMQ 4.3 have other rules, so first set amqp.quorum.queue.behavior=4.3 on the target",
                    IsObstacle: true
                )
            );
    }

    /// <summary>A copy would never get a consumer, and so would fill up.</summary>
    private void LeaveTemporaryQueues() =>
        Leave(
            "queues",
            _sections["queues"]
                .FindAll(queue => (bool)queue["auto_delete"]! && !(bool)queue["durable"]!)
                .ConvertAll(queue => (queue, "it is temporary, so its client declares it again")),
            isObstacle: false
        );

    private void LeaveRefused(List<JsonNode> refusals)
    {
        foreach (var section in refusals.GroupBy(refusal => $"{refusal["section"]}", StringComparer.Ordinal))
            Leave(
                section.Key,
                [.. section.Select(refusal => (_sections[section.Key][(int)refusal["index"]!], $"{refusal["reason"]}"))],
                isObstacle: true
            );
        var hosts = _sections["vhosts"].Select(HostOf).ToHashSet(StringComparer.Ordinal);
        foreach (var entries in _sections.Values)
            entries.RemoveAll(entry => !hosts.Contains(HostOf(entry)));
        foreach (
            var binding in _sections["bindings"]
                .FindAll(binding => $"{binding["source"]}".StartsWith("amq.rabbitmq.", StringComparison.Ordinal))
        )
        {
            _sections["bindings"].Remove(binding);
            Remarks.Add(new($"{binding["source"]} (bindings of {HostOf(binding)})", "only RabbitMQ has this exchange", IsObstacle: true));
        }
    }

    /// <summary>Takes entries out of the plan, with their bindings.</summary>
    private void Leave(string section, List<(JsonNode Entry, string Reason)> left, bool isObstacle)
    {
        left.ForEach(one => Note(one.Entry, section, one.Reason, isObstacle));
        var keys = left.Select(one => KeyOf(one.Entry)).ToHashSet();
        _sections[section].RemoveAll(entry => keys.Contains(KeyOf(entry)));
        _sections["bindings"]
            .RemoveAll(binding =>
                ($"{binding["destination_type"]}s" == section && keys.Contains(KeyOf(binding, "destination")))
                || (section == "exchanges" && keys.Contains(KeyOf(binding, "source")))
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
        );
    }
}

/// <summary>Something that a move leaves behind.</summary>
/// <param name="IsObstacle">The target does not serve it.</param>
internal sealed record Remark(string Subject, string Text, bool IsObstacle);

/// <summary>A queue to move. RabbitMQ's figures are some seconds old, and null for a new queue.</summary>
internal sealed record SourceQueue(string Host, string Name, bool IsAutoDelete, long? Messages, long? Consumers);
