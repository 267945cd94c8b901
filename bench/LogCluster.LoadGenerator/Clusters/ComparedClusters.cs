namespace LogCluster.LoadGenerator.Clusters;

/// <summary>
/// LogCluster, and the clusters to compare it with: earlier builds, or Kafka if there is one. All run until the disposal, so that a JVM
/// keeps its compiled code.
/// </summary>
internal sealed class ComparedClusters : IAsyncDisposable
{
    private const int PortStep = 10;

    /// <summary>LogCluster is the first one.</summary>
    public List<MeasuredCluster> All { get; } = [];

    public static async Task<ComparedClusters> StartAsync(
        SuiteOptions options,
        int port,
        int otherPort,
        int nodes,
        params string[] settings
    )
    {
        var clusters = new ComparedClusters();
        try
        {
            clusters.All.Add(new NodeCluster(options.Server, port, nodes, settings: settings));
            foreach (var earlier in options.Earlier?.Split(',') ?? [])
                clusters.All.Add(new NodeCluster(earlier, otherPort + (clusters.All.Count * PortStep), nodes, earlier, settings));
            if (options is { Earlier: null, KafkaDirectory: { } kafka })
                clusters.All.Add(new KafkaCluster(kafka, otherPort, nodes, settings));
            return clusters;
        }
        catch
        {
            await clusters.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Measures one cluster after the other, and begins each round with the next one. Returns the rounds of each cluster, by its name.
    /// </summary>
    /// <param name="measure">Gets the number of the round, from 1.</param>
    public async Task<Dictionary<string, List<TFigures>>> MeasureAsync<TFigures>(
        int count,
        Func<MeasuredCluster, int, Task<TFigures>> measure
    )
    {
        var rounds = await Rounds.AlternateAsync(All, count, measure);
        return All.Zip(rounds).ToDictionary(pair => pair.First.Name, pair => pair.Second, StringComparer.Ordinal);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var cluster in All)
            await cluster.DisposeAsync();
    }
}
