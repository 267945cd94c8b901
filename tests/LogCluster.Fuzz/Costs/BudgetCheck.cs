namespace LogCluster.Fuzz.Costs;

/// <summary>
/// Compares the memory that a request takes with the node's budgets. A cost in proportion to the entries does not show that a budget covers
/// it: nested arrays can have more entries than the whole budget pays for, and a long poll holds its entries longer than its frame.
/// </summary>
internal static class BudgetCheck
{
    private const string Allocated = "dotnet_gc_allocated_bytes_total";
    private const string Taken = "logcluster_budget_taken_bytes";
    private const string RequestLimit = "logcluster_budget_limit_bytes{budget=\"requests in memory\"}";
    private const string TakenByWaits = Taken + "{budget=\"waiting requests\"}";

    /// <summary>What the node charges for an entry, as its documents say.</summary>
    private const int ChargedEntryBytes = 512;

    /// <summary>Enough to stand out from the fixed cost, and few enough for the budget of a node with 4 GB.</summary>
    private const int WaitingEntries = 200_000;

    /// <summary>A poll reads its partitions again each second.</summary>
    private static readonly TimeSpan WatchTime = TimeSpan.FromSeconds(3);

    /// <summary>A huge request for each nested array, and a waiting one for each array of a long poll. All entries are alike.</summary>
    public static IEnumerable<SwollenRequest> Select(IEnumerable<SwollenRequest> requests)
    {
        foreach (var request in requests)
        {
            if (request.Shape == SwollenShape.Nested)
                yield return request with
                {
                    Varied = "",
                };
            if (request is { IsPoll: true, Shape: SwollenShape.Full, Varied: "" })
                yield return request with
                {
                    Shape = SwollenShape.Waiting,
                };
        }
    }

    public static Task<string?> FaultOfAsync(CrowdedNode node, SwollenRequest request) =>
        request.Shape == SwollenShape.Waiting ? FaultOfWaitAsync(node, request) : FaultOfHugeAsync(node, request);

    /// <summary>A request with twice the entries that the budget pays for must stay well within it, garbage included.</summary>
    private static async Task<string?> FaultOfHugeAsync(CrowdedNode node, SwollenRequest request)
    {
        var limitBytes = (await node.Process.MetricsAsync(RequestLimit))[0];
        var bytes = request.Encode(node, (int)(2 * limitBytes / ChargedEntryBytes));
        using var channel = await node.ConnectAsync(CrowdedNode.Stranger);
        var before = (await node.Process.MetricsAsync(Allocated))[0];
        await CrowdedNode.SendAsync(channel, bytes).WaitAsync(Wait.LongTimeout);
        // The frame itself is copied once while it grows.
        var tookBytes = (await node.Process.MetricsAsync(Allocated))[0] - before - (2L * bytes.Length);
        return tookBytes > limitBytes * 3 / 4
            ? $"{bytes.Length / 1e6:F0} MB without any right took {tookBytes / 1e6:F0} MB of a budget of {limitBytes / 1e6:F0} MB"
            : null;
    }

    /// <summary>While a request waits, the budgets must count all that the node has allocated for it.</summary>
    private static async Task<string?> FaultOfWaitAsync(CrowdedNode node, SwollenRequest request)
    {
        await Wait.UntilAsync(async () => (await node.Process.MetricsAsync(TakenByWaits))[0] == 0);
        var bytes = request.Encode(node, WaitingEntries);
        using var channel = await node.ConnectAsync(CrowdedNode.Admin);
        var before = (await node.Process.MetricsAsync(Allocated))[0];
        var response = CrowdedNode.SendAsync(channel, bytes);
        // A busy node may still be decoding the request or sending its response, so only a fault that lasts counts.
        return await FindAsync() is null ? null : await FindAsync();

        async Task<string?> FindAsync()
        {
            await Task.WhenAny(response, RealTime.PassAsync(WatchTime));
            var now = await node.Process.MetricsAsync(Allocated, Taken);
            var (tookBytes, chargedBytes) = (now[0] - before, now[1]);
            return !response.IsCompleted && tookBytes > chargedBytes + CostCheck.FixedBytesMax
                ? $"{bytes.Length / 1e6:F0} MB took {tookBytes / 1e6:F0} MB in a wait, and the budgets count {chargedBytes / 1e6:F0} MB"
                : null;
        }
    }
}
