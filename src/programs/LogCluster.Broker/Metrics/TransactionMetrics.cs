using System.Diagnostics.Metrics;
using LogCluster.Coordinators.Transactions;

namespace LogCluster.Broker.Metrics;

/// <summary>
/// Gauges for the transactions that this node coordinates. <see cref="RefreshAsync"/> queries the coordinator, because no other thread may
/// read its state. Thread-safe.
/// </summary>
internal sealed class TransactionMetrics
{
    private readonly TransactionCoordinator _transactions;
    private volatile TransactionStats? _figures;

    public TransactionMetrics(Meter meter, TransactionCoordinator transactions)
    {
        _transactions = transactions;
        meter.CreateObservableGauge(
            "logcluster.transactions",
            () =>
                _figures is { } figures
                    ? figures.States.Select(state => new Measurement<long>(
                        state.Value,
                        new KeyValuePair<string, object?>("state", state.Key)
                    ))
                    : [],
            null,
            "Transactional ids that this node coordinates, by the state of their last transaction."
        );
        meter.CreateObservableGauge(
            "logcluster.transaction.oldest.duration",
            () => _figures is { } figures ? new Measurement<double>[] { new(figures.OldestDuration.TotalSeconds) } : [],
            "s",
            "Age of the oldest open transaction, which blocks read_committed consumers."
        );
    }

    public async Task RefreshAsync() => _figures = await _transactions.CountAsync();
}
