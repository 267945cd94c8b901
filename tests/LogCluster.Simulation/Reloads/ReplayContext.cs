using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Simulation.Reloads;

/// <summary>For a state machine of a coordinator that only reads its log.</summary>
public sealed class ReplayContext(Action<Exception> onUnreadable) : IGroupContext, ITransactionContext
{
    public short TransactionVersion => 2;

    public MetadataImage Image => MetadataImage.Empty;

    public NodeConfig Config => NodeConfig.Defaults;

    public bool IsAssigned(int partition) => false;

    public void OnFailure(int partition, Exception reason) => onUnreadable(reason);

    public ValueTask<long?> NextProducerIdAsync() => default;
}
