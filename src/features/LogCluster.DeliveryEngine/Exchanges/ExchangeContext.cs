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

/// <summary>The store, the state and the settings of one loaded partition of an exchange, for all its parts. Not thread-safe.</summary>
internal sealed class ExchangeContext(
    TopicPartition id,
    LogStore store,
    InstructionReader instructions,
    MemoryBudget memory,
    TimeProvider time
)
{
    private const int TurnSteps = 10 * Router.StepsMax;

    private static int StepBytesMin => Knob.Of(16 << 10, min: 256);

    /// <summary>The changed bytes after which a turn stops reading, so that other work gets the thread.</summary>
    public static int TurnBytes => Knob.Of(512 << 10, min: 256);

    public TopicPartition Id => id;

    public LogStore Store => store;

    public ExchangeState State { get; } = VersionPrefix.Decode<ExchangeState>(store.LoadedState) ?? new();

    /// <summary>Whether the exchange state has changed in this turn. The store notices changes of its trees by itself.</summary>
    public bool MustCommit { get; set; }

    /// <summary>The instruction reader with the exchange's settings, which is refreshed at the start of each turn.</summary>
    public InstructionReader Instructions { get; set; } = instructions;

    /// <summary>The ranges of another topic that the exchange copies; null without any. This setting cannot change.</summary>
    public ExchangeSource? Source { get; } = instructions.Settings.Source;

    public ExchangeRules Rules { get; init; } = ExchangeRules.Default;

    public ExchangeMetrics? Metrics { get; init; }

    /// <summary>Authorizes the authors of cron messages; null allows all authors.</summary>
    public OwnerGuard? Owners { get; init; }

    public long WallClockMs => time.WallClockMs();

    /// <summary>The memory that all exchanges of its tenant share.</summary>
    public MemoryBudget Memory => memory;

    /// <summary>How much a turn may change now: <see cref="TurnBytes"/>, or less when memory is short.</summary>
    public int StepBytes => (int)Math.Min(TurnBytes, Math.Max(StepBytesMin, memory.FreeBytes / 16));

    /// <summary>The costly routing of this turn; see <see cref="RoutingWork.ChargedSteps"/>.</summary>
    public long ChargedSteps { get; set; }

    /// <summary>Whether the turn has reached its change or routing limit, and so reads no further record.</summary>
    public bool IsTurnFull => Store.UncommittedBytes >= StepBytes || ChargedSteps >= TurnSteps;

    public Sender? SenderOf(Caller? owner) => Sender.Of(owner, $"exchange {Id.Topic}");

    public void Count(ExchangeOutcome outcome) => Metrics?.Count(Id.Topic, outcome, 1);

    public void OnDelivered(int count, long firstDueMs) => Metrics?.Delivered(Id.Topic, count, Math.Max(0, WallClockMs - firstDueMs));
}

/// <summary>The parts of a node that its exchanges use. Thread-safe.</summary>
/// <param name="Memory">For loaded exchanges, their changes and shipments. When it runs low, they take smaller steps.</param>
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

    /// <summary>The decoded pages and indexes of all stores.</summary>
    public BudgetedCache<(BlobLog, long), object> Cache { get; } =
        new(Memory, Math.Min(CacheBytesMax, Memory.LimitBytes / 4), Runtime.Time);

    public BurstLimiter Pace { get; } = new();

    public RoutingThrottle Throttle { get; } = new(Runtime.Time);

    internal LargeShipments LargeShipments { get; } = new(Memory.LimitBytes / 8, Runtime.Time);

    /// <summary>Serializes the turns that may handle a large message, because each makes several copies that no budget counts.</summary>
    internal AsyncLock LargeTurns { get; } = new();

    /// <summary>Counts the outcomes of messages; null on a node that measures nothing.</summary>
    public ExchangeMetrics? Metrics { get; set; }

    /// <summary>The number of partitions of exchanges that this node leads.</summary>
    public int LedCount { get; set; }

    /// <summary>
    /// Returns the memory limit for one store's recent changes. Stores share half of the budget, and get less when it runs low.
    /// </summary>
    public long StoreBytesMaxIn(MemoryBudget share) => Math.Min(share.FreeBytes, share.LimitBytes / Math.Max(1, LedCount)) / 2;

    public TimeProvider Time => Runtime.Time;

    public MetadataImage Image => Replication.Image;

    public NodeConfig Config => Live.Current;
}
