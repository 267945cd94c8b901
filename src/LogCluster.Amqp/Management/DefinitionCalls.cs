using System.Text.Json.Nodes;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Exports and imports RabbitMQ's file of definitions, without its users and permissions.</summary>
/// <param name="host">Null for all virtual hosts, which each entry then names.</param>
internal sealed class DefinitionCalls(ApiCall call, string? host)
{
    /// <summary>So many sessions declare side by side, and share the writes of the topology.</summary>
    private const int Lanes = 16;

    /// <summary>Each refusal costs far more than the few bytes of its entry.</summary>
    private const int RefusalsMax = 10_000;

    private static readonly string[] CheckedSections = ["vhosts", "parameters", "policies", "exchanges", "queues"];

    /// <summary>An export is complete or refused, because it serves as a backup.</summary>
    public ManagementResponse Export()
    {
        var policies = new PolicyCalls(call).Visible(host);
        var entries = call.All<Destination>(host).FindAll(entry => entry is not AmqpQueue { Record.Connection.IsZero: false });
        if (!entries.TrueForAll(call.Sees))
            throw new AmqpException(ReplyCode.AccessRefused, "an export needs the right to describe all its queues and exchanges");
        (string Name, IEnumerable<JsonObject> Rows)[] sections =
        [
            ("parameters", []),
            ("policies", policies.Select(PolicyCalls.RowOf)),
            ("queues", entries.OfType<AmqpQueue>().Select(QueueCalls.DefinitionOf)),
            (
                "exchanges",
                entries.OfType<AmqpExchange>().Where(one => !Declarations.IsReserved(one.Name)).Select(ExchangeCalls.DefinitionOf)
            ),
            ("bindings", new BindingCalls(call).RowsTo(entries).Where(row => row.Source.Length > 0).Select(row => row.Definition)),
        ];
        if (host is null)
            sections =
            [
                ("vhosts", call.Scope(host).Select(new HostCalls(call).DefinitionOf)),
                ("users", []),
                ("permissions", []),
                ("topic_permissions", []),
                ("global_parameters", []),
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

    /// <summary>Our own call: lists the entries that no import would take, by section and index.</summary>
    public ManagementResponse Check()
    {
        var refusals = Refusals().Take(RefusalsMax + 1).ToList();
        if (refusals.Count > RefusalsMax)
            throw AmqpException.Precondition($"more than {RefusalsMax} entries cannot be imported; the first because {refusals[0].Reason}");
        return call.Many(refusals, refusal => new()
            {
                ["section"] = refusal.Section,
                ["index"] = refusal.Index,
                ["reason"] = refusal.Reason,
            });
    }

    /// <summary>Changes nothing if the file needs a feature that is missing. After any other failure it may be repeated.</summary>
    public async Task<ManagementResponse> ImportAsync()
    {
        if (Refusals().Select(refusal => refusal.Reason).FirstOrDefault() is { } reason)
            throw AmqpException.Precondition(reason);
        foreach (var entry in host is null ? call.Body.Items("vhosts") : [])
            await new HostCalls(call).PutAsync(entry.Name("name"), entry);
        foreach (var entry in call.Body.Items("policies"))
            await new PolicyCalls(call).SetAsync(HostOf(entry), entry.Name("name"), entry);
        await DeclareAsync("exchanges", (client, entry) => client.DeclareAsync(entry.AsExchange(entry.Name("name"))));
        await DeclareAsync("queues", (client, entry) => client.DeclareAsync(entry.AsQueue(entry.Name("name"))));
        await DeclareAsync("bindings", (client, entry) =>
            client.BindAsync(
                new BindingRow(HostOf(entry), entry.Name("source"), entry.Name("destination"), entry.Text("destination_type") == "queue")
                    .With(entry)
                    .Request
            )
        );
        return ManagementResponse.Done;
    }

    private static JsonObject WithoutHost(JsonObject row)
    {
        row.Remove("vhost");
        return row;
    }

    private string HostOf(JsonInput entry) => host ?? entry.Name("vhost");

    private async Task DeclareAsync(string section, Func<DirectSession, JsonInput, Task> declare)
    {
        foreach (var entries in call.Body.Items(section).GroupBy(HostOf, StringComparer.Ordinal))
        {
            var lanes = entries
                .Chunk((entries.Count() / Lanes) + 1)
                .Select(lane => call.AsClientAsync(call.Existing(entries.Key), async client =>
                    {
                        foreach (var entry in lane)
                            await declare(client, entry);
                    }));
            await Task.WhenAll(lanes);
        }
    }

    private IEnumerable<(string Section, int Index, string Reason)> Refusals()
    {
        // The check of a policy compiles its pattern.
        if (call.Body.Items("policies") is [_, ..])
            new PolicyCalls(call).RequireChange();
        return from section in CheckedSections
            from entry in call.Body.Items(section).Index()
            let reason = RefusalOf(section, entry.Item)
            where reason is not null
            select (section, entry.Index, reason);
    }

    private string? RefusalOf(string section, JsonInput entry)
    {
        try
        {
            var name = entry.Name("name");
            switch (section)
            {
                case "vhosts":
                    HostCalls.Check(name, entry);
                    return null;
                case "policies":
                    new PolicyCalls(call).Checked(HostOf(entry), name, entry);
                    return null;
                case "exchanges":
                    return ExchangeOperations.FaultOf(entry.Name("type", "direct"), entry.Table("arguments"));
                case "queues":
                    new QueueArguments(entry.Table("arguments")).Check(
                        Destination.Describe("queue", name, HostOf(entry)),
                        QueueBehavior.OfNewQueue(call.Node)
                    );
                    return Declarations.IsReserved(name) ? Declarations.Reserved("queue", name).Message : null;
                default:
                    return $"LogCluster has no {entry.Name("component")}, which the parameter '{name}' is for";
            }
        }
        catch (AmqpException e)
        {
            return e.Message;
        }
    }
}
