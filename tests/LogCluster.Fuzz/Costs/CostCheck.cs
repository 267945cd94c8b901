using System.Diagnostics;
using LogCluster.Protocol;

namespace LogCluster.Fuzz.Costs;

/// <summary>
/// Fails when a request costs a node memory or work out of proportion to its size. Each API gets a new <see cref="CrowdedNode"/> and all
/// its <see cref="SwollenRequest"/>s, from a user without permissions and from one with all. The node's own counters give the cost.
/// <para>
/// Memory shows at a size that cannot hurt the machine. CPU time is noisy there, so a slow request is sent again with ten times the
/// entries, where work that grows with their square is a hundred times as much. These requests are small and do not wait;
/// <see cref="BudgetCheck"/> sends the others.
/// </para>
/// </summary>
internal static class CostCheck
{
    private const int FewEntries = 4_000;
    private const int ManyEntries = 40_000;
    private const double SuspectSeconds = 0.03;

    /// <summary>For the description of a few large things, and for the node's page of metrics.</summary>
    internal const long FixedBytesMax = 24_000_000;

    /// <summary>Counts garbage too, of which a node holds only a part at a time.</summary>
    private const int EntryBytesMax = 6_000;

    private const double EntrySecondsMax = 100e-6;

    /// <summary>Linear work grows tenfold, and up to twice that with the collector.</summary>
    private const int GrowthMax = 40;

    /// <summary>Checks APIs in the order that the seed gives, until the time is over. Returns the number of findings.</summary>
    public static async Task<int> RunAsync(FuzzOptions options)
    {
        var apis = ApiVersions
            .All.Where(api =>
                options.Costs == "all" ? api.Listeners.HasFlag(ApiListeners.Broker) : options.Costs!.Split(',').Contains(api.Name)
            )
            .Where(api => RequestsOf(api).Any())
            .ToArray();
        new Random(options.Seed).Shuffle(apis);
        var clock = Stopwatch.StartNew();
        var findings = 0;
        var requests = 0;
        foreach (var api in apis.TakeWhile(_ => clock.Elapsed.TotalSeconds < options.Seconds))
        {
            using var node = await CrowdedNode.StartAsync(api.Name);
            await node.FillAsync();
            foreach (var request in BudgetCheck.Select(RequestsOf(api)))
            {
                requests++;
                if (await BudgetCheck.FaultOfAsync(node, request) is not { } fault)
                    continue;
                findings++;
                Console.WriteLine($"FAULT: {request}: {fault}");
            }

            foreach (var user in (string[])[CrowdedNode.Stranger, CrowdedNode.Admin])
            {
                // One finding for each array is enough, and the others may be slow.
                var faulty = new HashSet<string>(StringComparer.Ordinal);
                foreach (var request in RequestsOf(api).Where(request => !faulty.Contains(request.Path)))
                {
                    requests++;
                    if (await FaultOfAsync(node, user, request) is not { } fault)
                        continue;
                    findings++;
                    faulty.Add(request.Path);
                    Console.WriteLine($"FAULT: {request}, from {user}: {fault}");
                }
            }

            Console.WriteLine($"Checked {api.Name} after {clock.Elapsed.TotalSeconds:F0} s");
        }

        Console.WriteLine($"{requests} swollen requests with seed {options.Seed}: {findings} findings");
        return findings;
    }

    /// <summary>Those of the newest version, and those of the oldest that the newest does not have.</summary>
    private static IEnumerable<SwollenRequest> RequestsOf(ApiInfo api) =>
        SwollenRequest
            .AllOf(api, api.HighestStableVersion)
            .UnionBy(SwollenRequest.AllOf(api, api.LowestVersion), request => (request.Path, request.Varied, request.Shape));

    private static async Task<string?> FaultOfAsync(CrowdedNode node, string user, SwollenRequest request)
    {
        var few = await MeasureAsync(node, user, request, FewEntries);
        // The protocol wants all settings of each new topic in the response.
        var entryBytesMax = request.Api.Key == ApiKey.CreateTopics ? 4 * EntryBytesMax : EntryBytesMax;
        if (few.AllocatedBytes > FixedBytesMax + (FewEntries * entryBytesMax) || few.CpuSeconds > ManyEntries * EntrySecondsMax)
            return $"{few}";
        if (few.CpuSeconds < SuspectSeconds)
            return null;
        var many = await MeasureAsync(node, user, request, ManyEntries);
        return many.CpuSeconds > Math.Min(ManyEntries * EntrySecondsMax, GrowthMax * few.CpuSeconds) ? $"{many}" : null;
    }

    private static async Task<Cost> MeasureAsync(CrowdedNode node, string user, SwollenRequest request, int entryCount)
    {
        string[] counters = ["dotnet_gc_allocated_bytes_total", "process_cpu_seconds_total"];
        var bytes = request.Encode(node, entryCount);
        using var channel = await node.ConnectAsync(user);
        var before = await node.Process.MetricsAsync(counters);
        if (before.Contains(0))
            throw new InvalidOperationException("The node does not have the counters of its cost.");
        await CrowdedNode.SendAsync(channel, bytes).WaitAsync(Wait.LongTimeout);
        var after = await node.Process.MetricsAsync(counters);
        return new Cost(bytes.Length, after[0] - before[0], after[1] - before[1]);
    }

    private sealed record Cost(int RequestBytes, double AllocatedBytes, double CpuSeconds)
    {
        public override string ToString() => $"{RequestBytes / 1e6:F2} MB took {AllocatedBytes / 1e6:F0} MB and {CpuSeconds:F2} s of CPU";
    }
}
