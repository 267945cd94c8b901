using System.Collections.Concurrent;
using LogCluster.AmqpComparison;
using LogCluster.AmqpComparison.Management;
using LogCluster.AmqpComparison.Sequences;

const int SequencesAtOnce = 8;
const int AccessSequencesMax = 10;

string[] names = ["--nodes", "--first", "--seeds", "--traces", "--rabbit", "--ports"];
if (args.Length % 2 != 0 || args.Chunk(2).Any(pair => !names.Contains(pair[0])))
{
    await Console.Error.WriteLineAsync(
        "Options: --nodes 0|1|3, --first SEED, --seeds COUNT, --traces COUNT, --rabbit PORT, --ports PORT,..."
    );
    return 2;
}

var options = args.Chunk(2).ToLookup(pair => pair[0], pair => pair[1].Split(',').Select(int.Parse).ToArray());
if (Option("--rabbit") is null && RabbitNode.Executable is null)
{
    Console.WriteLine("skipped: this needs rabbitmq-server 4 on the PATH");
    return 0;
}

var apiPort = Ports.Free();
await using var rabbit = Option("--rabbit") is null
    ? new RabbitNode(RabbitNode.Executable!, Ports.Free(1, 2), isFrugal: true, apiPort: apiPort)
    : null;
await using var nodes = options.Contains("--ports") || Option("--nodes") == 0 ? null : await AmqpNodes.StartAsync(Option("--nodes") ?? 1);
if (rabbit is not null)
    await (await rabbit.ConnectAsync()).DisposeAsync();
var rabbitPort = Option("--rabbit") ?? rabbit!.Port;
var comparison = new Comparison(rabbitPort, nodes?.AmqpPorts ?? options["--ports"].LastOrDefault([rabbitPort]));

var seeds = Enumerable.Range(Option("--first") ?? 1, Option("--seeds") ?? 1000);
var results = SideBySide(seeds, seed => comparison.Compare(Sequence.Generate(seed)));
var failed = results.Keys.Where(seed => results[seed].IsFailure).Order().ToList();
var shrunk = SideBySide(failed.Take(Option("--traces") ?? 3), seed => comparison.Shrink(results[seed]));
foreach (var seed in failed)
    Console.WriteLine(
        $"seed {seed}:\n{(shrunk.TryGetValue(seed, out var small) ? small.History + small.Difference : results[seed].Difference)}"
    );
Report.Print([.. results.Values]);
var apiAgrees =
    rabbit is null || nodes is null || await ApiComparison.RunAsync(new(rabbit.Port, apiPort), new(nodes.AmqpPorts[0], nodes.ApiPorts[^1]));
if (rabbit is not null && nodes is not null)
{
    await using var guarded = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=guest");
    apiAgrees &= await ApiComparison.RunUsersAsync(new(rabbit.Port, apiPort), new(guarded.AmqpPorts[0], guarded.ApiPorts[0]));
    apiAgrees &= await ApiComparison.RunRandomAccessAsync(
        new(rabbit.Port, apiPort),
        new(guarded.AmqpPorts[0], guarded.ApiPorts[0]),
        seeds.Take(AccessSequencesMax)
    );
}

return failed.Count == 0 && apiAgrees ? 0 : 1;

int? Option(string name) => options[name].LastOrDefault()?[0];

static Dictionary<int, Result> SideBySide(IEnumerable<int> seeds, Func<int, Result> work)
{
    // The clients block their threads.
    ThreadPool.SetMinThreads(2 * SequencesAtOnce, 1);
    return Partitioner
        .Create(seeds, EnumerablePartitionerOptions.NoBuffering)
        .AsParallel()
        .WithDegreeOfParallelism(SequencesAtOnce)
        .Select(seed => (Seed: seed, Result: work(seed)))
        .ToDictionary(pair => pair.Seed, pair => pair.Result);
}
