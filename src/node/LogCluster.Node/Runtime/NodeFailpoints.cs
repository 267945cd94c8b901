using LogCluster.Metadata.Controllers;

namespace LogCluster.Node.Runtime;

/// <summary>Switches that inject bugs and delays into a node. Only tests change them, to prove that their checks detect each bug.</summary>
public sealed record NodeFailpoints
{
    public static readonly NodeFailpoints None = new();

    /// <summary>Refuses to run beside a live node with the same id. Otherwise a cloned disk replaces its original.</summary>
    public bool DetectsClones { get; init; } = true;

    /// <summary>Fails the readiness probe during a network partition. Otherwise load balancers send clients to a fenced broker.</summary>
    public bool DetectsIsolation { get; init; } = true;

    /// <summary>Defers the batches behind a producer's rejected first batch. Otherwise its retry is out of order.</summary>
    public bool DefersOvertakingBatches { get; init; } = true;

    /// <summary>Defers an unknown producer's batch once. Otherwise it overtakes a first batch that a former leader rejects.</summary>
    public bool DefersUnknownProducers { get; init; } = true;

    /// <summary>Defers a known producer's batch behind a rejected one. Otherwise librdkafka bumps its epoch, and duplicates.</summary>
    public bool DefersSequenceGaps { get; init; } = true;

    /// <summary>Waits for the other replicas if a crashed log may lack records. Otherwise it truncates the replica that has them.</summary>
    public bool DistrustsCrashedLogs { get; init; } = true;

    /// <summary>Forwards the batches of kafkajs to a new leader. Otherwise kafkajs drops them, and reports success.</summary>
    public bool ForwardsBatches { get; init; } = true;

    /// <summary>Reads all requests of kafkajs before a shutdown closes its connection. Otherwise kafkajs drops their batches.</summary>
    public bool DrainsProducers { get; init; } = true;

    /// <summary>Allocates producer ids in advance. Otherwise the first producer waits for the controller.</summary>
    public bool PrefetchesProducerIds { get; init; } = true;

    /// <summary>Checks a consumer's last fetched epoch. Otherwise it skips the records that replaced a truncated tail.</summary>
    public bool ReportsDivergence { get; init; } = true;

    public ControllerFailpoints Controller { get; init; } = ControllerFailpoints.None;

    /// <summary>Runs just before a woken replica fetcher reads its signal, where another thread may complete the fetch.</summary>
    public Action? InterleaveFetcher { get; init; }
}
