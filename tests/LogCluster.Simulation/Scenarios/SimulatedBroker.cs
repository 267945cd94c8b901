using LogCluster.Broker;
using LogCluster.Broker.Parts;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Reloads;
using LogCluster.Storage;
using Microsoft.Extensions.Logging;

namespace LogCluster.Simulation.Scenarios;

/// <summary>The real broker on a simulated machine, which can start, stop and crash many times.</summary>
#pragma warning disable CA1001 // A crashed process disposes nothing.
internal sealed class SimulatedBroker(SimulatedWorld world, string name, NodeConfig config, StorageBug? bug)
#pragma warning restore CA1001
{
    public const int Port = 9092;
    public const string DataDirectory = "/data";

    /// <summary>Used where the configuration names it.</summary>
    public const string SecondDirectory = "/data-2";

    private static readonly TimeSpan StartMax = TimeSpan.FromSeconds(30);

    private readonly TraceLoggerFactory _logging = new(world, name);
    private BrokerNode? _node;
    private SimulatedContext? _life;
    private ReloadCheck? _reloads;
    private bool _isUp;
    private bool _isStopping;

    /// <summary>True from a failure until the process ends: a replica may be repaired meanwhile.</summary>
    private bool _mayRepair;

    /// <summary>
    /// Background work that normally runs once a minute, or once in a quarter of a gigabyte, must run within the few seconds of a scenario.
    /// </summary>
    public static IReadOnlyList<(string Key, string Value)> ShortIntervals { get; } =
    [
        ("group.initial.rebalance.delay.ms", "0"),
        ("log.initial.task.delay.ms", "300"),
        ("log.retention.check.interval.ms", "1500"),
        ("log.flush.offset.checkpoint.interval.ms", "700"),
        ("replica.high.watermark.checkpoint.interval.ms", "900"),
        ("logcluster.journal.bytes.max", "65536"),
    ];

    /// <summary>A cluster of one node. <paramref name="history"/> learns of its stops.</summary>
    public static SimulatedBroker Standalone(
        SimulatedWorld world,
        ClusterHistory history,
        StorageBug? bug,
        NodeProbe? probe = null,
        params (string Key, string Value)[] settings
    ) =>
        new(
            world,
            "broker",
            NodeConfig.Of([
                ("listeners", $"PLAINTEXT://:{Port}"),
                ("log.dirs", DataDirectory),
                ("auto.create.topics.enable", "false"),
                // Without a reserve, a full disk fails in the middle of a write, which is harder.
                ("logcluster.disk.reserved.bytes", "0"),
                .. ShortIntervals,
                .. settings,
            ]),
            bug
        )
        {
            Probe = probe ?? new NodeProbe(),
            Ended = (powerLoss, isOrderly) =>
            {
                if (isOrderly)
                    history.OnCleanStop();
                history.OnCrash(powerLoss);
            },
        };

    public SimulatedNode Machine { get; } = world.AddNode(name);

    /// <summary>The configuration file, which the next start reads.</summary>
    public NodeConfig Config { get; set; } = config;

    public NodeProbe Probe { get; init; } = new();

    /// <summary>True if other code of the node, and the other nodes, continue while this one changes its partitions.</summary>
    public bool InterruptsChanges { get; init; }

    /// <summary>
    /// Called when the process has ended, with two flags: whether power was lost, and whether the node had stopped cleanly.
    /// </summary>
    public Action<bool, bool>? Ended { get; init; }

    public bool IsAlive => Machine.Context.IsAlive;

    /// <summary>True from the launch until the process ends.</summary>
    public bool IsRunning => _life?.IsAlive == true;

    /// <summary>True from when clients can connect until the process ends.</summary>
    public bool IsUp => IsAlive && _isUp;

    public NodeBudgets? Budgets => _node?.Budgets;

    public IReadOnlyList<Partition> Replicas => _node?.Replicas?.Partitions.All ?? [];

    public IEnumerable<PartitionLog> Logs => Replicas.Select(partition => partition.Log);

    public bool IsActiveController => IsUp && _node!.IsActiveController;

    /// <summary>True if a disk fault since the last start excuses a node that fails or does not start.</summary>
    public bool HasDiskFault { get; set; }

    /// <summary>True if partitions may have failed since the last start because of a full disk. Nothing else may fail.</summary>
    public bool HadNoRoom { get; set; }

    /// <summary>True if the nemesis has damaged files of this node. It may report damaged logs from then on.</summary>
    public bool WasDamaged { get; set; }

    /// <summary>After a fault of its disk, the files of a node may differ from its memory.</summary>
    private bool IsSound => IsUp && !_isStopping && !_mayRepair && !HasDiskFault && !HadNoRoom && !WasDamaged;

    /// <summary>Compares the live state with the loaded one now, beside the random moments.</summary>
    public void CheckReload() => _reloads?.Run();

    /// <summary>Completes when clients can connect, or when the machine crashed before.</summary>
    public async Task StartAsync(SimulatedNode observer)
    {
        var life = Machine.Context;
        var started = Launch();
        var startedAt = world.Now;
        while (!started.IsCompleted && life.IsAlive)
        {
            if (world.Now - startedAt > StartMax)
                throw world.Fail($"{name} did not start within {StartMax.TotalSeconds} virtual seconds");
            await Task.Delay(TimeSpan.FromMilliseconds(5), observer.Time);
        }

        world.Trace($"{name}: {(life.IsAlive ? "started" : "went down while starting")}");
    }

    /// <summary>
    /// Starts the node, and completes when clients can connect. If an injected fault keeps the node from starting, the process ends.
    /// </summary>
    public Task Launch()
    {
        InjectBug();
        if (world.ChecksReloads)
            _reloads ??= new ReloadCheck(world, Machine, () => IsSound ? _node : null);
        var disk = bug?.Wrap(Machine.Disk) ?? Machine.Disk;
        var life = _life = Machine.Context;
        var node = _node = new BrokerNode(Config, disk, Machine.Network, Machine.Time, Machine.Random, _logging)
        {
            OpenCloudStore = _ => world.Bucket.Open(Machine),
            Probe = Probe with { Failed = OnFailure, Replication = context => Interleave(Probe.Replication(context), life) },
        };
        return Machine.Run(async () =>
        {
            try
            {
                await node.StartAsync("/");
                _isUp = true;
                Watch(node);
            }
            catch (Exception e) when (life.IsAlive)
            {
                world.Trace($"{name}: did not start: {e.Message}");
                if (!HasDiskFault)
                    throw world.Fail($"{name} did not start: {e}");
                Machine.Exit();
            }
        });
    }

    /// <summary>
    /// A change holds the lock of the partition table. Only the start and the repair of replicas take that lock, too. So there is no
    /// interruption before the node is up, and none after a failure.
    /// </summary>
    private ReplicationContext Interleave(ReplicationContext context, SimulatedContext life) =>
        context with
        {
            Interleave = () => world.Interleave(life, HoldsQueueLock),
            InterleaveChange = !InterruptsChanges
                ? null
                : partition =>
                {
                    context.InterleaveChange?.Invoke(partition);
                    world.Interrupt(Machine, $"a change of {partition.TopicPartition}", () => _isUp && !_mayRepair);
                },
        };

    /// <summary>A queue reads the log under the lock of its share partition.</summary>
    private bool HoldsQueueLock() =>
        _node?.Replicas?.Parts.Find<ShareGroupPart>()?.Engine.Partitions.All.Exists(queue => queue.IsLockHeld) == true;

    /// <summary>
    /// From now on the node appends and serves records while it flushes the journal or a compacted segment. A stop, a failure or a
    /// truncation would wait for the journal's lock. So this is only for a node without followers, while it is sound.
    /// </summary>
    public void SlowDownFlushes() =>
        Machine.Disk.Faults.Flushing = path =>
        {
            if (DataFiles.IsJournal(path) || DataFiles.IsCleanedLog(path))
                world.Interrupt(Machine, $"a flush of {path}", () => _isUp && !_isStopping && !_mayRepair && !HasDiskFault);
        };

    /// <summary>The node recovers from its own defects, but that must not hide them here.</summary>
    private void OnFailure(FailureDomain domain, string unit, Exception reason)
    {
        world.Trace($"{name}: {domain} {unit} failed: {reason.Message}");
        _mayRepair |= domain is FailureDomain.Partition or FailureDomain.LogDirectory;
        var isDamage =
            WasDamaged
            && domain is FailureDomain.Partition or FailureDomain.Coordinator
            && reason.Message.Contains("damaged", StringComparison.Ordinal);
        if (
            !HasDiskFault
            && !isDamage
            && !(HadNoRoom && domain == FailureDomain.Partition)
            && reason.GetBaseException() is not SimulatedDiskCrashException
        )
            _ = world.Fail($"{name}: {domain} {unit} failed without an injected fault: {reason}");
    }

    /// <summary>Turns planned crashes off meanwhile: they are for the start, not for the bug.</summary>
    private void InjectBug()
    {
        var crashIn = Machine.Disk.Faults.CrashIn;
        Machine.Disk.Faults.CrashIn = 0;
        bug?.BeforeStart(Machine.Disk);
        Machine.Disk.Faults.CrashIn = crashIn;
    }

    /// <summary>A node may fail only because of an injected fault.</summary>
    private async void Watch(BrokerNode node)
    {
        try
        {
            await node.Failed;
        }
        catch (Exception e)
        {
            world.Trace($"{name}: failed: {e.Message}");
            if (!HasDiskFault)
                throw world.Fail($"{name} failed: {e}");
            _isUp = false;
            Machine.Exit();
        }
    }

    /// <summary>
    /// Stops the node cleanly. Returns false if a fault interrupted it, or if it took longer than <paramref name="max"/>.
    /// </summary>
    public async Task<bool> StopAsync(SimulatedNode observer, TimeSpan? max = null)
    {
        var life = Machine.Context;
        var node = _node!;
        _isStopping = true;
        var stopped = Machine.Run(async () =>
        {
            try
            {
                await node.StopAsync();
            }
            catch (Exception) when (HasDiskFault || !life.IsAlive)
            {
                // A failed stop counts as a crash.
                HasDiskFault = true;
            }
            catch (Exception e)
            {
                throw world.Fail($"{name} failed to stop: {e}");
            }
        });
        var stoppedAt = world.Now;
        while (!stopped.IsCompleted && life.IsAlive)
        {
            if (world.Now - stoppedAt > max)
                return false;
            if (world.Now - stoppedAt > StartMax && max is null)
                throw world.Fail($"{name} did not stop within {StartMax.TotalSeconds} virtual seconds");
            await Task.Delay(TimeSpan.FromMilliseconds(5), observer.Time);
        }

        if (!life.IsAlive || HasDiskFault)
            return false;
        CheckBudgets(node.Budgets!);
        return true;
    }

    /// <summary>
    /// A stop waits for all requests, so their memory is back. Loaded queues and the topology keep theirs until the process ends.
    /// </summary>
    private void CheckBudgets(NodeBudgets budgets)
    {
        MemoryBudget[] ofRequests = [budgets.ClientResponses, budgets.ControllerResponses, budgets.InterBroker, budgets.Waiting];
        if (Array.Find(ofRequests, budget => budget.UsedBytes != 0) is { } leaking)
            throw world.Fail($"{name} has {leaking.UsedBytes} bytes in its budget for {leaking.Name} after its stop");
    }

    /// <summary>Ends the process. With <paramref name="isOrderly"/> the node has already stopped cleanly, so nothing is lost.</summary>
    public void Crash(bool powerLoss, bool isOrderly = false)
    {
        _isUp = false;
        Machine.Crash(powerLoss);
        Ended?.Invoke(powerLoss, isOrderly);
        var faults = Machine.Disk.Faults;
        (faults.FailWriteIn, faults.FailFlushIn, faults.CrashIn, faults.CapacityBytes, faults.IsFull, faults.BrokenDirectory) = (
            0,
            0,
            0,
            SimulatedDiskFaults.UnlimitedBytes,
            null,
            null
        );
        HasDiskFault = HadNoRoom = _mayRepair = _isStopping = false;
    }
}

/// <summary>Writes the log of a node to the trace, with the same lines as on a console.</summary>
internal sealed class TraceLoggerFactory(SimulatedWorld world, string name) : ILoggerFactory
{
    public ILogger CreateLogger(string categoryName) => new TraceLogger(world, name, categoryName);

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public void Dispose() { }

    private sealed class TraceLogger(SimulatedWorld world, string name, string area) : ILogger
    {
        public bool IsEnabled(LogLevel logLevel) => true;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter
        ) =>
            world.Trace(
                $"{name}: "
                    + LogLine.Of(logLevel, area, eventId, formatter(state, exception))
                    + $"{(exception is null ? "" : $" {exception.Message}")}"
            );
    }
}
