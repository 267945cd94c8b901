using System.Collections.Immutable;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking;

/// <summary>The limits for the connections of one server.</summary>
public sealed record ConnectionLimits
{
    /// <summary>The running requests of one connection. At the limit, its next frame is not read.</summary>
    public int InFlightMax { get; init; } = 256;

    /// <summary>
    /// The memory of one connection's unsent responses. Above the limit, its next frame is not read. One response may be larger.
    /// </summary>
    public long UnsentBytesMax { get; init; } = 1024 * 1024;

    /// <summary>
    /// <c>connections.max.idle.ms</c>: how long a connection stays open without a frame in either direction, or with a stuck one.
    /// </summary>
    public TimeSpan IdleMax { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary><c>max.connections</c>: the maximum number of client connections.</summary>
    public int ConnectionsMax { get; init; } = int.MaxValue;

    /// <summary>The combined limit for client connections and gateway upstream connections, derived from the open file limit.</summary>
    public int SocketsMax { get; init; } = int.MaxValue;

    /// <summary>What sets <see cref="ConnectionsMax"/>, for the log.</summary>
    public string ConnectionsMaxOrigin { get; init; } = "max.connections";

    /// <summary>Connections of other nodes beyond the limits for all and for one address, so that clients cannot lock them out.</summary>
    public int ReservedMax { get; init; }

    /// <summary>
    /// The inter-broker listener, if clients use a separate listener. It may use half of the reserved connection slots unchecked.
    /// </summary>
    public string? NodesListener { get; init; }

    /// <summary><c>max.connections.per.ip.overrides</c>, by numeric address.</summary>
    public IReadOnlyDictionary<string, int> ConnectionsMaxByAddress { get; init; } = ImmutableDictionary<string, int>.Empty;

    /// <summary>Limits how fast new connections may come. Null for no limit. <see cref="NodesListener"/> is exempt.</summary>
    public IConnectionRates? Rates { get; init; }

    /// <summary>The peers that name their clients by the PROXY protocol; null if none does.</summary>
    public Balancers? Balancers { get; init; }

    /// <summary><c>max.connections.per.ip</c>: the maximum number of connections from one address.</summary>
    public int ConnectionsPerAddressMax { get; init; } = int.MaxValue;

    /// <summary>The longest pause within an incoming request, after which its connection is closed.</summary>
    public TimeSpan RequestStallMax { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// While memory is exhausted, connections whose frame was stuck for longer than this are closed, starting with the longest. A frame
    /// is stuck while it moves less than an eighth of the memory that its connection holds.
    /// </summary>
    public TimeSpan StallMaxWhenShort { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>
    /// The memory of all received requests until they finish. The network acquires it, and the server watches whether it is exhausted.
    /// </summary>
    public MemoryBudget RequestBudget { get; init; } = new("requests in memory", 512L * 1024 * 1024);

    /// <summary>The memory of all unsent responses, without file regions. A response waits for it before it is sent.</summary>
    public MemoryBudget ResponseBudget { get; init; } = new("responses not yet sent", 256L * 1024 * 1024);
}

/// <summary>Limits how fast clients may connect (KIP-612). Thread-safe.</summary>
public interface IConnectionRates
{
    /// <summary>Counts a new connection. Returns the rejection reason, if any, and how long the listener must pause accepting.</summary>
    (string? Refusal, TimeSpan Pause) Admit(string address);
}
