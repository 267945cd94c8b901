namespace LogCluster.LoadGenerator.Cores;

/// <summary>
/// Finds the shares of a node's CPU that only one thread can use. A part with the share s bounds the node at about 1/s cores. It samples
/// stacks with Linux's perf, and needs the symbols that <c>make server</c> puts beside the program. A lock counts with the whole methods
/// that take it, so its share is an upper limit.
/// </summary>
internal static class SerialProfile
{
    private const double ShownShareMin = 0.005;

    /// <summary>The parts, with pieces of their symbols. A sample belongs to the first part that its stack has.</summary>
    private static readonly (string Name, string[] Symbols)[] Parts =
    [
        ("collector", ["gc_heap::garbage_collect", "gc_heap::bgc_thread", "GCHeap::GarbageCollect"]),
        ("journal's lock", ["LogJournal__Add"]),
        ("journal", ["LogJournal__TrySync", "LogJournal__Notify"]),
        ("bypass", ["JournalBypass__TryFlush"]),
        ("journal's upkeep", ["JournalMaintenance__"]),
        ("quotas' lock", ["__AddAccount", "ClientQuotas__Reserve", "ClientQuotas__Admit"]),
        ("one user's quota", ["ClientQuotas__Charge\n"]),
        ("topology's lock", ["TopologyCache__Find", "TopologyCache__OptionsOf"]),
        ("leaders' lock", ["LeaderTable__Open"]),
        ("open files' lock", ["BoundedDisk__OnOpened", "BoundedDisk__OnDisposed"]),
        ("links", ["_PeerLink_"]),
        ("fetchers", ["_ReplicaFetcher_"]),
        ("poller", ["SocketPoller__Poll"]),
    ];

    /// <summary>Lists each part with its largest share in any of the nodes, or says why it cannot.</summary>
    public static async Task<string> TakeAsync(int[] processIds, TimeSpan time, string file)
    {
        string[] samples;
        try
        {
            string[] options =
            [
                "--event=cpu-clock",
                "--freq=999",
                "-g",
                "--no-buildid-cache",
                $"--pid={string.Join(',', processIds)}",
                $"--output={file}",
            ];
            await new Tool("perf", ["record", .. options, "sleep", $"{time.TotalSeconds}"]).RunAsync();
            var text = await new Tool("perf", "script", "--no-inline", "--fields=pid,ip,sym", $"--input={file}").OutputAsync();
            samples = text.Split("\n\n", StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        }
        catch (InvalidOperationException)
        {
            return "not measured: install perf (Debian: linux-perf), and run as root";
        }

        if (!Array.Exists(samples, sample => sample.Contains("EventLoop__", StringComparison.Ordinal)))
            return "not measured: the program has no symbols";
        var shares =
            from node in samples.GroupBy(sample => sample.Split('\n', 2)[0].Trim(), StringComparer.Ordinal)
            from part in node.CountBy(PartOf, StringComparer.Ordinal)
            let share = (double)part.Value / node.Count()
            where part.Key.Length > 0 && share >= ShownShareMin
            orderby share descending
            select (Name: part.Key, Share: share);
        return string.Join(
            ", ",
            shares.DistinctBy(part => part.Name, StringComparer.Ordinal).Select(part => $"{part.Name} {part.Share:P1}")
        );
    }

    private static string PartOf(string sample) => Array.Find(Parts, part => Array.Exists(part.Symbols, sample.Contains)).Name ?? "";
}
