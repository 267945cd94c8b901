using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Operations;

namespace LogCluster.Admin.DesiredState;

/// <summary>A section of RabbitMQ definitions that a <see cref="ClusterState"/> can contain, with the rules for its entries.</summary>
public sealed class AmqpSection
{
    private readonly string[] _keys;

    private AmqpSection(string id, string kind, params string[] keys)
    {
        Id = id;
        Kind = kind;
        _keys = keys;
    }

    public static AmqpSection VirtualHosts { get; } = new("vhosts", "vhost", "name");

    public static AmqpSection Policies { get; } = new("policies", "policy", "vhost", "name");

    public static AmqpSection Exchanges { get; } = new("exchanges", "exchange", "vhost", "name");

    public static AmqpSection Queues { get; } = new("queues", "queue", "vhost", "name");

    public static AmqpSection Bindings { get; } =
        new("bindings", "binding", "vhost", "source", "destination_type", "destination", "routing_key", "arguments");

    /// <summary>All sections. An entry refers only to those of earlier sections.</summary>
    public static IReadOnlyList<AmqpSection> All { get; } = [VirtualHosts, Policies, Exchanges, Queues, Bindings];

    /// <summary>The name of the section, and the first segment of its management API path.</summary>
    public string Id { get; }

    public string Kind { get; }

    /// <summary>Returns a text that is equal for two entries of the same resource.</summary>
    public string KeyOf(JsonObject entry) => string.Join('\0', _keys.Select(key => AmqpResources.TextOf(entry[key])));

    /// <summary>Returns the name that a prefix selects. A binding belongs to its destination.</summary>
    internal string NameOf(JsonObject entry) => $"{entry[this == Bindings ? "destination" : "name"]}";

    internal string TitleOf(JsonObject entry) =>
        (this == Bindings ? $"{entry["source"]} to {NameOf(entry)}" : NameOf(entry))
        + ((string?)entry["vhost"] is { } host and not ManagementClient.DefaultHost ? $" in {host}" : "");

    /// <summary>Lists the fields that differ. A null entry does not exist. A field that the wanted entry omits is not compared.</summary>
    internal List<Difference> Compare(JsonObject? current, JsonObject? wanted)
    {
        var (before, after) = (Flatten(current, wanted), Flatten(wanted, wanted));
        // The cluster adds the default type to each queue.
        const string TypeField = "arguments.x-queue-type";
        if (this == Queues && !after.ContainsKey(TypeField))
            before.Remove(TypeField);
        var fields = ResourceChange.Between(before, after, JsonNode.DeepEquals, AmqpResources.TextOf);
        // Such values differ only in their types, like 5 and "5".
        return fields.ConvertAll(field =>
            field.Now == field.After
                ? new(field.Subject, before[field.Subject]?.ToJsonString(), after[field.Subject]?.ToJsonString())
                : field
        );
    }

    private static Dictionary<string, JsonNode?> Flatten(JsonObject? entry, JsonObject? selection)
    {
        var fields = new Dictionary<string, JsonNode?>(StringComparer.Ordinal);
        foreach (var (name, value) in entry ?? [])
        {
            if (name is "name" or "vhost" or "source" or "destination" || selection?.ContainsKey(name) == false)
                continue;
            if (value is JsonObject table)
            {
                foreach (var (key, inner) in table)
                    fields[$"{name}.{key}"] = inner;
            }
            else
            {
                fields[name] = value;
            }
        }

        return fields;
    }
}
