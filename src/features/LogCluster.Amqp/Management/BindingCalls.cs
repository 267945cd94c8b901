using System.IO.Hashing;
using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the binding calls of the management API. A binding is visible if the caller may see its source and destination.
/// </summary>
internal sealed class BindingCalls(ApiCall call)
{
    /// <summary>Lists the visible bindings, including each queue's implicit binding to the default exchange.</summary>
    public List<BindingRow> Visible(string? host) => RowsTo(call.Visible<Destination>(host));

    public List<BindingRow> RowsTo(IEnumerable<Destination> targets) =>
        [.. targets.SelectMany(RowsTo).OrderBy(row => (row.Host, row.Source, row.Key, row.Target))];

    public ManagementResponse ListFrom(string host, string source) =>
        source.Length > 0 && call.Find(host, source, isQueue: false) is null
            ? ManagementResponse.Missing
            : call.Many(Visible(host).Where(row => row.Source == source), row => row.ToJson());

    public ManagementResponse ListTo(string host, string name, bool isQueue) =>
        call.Find(host, name, isQueue) is { } target ? call.Many(RowsTo([target]), row => row.ToJson()) : ManagementResponse.Missing;

    public List<BindingRow> Between(BindingRow ends) =>
        call.Find(ends.Host, ends.Target, ends.IsToQueue) is { } target ? RowsTo([target]).FindAll(row => row.Source == ends.Source) : [];

    /// <summary>
    /// Finds a binding by its properties key. Also accepts the unescaped key, because some tools do not double-escape it in a path.
    /// </summary>
    public BindingRow? Find(BindingRow ends, string propertiesKey)
    {
        var rows = Between(ends);
        return rows.Find(row => row.PropertiesKey == propertiesKey)
            ?? rows.Find(row => Uri.UnescapeDataString(row.PropertiesKey) == propertiesKey);
    }

    public async Task<ManagementResponse> AddAsync(BindingRow ends)
    {
        var binding = ends.With(call.Body);
        await call.AsClientAsync(binding.Host, client => client.BindAsync(binding.Request));
        return new(201) { Location = $"{Uri.EscapeDataString(binding.Target)}/{Uri.EscapeDataString(binding.PropertiesKey)}" };
    }

    public async Task<ManagementResponse> DeleteAsync(BindingRow ends, string propertiesKey)
    {
        if (Find(ends, propertiesKey) is not { } binding)
            return ManagementResponse.Missing;
        await call.AsClientAsync(binding.Host, client => client.BindAsync(binding.Request with { Unbinds = true }));
        return ManagementResponse.Done;
    }

    private IEnumerable<BindingRow> RowsTo(Destination target)
    {
        var ends = new BindingRow(target.VirtualHost, Source: "", target.Name, IsToQueue: target is AmqpQueue);
        if (ends.IsToQueue)
            yield return ends with
            {
                Key = target.Name,
            };
        foreach (var (source, record) in call.Topology.BindingsTo(target).Where(binding => call.Sees(binding.Source)))
            yield return ends with
            {
                Source = source.Name,
                Key = record.Key,
                Arguments = new(record.Arguments),
                IsDead = !RouteOwner.Of(record).MayRoute(call.Node.Services.Authorizer, (AmqpExchange)source, target),
            };
    }
}

/// <summary>A binding, with its source and destination identified by name.</summary>
internal sealed record BindingRow(
    string Host,
    string Source,
    string Target,
    bool IsToQueue,
    string Key = "",
    FieldTable Arguments = default
)
{
    /// <summary>Whether the binding routes nothing, because its owner has lost a permission.</summary>
    public bool IsDead { get; init; }

    /// <summary>
    /// The key that distinguishes bindings with the same source and destination: the escaped routing key, a tilde, and an argument hash.
    /// </summary>
    public string PropertiesKey
    {
        get
        {
            var key = Uri.EscapeDataString(Key).Replace("~", "%7E", StringComparison.Ordinal).Replace("%20", "+", StringComparison.Ordinal);
            return !Arguments.Bytes.IsEmpty ? $"{key}~{XxHash64.HashToUInt64(Encoding.UTF8.GetBytes(Arguments.Identity)):x16}"
                : key.Length > 0 ? key
                : "~";
        }
    }

    public BindingRequest Request => new(Source, Target, IsToQueue, Key, Arguments);

    public JsonObject Definition =>
        new()
        {
            ["source"] = Source,
            ["vhost"] = Host,
            ["destination"] = Target,
            ["destination_type"] = IsToQueue ? "queue" : "exchange",
            ["routing_key"] = Key,
            ["arguments"] = Arguments.ToJson(),
        };

    public BindingRow With(JsonInput json) => this with { Key = json.Name("routing_key", ""), Arguments = json.Table("arguments") };

    public JsonObject ToJson()
    {
        var row = Definition;
        row["properties_key"] = PropertiesKey;
        if (IsDead)
            row["dead"] = true;
        return row;
    }
}
