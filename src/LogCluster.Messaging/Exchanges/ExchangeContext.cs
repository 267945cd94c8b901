using LogCluster.Core;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Shipping;
using LogCluster.Messaging.Store;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.Messaging.Exchanges;

/// <summary>The things that the parts of one loaded partition of an exchange share.</summary>
/// <param name="wake">Asks for another turn. Thread-safe.</param>
internal sealed class ExchangeContext(Partition partition, LogStore store, ExchangeServices node, Action wake)
{
    /// <summary>A turn stops reading when it has changed so much, so other work gets the thread.</summary>
    public static int TurnBytes => Knob.Of(512 << 10, min: 256);

    public TopicPartition Id => partition.TopicPartition;

    public LogStore Store => store;

    public ExchangeState State { get; } = VersionPrefix.Decode<ExchangeState>(store.LoadedState) ?? new();

    /// <summary>With the settings of the current turn.</summary>
    public InstructionReader Instructions { get; private set; } = (InstructionReader)partition.Settings.Rule!;

    /// <summary>It never changes.</summary>
    public ExchangeSource? Source { get; } = ((InstructionReader)partition.Settings.Rule!).Settings.Source;

    public ExchangeServices Node => node;

    public ExchangeRules Rules => node.Rules;

    public long NowMs => node.Runtime.NowMs;

    /// <summary>Each binding may make a copy.</summary>
    public int RoutedBytesPerTurn => TurnBytes / Math.Max(1, Instructions.Settings.Bindings.Count / 4);

    public void BeginTurn() => Instructions = (InstructionReader)partition.Settings.Rule!;

    public void Count(ExchangeOutcome outcome) => node.Metrics?.Count(Id.Topic, outcome, 1);

    public void OnDelivered(int count, long firstDueMs) => node.Metrics?.Delivered(Id.Topic, count, Math.Max(0, NowMs - firstDueMs));

    public Task<T> WakeAfter<T>(Task<T> task)
    {
        task.GetAwaiter().OnCompleted(wake);
        return task;
    }
}

/// <summary>The parts of a node that its exchanges use. Thread-safe.</summary>
public sealed record ExchangeServices(
    NodeRuntime Runtime,
    NodeReplication Replication,
    LiveConfig Live,
    InternalProducer Producer,
    InternalConsumer Consumer,
    ExchangeRules Rules
)
{
    public BlobCache Cache { get; } = new();

    /// <summary>Null on a node that measures nothing.</summary>
    public ExchangeMetrics? Metrics { get; set; }

    /// <summary>The number of partitions of exchanges that this node leads.</summary>
    public int LedCount { get; set; }

    public TimeProvider Time => Runtime.Time;

    public MetadataImage Image => Replication.Image;

    public NodeConfig Config => Live.Current;
}
