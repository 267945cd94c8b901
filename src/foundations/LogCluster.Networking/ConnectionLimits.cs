using System.Collections.Immutable;
using LogCluster.Core.Buffers;

namespace LogCluster.Networking;

/// <summary>The limits for the connections of one server.</summary>
public sealed record ConnectionLimits
{
    /// <summary>The maximum number of running requests per connection. At the limit, the connection stops reading.</summary>
    public int InFlightMax { get; init; } = 256;

    /// <summary>
    /// The memory limit for one connection's unsent responses, above which the connection stops reading. A single response may exceed it.
    /// </summary>
    public long UnsentBytesMax { get; init; } = 1024 * 1024;

    /// <summary>
    /// <c>connections.max.idle.ms</c>: the timeout for a connection that transfers no frames, or whose current frame is stalled.
    /// </summary>
    public TimeSpan IdleMax { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary><c>max.connections</c>: the maximum number of client connections.</summary>
    public int ConnectionsMax { get; init; } = int.MaxValue;

    /// <summary>The combined limit for client connections and gateway upstream connections, derived from the open file limit.</summary>
    public int SocketsMax { get; init; } = int.MaxValue;

    /// <summary>The source of the <see cref="ConnectionsMax"/> limit, as named in log messages.</summary>
    public string ConnectionsMaxOrigin { get; init; } = "max.connections";

    /// <summary>
    /// The number of connection slots reserved for other nodes above the total and per-address limits, so that clients cannot lock nodes
    /// out.
    /// </summary>
    public int ReservedMax { get; init; }

    /// <summary>
    /// The inter-broker listener, if clients use a separate listener. It may use half of the reserved connection slots unchecked.
    /// </summary>
    public string? NodesListener { get; init; }

    /// <summary><c>max.connections.per.ip.overrides</c>: the connection limits of individual IP addresses.</summary>
    public IReadOnlyDictionary<string, int> ConnectionsMaxByAddress { get; init; } = ImmutableDictionary<string, int>.Empty;

    /// <summary>Limits how fast new connections may come. Null for no limit. <see cref="NodesListener"/> is exempt.</summary>
    public IConnectionRates? Rates { get; init; }

    /// <summary>The load balancers that report client addresses with the PROXY protocol; null if there are none.</summary>
    public Balancers? Balancers { get; init; }

    /// <summary><c>max.connections.per.ip</c>: the maximum number of connections from one address.</summary>
    public int ConnectionsPerAddressMax { get; init; } = int.MaxValue;

    /// <summary>The longest pause within an incoming request, after which its connection is closed.</summary>
    public TimeSpan RequestStallMax { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The stall timeout while memory is exhausted. The longest-stalled connections are closed first. A frame is stalled until it transfers
    /// an eighth of the memory that its connection holds.
    /// </summary>
    public TimeSpan StallMaxWhenShort { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>
    /// The memory budget for unfinished requests. The network acquires from it, and the server monitors it for exhaustion.
    /// </summary>
    public MemoryBudget RequestBudget { get; init; } = new("requests in memory", 512L * 1024 * 1024);

    /// <summary>
    /// The memory budget for unsent responses, excluding file regions. Each response acquires its memory before it is sent.
    /// </summary>
    public MemoryBudget ResponseBudget { get; init; } = new("responses not yet sent", 256L * 1024 * 1024);
}

/// <summary>Limits how fast clients may connect (KIP-612). Thread-safe.</summary>
public interface IConnectionRates
{
    /// <summary>Counts a new connection. Returns the rejection reason, if any, and how long the listener must pause accepting.</summary>
    (string? Refusal, TimeSpan Pause) Admit(string address);
}
