using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Simulation.Reloads;

/// <summary>For a state machine of a coordinator that only reads its log.</summary>
public sealed class ReplayContext(Action<Exception> onUnreadable) : IGroupContext, ITransactionContext
{
    public short TransactionVersion => 2;

    public MetadataImage Image => MetadataImage.Empty;

    public NodeConfig Config => NodeConfig.Defaults;

    /// <summary>With a budget, a group also counts its memory, which must be the same after a load.</summary>
    public MemoryBudget? Memory { get; } = new("replayed groups", 1L << 40) { Spare = new("growth of replayed groups", 1L << 40) };

    public bool IsAssigned(int partition) => false;

    public void OnFailure(int partition, Exception reason) => onUnreadable(reason);

    public ValueTask<long?> NextProducerIdAsync() => default;
}
