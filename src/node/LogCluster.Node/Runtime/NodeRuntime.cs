using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Logging;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Runtime;

/// <summary>
/// What every part of a node runs on: the seams to the world, memory, and the places where failures are reported and loops are watched.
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
    /// <summary>The version of the program, which other nodes and tools may ask for.</summary>
    public required string Version { get; init; }

    public required LimitRefusals Limits { get; init; }

    /// <summary>The time for decisions that delete records or offsets.</summary>
    public ClusterClock Clock { get; } = new(Time);

    /// <summary>Opens connections to the listener between brokers.</summary>
    public IDialer ToBrokers => Authentication.ToBrokers.Over(Network);

    /// <summary>The same, with the responses in this budget.</summary>
    public IDialer ToBrokersWithin(MemoryBudget budget) => Authentication.ToBrokers.Over(Network.WithReceiveBudget(budget));

    /// <summary>Opens connections to the first listener of the controllers.</summary>
    public IDialer ToControllers => Authentication.ToControllers.Over(Network.ForControllers());

    /// <summary>Milliseconds since 1970.</summary>
    public long WallClockMs => Time.WallClockMs();

    /// <summary>A source of random numbers for one owner: no source is thread-safe.</summary>
    public Random OwnRandom() => new(Random.Next());

    /// <summary>Accepts connections whose requests <paramref name="processor"/> handles. The caller adds listeners, and stops it.</summary>
    public ConnectionServer Serve(IRequestProcessor processor, ConnectionLimits limits) =>
        new(Network, processor, limits, Time, Logging.Of(LogArea.Network), reason =>
            Failures.Report(FailureDomain.Request, "from a client", reason)
        )
        {
            GuardOf = Authentication.GuardOf,
        };
}
