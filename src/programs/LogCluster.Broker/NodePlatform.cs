using LogCluster.Broker.Metrics;
using LogCluster.Broker.Parts;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Objects;

namespace LogCluster.Broker;

/// <summary>The resources that a process or the simulator gives a node, from which it creates its <see cref="NodeRuntime"/>.</summary>
internal sealed class NodePlatform(NodeConfig config, IDisk disk, INetwork network, TimeProvider time, Random random)
{
    public NodeConfig Config => config;

    public TimeProvider Time => time;

    public required NodeLogging Logging { get; init; }

    /// <summary>The node's instruments; null if metrics are disabled.</summary>
    public required BrokerMetrics? Metrics { get; init; }

    public required NodeAuthentication Authentication { get; init; }

    public required string Version { get; init; }

    public required ProcessLimits Limits { get; init; }

    public required Func<int> CountOpenFiles { get; init; }

    public required Func<CloudAddress, IObjectStore>? OpenCloudStore { get; init; }

    public required NodeProbe Probe { get; init; }

    public IObjectStore OpenStore(BucketAddress address) =>
        address.Cloud is { } location
            ? OpenCloudStore?.Invoke(location)
                ?? throw new InvalidDataException("This binary has no cloud storage client; use a directory.")
            : new DirectoryStore(disk, address.Directory!);

    public ReservedDisk CreateDisk()
    {
        var metered = Metrics is null ? disk : new MeteredDisk(disk, Metrics.Flushes);
        return new(new BoundedDisk(metered, Limits.LogFilesMax(config.LogOpenFilesMax)), config.DiskReservedBytes, time);
    }

    public NodeRuntime CreateRuntime(IDisk usable)
    {
        var log = Logging.Of(LogArea.Node);
        var budgets = new NodeBudgets(config, Limits.MemoryBytes);
        var failures = new NodeFailures(time, log, Metrics?.Failures, Probe.Failed);
        foreach (var domain in Enum.GetValues<FailureDomain>())
            failures.Expect(domain, "");
        return new NodeRuntime(
            usable,
            network.WithReceiveBudget(budgets.FromLeaders),
            time,
            random,
            Logging,
            budgets,
            failures,
            new BackgroundLoops(failures, time),
            Authentication
        )
        {
            Version = Version,
            Failpoints = Probe.Node,
            Clock = new(time) { TrustsAnyTime = config.ClockTrusted },
            Process = Limits,
            CountOpenFiles = CountOpenFiles,
            Limits = new(log, Metrics?.Quotas.Refusals),
        };
    }
}
