using LogCluster.Broker.Metrics;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;

namespace LogCluster.Broker.Parts;

/// <summary>Runs a node's background log maintenance: retention, checkpoints, compaction and corruption scans.</summary>
internal sealed class NodeMaintenance : IDisposable
{
    private readonly BackgroundLoops _loops;
    private readonly LogMaintenance _maintenance;
    private readonly LogCleaner _cleaner;
    private readonly LogScrubber _scrubber;

    public NodeMaintenance(PartEnvironment node, ChangedPartitions changed, BrokerMetrics? metrics)
    {
        _loops = node.Runtime.Loops;
        var removals = new RemovalReports(
            node.Runtime.Time,
            node.Runtime.Logging.Of(LogArea.Storage),
            node.Meter,
            node.Config.MetricsTopicsMax
        );
        var outages = new OutageWatch(() => node.Replication.IsInDoubt ? null : node.Replication.Image, node.Live);
        _maintenance = new LogMaintenance(
            node.Partitions,
            changed,
            node.Partitions.Directories,
            removals,
            outages,
            node.Config,
            node.Runtime
        );
        _cleaner = new LogCleaner(node.Partitions, node.Live, node.Runtime);
        _scrubber = new LogScrubber(node.Partitions, node.Live, node.Runtime);
        metrics?.Observe(_cleaner);
    }

    public void Start()
    {
        _maintenance.Start(_loops);
        _cleaner.Start();
        _scrubber.Start();
    }

    public async Task StopAsync()
    {
        await _maintenance.StopAsync();
        await _cleaner.StopAsync();
        await _scrubber.StopAsync();
    }

    public void Dispose()
    {
        _maintenance.Dispose();
        _cleaner.Dispose();
        _scrubber.Dispose();
    }
}
