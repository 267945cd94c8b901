using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Logging;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Runtime;

/// <summary>
/// The shared environment of all node components: disk, network, time, randomness, memory pools, failure reporting and background loops.
/// </summary>
public sealed record NodeRuntime(
    IDisk Disk,
    INetwork Network,
    TimeProvider Time,
    Random Random,
    NodeLogging Logging,
    NodeBudgets Budgets,
    NodeFailures Failures,
    BackgroundLoops Loops,
    NodeAuthentication Authentication
)
{
    /// <summary>The software version that this node reports to other nodes and tools.</summary>
    public required string Version { get; init; }

    public required LimitRefusals Limits { get; init; }

    public required ProcessLimits Process { get; init; }

    /// <summary>Counts the open files and sockets of the process; 0 if that is unknown.</summary>
    public required Func<int> CountOpenFiles { get; init; }

    /// <summary>The monotonic time at which the node started.</summary>
    public long StartedMs { get; } = Time.MonotonicMs();

    public NodeFailpoints Failpoints { get; init; } = NodeFailpoints.None;

    /// <summary>The time for decisions that delete or deliver records, or delete offsets.</summary>
    public required ClusterClock Clock { get; init; }

    /// <summary>Opens connections to the inter-broker listener.</summary>
    public IDialer ToBrokers => Authentication.ToBrokers.Over(Network);

    /// <summary>Returns an inter-broker dialer that charges responses to the given memory budget.</summary>
    public IDialer ToBrokersWithin(MemoryBudget budget) => Authentication.ToBrokers.Over(Network.WithReceiveBudget(budget));

    /// <summary>Opens connections to the first listener of the controllers.</summary>
    public IDialer ToControllers => Authentication.ToControllers.Over(Network.ForControllers());

    /// <summary>The current wall-clock time in Unix milliseconds. It may be wrong, so never delete or deliver by it.</summary>
    public long WallClockMs => Time.WallClockMs();

    /// <summary>The timestamp for new records; see <see cref="ClusterClock.TimestampOf"/>.</summary>
    public long TimestampMs => Clock.TimestampMs;

    /// <summary>Creates a random number generator for a single owner, because generators are not thread-safe.</summary>
    public Random OwnRandom() => new(Random.Next());

    /// <summary>
    /// Creates a connection server that passes requests to <paramref name="processor"/>. The caller adds listeners, and stops the server.
    /// </summary>
    public ConnectionServer Serve(IRequestProcessor processor, ConnectionLimits limits) =>
        new(Network, processor, limits, Time, Logging.Of(LogArea.Network), reason =>
            Failures.Report(FailureDomain.Request, "from a client", reason)
        )
        {
            GuardOf = Authentication.GuardOf,
        };
}
