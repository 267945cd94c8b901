using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Node.Quotas;
using LogCluster.Node.Runtime;

namespace LogCluster.Node.Records;

/// <summary>
/// The authorization, quota and metrics components that the record services share. Only the services receive it, so a protocol cannot skip
/// a check or its accounting. Thread-safe.
/// </summary>
/// <param name="Metrics">Null on a node that measures nothing.</param>
/// <param name="WaitingBudget">The memory of requests that wait for long; see <see cref="BudgetedWait"/>.</param>
public sealed record RecordContext(
    PartitionFinder Partitions,
    Authorizer Authorizer,
    ClientQuotas Quotas,
    TrafficHistory Traffic,
    RecordMetrics? Metrics,
    MemoryBudget WaitingBudget,
    TimeProvider Time
)
{
    public NodeFailpoints Failpoints { get; init; } = NodeFailpoints.None;

    public TopicReaders Readers { get; } = new(Time);

    /// <summary>
    /// Authorizes a client's topic operation against the current ACLs. Returns null if it is allowed, and audits a denial.
    /// </summary>
    public Fault? CheckAccess(in Client client, AclOperation operation, in TopicKey topic) =>
        Authorizer.AccessOf(client).CheckTopic(operation, topic.IsById, topic.Id, topic.Name);

    /// <inheritdoc cref="IQueueStorageAccess.MayAcknowledgeAsync"/>
    internal ValueTask<bool> MayAcknowledgeAsync(Uuid queue, int timeoutMs) =>
        Authorizer.QueueStorage.Current?.MayAcknowledgeAsync(queue, timeoutMs) ?? new(true);

    /// <summary>Counts the bytes that a response carries to a consumer, and mutes a consumer that is above its quota.</summary>
    public void OnConsumed(in Client client, long bytes)
    {
        Traffic.OnFetched(bytes);
        Quotas.ChargeFetched(client, bytes);
    }
}
