using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;

namespace LogCluster.Simulation.Reloads;

/// <summary>For a state machine of a coordinator that only reads its log.</summary>
public sealed class ReplayContext(Action<Exception> onUnreadable) : IGroupContext, ITransactionContext
{
    public short TransactionVersion => 2;

    public bool IsAssigned(int partition) => false;

    public void OnFailure(int partition, Exception reason) => onUnreadable(reason);

    public ValueTask<long?> NextProducerIdAsync() => default;
}
