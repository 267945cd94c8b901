using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Records;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Storage.Directories;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>The store, state and settings shared by the components of one loaded exchange partition. Not thread-safe.</summary>
internal sealed class ExchangeContext(
    TopicPartition id,
    LogStore store,
    InstructionReader instructions,
    MemoryBudget memory,
    ClusterClock clock
)
{
    private const int TurnSteps = 10 * Router.StepsMax;

    private static int StepBytesMin => Knob.Of(16 << 10, min: 256);

    /// <summary>The number of changed bytes at which a turn stops reading and yields the thread.</summary>
    public static int TurnBytes => Knob.Of(512 << 10, min: 256);

    public TopicPartition Id => id;

    public LogStore Store => store;

    public ExchangeState State { get; } = VersionPrefix.Decode<ExchangeState>(store.LoadedState) ?? new();

    /// <summary>
    /// Whether the exchange state changed in this turn and requires a commit. The store tracks changes to its trees separately.
    /// </summary>
    public bool MustCommit { get; set; }

    /// <summary>The instruction reader with the exchange's settings, which is refreshed at the start of each turn.</summary>
    public InstructionReader Instructions { get; set; } = instructions;

    /// <summary>The offset ranges that the exchange copies from another topic, or null. This setting is immutable.</summary>
    public ExchangeSource? Source { get; } = instructions.Settings.Source;

    public ExchangeRules Rules { get; init; } = ExchangeRules.Default;

    public ExchangeMetrics? Metrics { get; init; }

    /// <summary>Authorizes the authors of cron messages; null allows all authors.</summary>
    public OwnerGuard? Owners { get; init; }

    public ICheckBackSender? CheckBacks { get; init; }

    /// <inheritdoc cref="ClusterClock.DeliveryMs"/>
    public long WallClockMs => clock.DeliveryMs;

    /// <summary>The memory budget shared by all exchanges of the same tenant.</summary>
    public MemoryBudget Memory => memory;

    /// <summary>The current limit on bytes changed per turn: <see cref="TurnBytes"/>, or less under memory pressure.</summary>
    public int StepBytes => (int)Math.Min(TurnBytes, Math.Max(StepBytesMin, memory.FreeBytes / 16));

    /// <summary>The routing steps of this turn that count towards throttling; see <see cref="RoutingWork.ChargedSteps"/>.</summary>
    public long ChargedSteps { get; set; }

    /// <summary>Whether the turn has reached its change or routing limit, and so reads no further record.</summary>
    public bool IsTurnFull => Store.UncommittedBytes >= StepBytes || ChargedSteps >= TurnSteps;

    /// <summary>The records received from producers since the partition was loaded.</summary>
    public long ReceivedCount { get; set; }

    /// <summary>The copies delivered since the partition was loaded.</summary>
    public long DeliveredCount { get; private set; }

    public Sender? SenderOf(Caller? owner) => Sender.Of(owner, $"exchange {Id.Topic}");

    public void Count(ExchangeOutcome outcome) => Metrics?.Count(Id.Topic, outcome, 1);

    public void OnDelivered(int count, long firstDueMs)
    {
        DeliveredCount += count;
        Metrics?.Delivered(Id.Topic, count, Math.Max(0, WallClockMs - firstDueMs));
    }
}

/// <summary>The node services that exchanges depend on. Thread-safe.</summary>
/// <param name="Memory">
/// The budget for loaded exchanges, their changes and their shipments. Under memory pressure, exchanges do less work per turn.
/// </param>
public sealed record ExchangeServices(
    NodeRuntime Runtime,
    NodeReplication Replication,
    LiveConfig Live,
    LogDirectorySet Directories,
    InternalProducer Producer,
    InternalConsumer Consumer,
    MemoryBudget Memory,
    ExchangeRules Rules
)
{
    private static int CacheBytesMax => Knob.Of(32 << 20, min: 1 << 10);

    /// <summary>The cache of decoded pages and indexes, shared by all stores.</summary>
    public BudgetedCache<(BlobLog, long), object> Cache { get; } =
        new(Memory, Math.Min(CacheBytesMax, Memory.LimitBytes / 4), Runtime.Time);

    public ExtensionPoint<ICheckBackSender> CheckBacks { get; } = new();

    public BurstLimiter Pace { get; } = new();

    public RoutingThrottle Throttle { get; } = new(Runtime.Time);

    internal LargeShipments LargeShipments { get; } = new(Memory.LimitBytes / 8, Runtime.Time);

    /// <summary>
    /// Serializes turns that may process a large message, because such turns create several copies outside any memory budget.
    /// </summary>
    internal AsyncLock LargeTurns { get; } = new();

    /// <summary>The message outcome metrics; null if metrics are disabled.</summary>
    public ExchangeMetrics? Metrics { get; set; }

    /// <summary>The number of exchange partitions that this node leads.</summary>
    public int LedCount { get; set; }

    /// <summary>
    /// Returns the memory limit for one store's recent changes. Stores share half of the budget, and get less when it runs low.
    /// </summary>
    public long StoreBytesMaxIn(MemoryBudget share) => Math.Min(share.FreeBytes, share.LimitBytes / Math.Max(1, LedCount)) / 2;

    public TimeProvider Time => Runtime.Time;

    public MetadataImage Image => Replication.Image;

    public NodeConfig Config => Live.Current;
}
