using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.Broker.Parts;

/// <summary>Runs a node's background log maintenance: retention, checkpoints, compaction and corruption scans.</summary>
internal sealed class NodeMaintenance : IDisposable
{
    private readonly BackgroundLoops _loops;
    private readonly LogMaintenance _maintenance;
    private readonly LogCleaner _cleaner;
    private readonly LogScrubber _scrubber;

    public NodeMaintenance(PartEnvironment node, ChangedPartitions changed, LiveConfig live)
    {
        _loops = node.Runtime.Loops;
        var removals = new RemovalReports(
            node.Runtime.Time,
            node.Runtime.Logging.Of(LogArea.Storage),
            node.Metrics?.Meter,
            node.Config.MetricsTopicsMax
        );
        _maintenance = new LogMaintenance(node.Partitions, changed, node.Partitions.Directories, removals, node.Config, node.Runtime);
        _cleaner = new LogCleaner(node.Partitions, live, node.Runtime);
        _scrubber = new LogScrubber(node.Partitions, live, node.Runtime);
        node.Metrics?.Observe(_cleaner);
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
