using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;
using LogCluster.SchemaRegistry.Log;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Registrations;

/// <summary>
/// Several clients register and delete schemas at any node, while nodes fail and the topic moves. No id and no version may get two
/// meanings, and any node that responds must know each confirmed schema at once.
/// </summary>
public static class SchemaScenario
{
    private const int ClientCount = 4;

    private static readonly SortedDictionary<string, RegistryFailpoints> Injected = new(StringComparer.Ordinal)
    {
        ["confirms-before-the-commit"] = new() { WaitsForCommit = false },
        ["decides-on-a-stale-state"] = new() { ReevaluatesOnLatestState = false },
        ["reads-without-refreshing"] = new() { RefreshesBeforeReading = false },
    };

    public static IEnumerable<string> Bugs => Injected.Keys;

    /// <summary>Runs one seed, with one of the <see cref="Bugs"/> or with none.</summary>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var (world, ledger) = (new SimulatedWorld(seed) { KeepTrace = keepTrace }, new Ledger());
        var workload = MessageScenario.Create(
            world,
            new() { Injected = [bug is null ? RegistryFailpoints.None : Injected[bug]] },
            ["plain"],
            excluded: [],
            (RegistryCall.ListenerKey, ":8081"),
            ("log.cleaner.backoff.ms", "2000")
        );
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, new Client(workload, ledger, 0)));
        return new(seed, violation, world.TraceHash, world.EventCount, ledger.Ids.Count, ledger.ReadCount, world.TraceLines);
    }

    private sealed class Ledger
    {
        public Dictionary<int, string> Ids { get; } = [];

        public long ReadCount { get; set; }
    }

    /// <summary>Each client starts the next one.</summary>
    private sealed class Client(ClusterWorkload workload, Ledger ledger, int index) : RetryingClient(workload, $"registrar{index}")
    {
        private readonly Client? _next = index + 1 < ClientCount ? new(workload, ledger, index + 1) : null;

        protected override async Task RunAsync()
        {
            var others = _next?.Start() ?? Task.CompletedTask;
            List<(string Target, string Schema)> kept = [];
            for (var count = 0; !Shared.IsEnding; count++)
            {
                var isKept = Random.Next(4) > 0;
                var subject = isKept ? $"/subjects/shared{Random.Next(5)}" : $"/subjects/{Name}-{count}";
                var schema = $$"""{"type":"int","doc":"{{Name}} {{count}}"}""";
                var reply = await CallAsync($"POST {subject}/versions", new() { ["schema"] = schema });
                var id = (int?)reply["id"] ?? throw History.Fail($"{schema} was refused: {reply}");
                if (!ledger.Ids.TryAdd(id, schema))
                    throw History.Fail($"the id {id} means both {ledger.Ids[id]} and {schema}");
                (string, string)[] places = [($"/schemas/ids/{id}", schema), ($"{subject}/versions/{reply["version"]}", schema)];
                await ExpectAsync(places);
                if (isKept)
                {
                    kept.AddRange(places);
                }
                else
                {
                    await CallAsync($"DELETE {subject}");
                    await CallAsync($"DELETE {subject}?permanent=true");
                }

                if (index == 0 && count == 0)
                    await ConfigureAsync(
                        Metadata.Images.ConfigResource.TopicType,
                        RegistryCall.Topic,
                        ("segment.ms", 3_000),
                        ("min.cleanable.dirty.ratio", 0)
                    );
                if (index == 0 && Cluster.Ids.Count > 1 && Random.Next(20) == 0)
                    await MoveAnyAsync();
                await Delay(Random.Next(3) * Random.Next(300));
            }

            await others;
            await ExpectAsync(kept);
        }

        private async Task ExpectAsync(IEnumerable<(string Target, string Schema)> places)
        {
            foreach (var (target, schema) in places)
            {
                var found = await CallAsync($"GET {target}");
                if ((string?)found["schema"] != schema)
                    throw History.Fail($"{target} was confirmed as {schema}, but is {found.ToJsonString()}");
                ledger.ReadCount++;
            }
        }

        private async Task<JsonNode> CallAsync(string call, JsonObject? body = null)
        {
            var (text, line) = ("", call.Split(' ', 2));
            var row = line[0] == "DELETE" ? RpcCalls.DeleteFromRegistry : RpcCalls.CallRegistry;
            await RepeatAsync(
                AnyNode,
                row.WriteRequest(
                    new()
                    {
                        Method = line[0],
                        Target = line[1],
                        Body = RegistryCall.BytesOf(body ?? []),
                    }
                ),
                version: 0,
                response =>
                {
                    var (status, json) = row.ReadResponse(response).ToRegistryReply();
                    text = Encoding.UTF8.GetString(json.Span);
                    World.Trace($"{Name}: {call} -> {text}");
                    return status < 500 ? Core.ErrorCode.None : Core.ErrorCode.RequestTimedOut;
                }
            );
            return JsonNode.Parse(text)!;
        }
    }
}
