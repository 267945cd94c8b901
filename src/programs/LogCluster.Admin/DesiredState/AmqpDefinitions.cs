using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;

namespace LogCluster.Admin.DesiredState;

/// <summary>The AMQP resources of a cluster, as its definitions export lists them.</summary>
internal sealed class AmqpDefinitions
{
    private readonly Dictionary<AmqpSection, List<JsonObject>> _entries;

    /// <summary>The queues and exchanges that clients or nodes create and delete by themselves.</summary>
    private readonly HashSet<(string Kind, string Host, string Name)> _transient;

    private AmqpDefinitions(JsonNode export)
    {
        _entries = AmqpSection.All.ToDictionary(
            section => section,
            section => (export[section.Id]?.AsArray() ?? []).Cast<JsonObject>().ToList()
        );
        _entries[AmqpSection.VirtualHosts] = _entries[AmqpSection.VirtualHosts]
            .ConvertAll(host => new JsonObject
            {
                ["name"] = $"{host["name"]}",
                ["description"] = $"{host["metadata"]?["description"]}",
                ["default_queue_type"] = $"{host["metadata"]?["default_queue_type"]}",
            });
        _transient =
        [
            .. from section in new[] { AmqpSection.Queues, AmqpSection.Exchanges }
            from entry in _entries[section]
            where IsTransient(entry)
            select (section.Kind, $"{entry["vhost"]}", $"{entry["name"]}"),
        ];
    }

    /// <summary>Reads the definitions; null if the cluster does not serve AMQP, or if nothing has used it yet.</summary>
    /// <param name="initializes">Whether to start the AMQP service on a cluster where nothing has used it yet.</param>
    public static async Task<AmqpDefinitions?> ReadAsync(ManagementClient api, bool initializes)
    {
        var export = await api.GetAsync("definitions");
        if (export is null && initializes && await api.HasAsync("vhosts"))
            export = await api.GetAsync("definitions");
        return export is null ? null : new(export);
    }

    public List<JsonObject> AllOf(AmqpSection section) => _entries[section];

    /// <summary>Returns the entries that users have declared to last. Only those are exported and pruned.</summary>
    public IEnumerable<JsonObject> DeclaredOf(AmqpSection section) =>
        _entries[section].Where(entry => section == AmqpSection.Bindings ? !EndsOf(entry).Any(_transient.Contains) : !IsTransient(entry));

    public static (string Kind, string Host, string Name)[] EndsOf(JsonObject binding) =>
        [
            (AmqpSection.Exchanges.Kind, $"{binding["vhost"]}", $"{binding["source"]}"),
            ($"{binding["destination_type"]}", $"{binding["vhost"]}", $"{binding["destination"]}"),
        ];

    private static bool IsTransient(JsonObject entry) =>
        entry.ContainsKey("durable")
        && (
            (bool?)entry["durable"] == false
            || (bool?)entry["auto_delete"] == true
            || entry["arguments"]?["x-auto-created"] is not null
            || $"{entry["name"]}".StartsWith("amq.", StringComparison.Ordinal)
        );
}
