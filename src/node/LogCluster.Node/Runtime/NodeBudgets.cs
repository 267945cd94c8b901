using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;

namespace LogCluster.Node.Runtime;

/// <summary>
/// The memory pools of a node. Clients, controllers and replication have separate pools, so clients that exhaust theirs cannot block the
/// others. Sizes that are not configured scale with the heap. Modules add their pools during startup; afterwards it is thread-safe.
/// </summary>
public sealed class NodeBudgets
{
    private const long RequestBytesMax = 512L << 20;
    private const long ResponseBytesMax = 256L << 20;

    /// <summary>The maximum size of each controller pool. Metadata batches and snapshot chunks are a few megabytes each.</summary>
    private const long ControllerBytesMax = 128L << 20;

    private readonly List<MemoryBudget> _all = [];

    /// <summary>Creates the pools that every node has.</summary>
    public NodeBudgets(NodeConfig config, long heapBytes)
    {
        HeapBytes = heapBytes;
        Limit = new(heapBytes / 3 * 2);
        var responseBytes = config.IsGiven("logcluster.queued.max.response.bytes")
            ? config.QueuedMaxResponseBytes
            : Math.Min(ResponseBytesMax, heapBytes / 8);
        var controllerBytes = Math.Min(ControllerBytesMax, heapBytes / 16);
        var defaultRequestBytes = Math.Min(RequestBytesMax, heapBytes / 4);
        var requestBytes = config.QueuedMaxRequestBytes > 0 ? config.QueuedMaxRequestBytes : defaultRequestBytes;
        ClientRequests = Add(new("requests in memory", requestBytes) { Spare = new("small requests in memory", requestBytes / 16) });
        ClientResponses = Add(new("responses not yet sent", responseBytes));
        ControllerRequests = Add(new("requests to the controller", controllerBytes), hasPriority: true);
        ControllerResponses = Add(new("responses of the controller", controllerBytes), hasPriority: true);
        FromLeaders = Add(new("responses of leaders", Math.Min(ResponseBytesMax, heapBytes / 8)), hasPriority: true);
        InterBroker = Add(new("responses to followers", Math.Min(ResponseBytesMax, heapBytes / 16)), hasPriority: true);
        FromGateways = Add(new("requests from gateways", requestBytes / 4));
        GatewayParts = Add(
            new("responses to the gateway", responseBytes / 2) { Spare = new("small responses to the gateway", responseBytes / 16) }
        );
        Waiting = Add(new("waiting requests", heapBytes / 16));
        Groups = Add(new("groups", heapBytes / 4) { Spare = new("growth of groups", heapBytes / 16) }, hasPriority: true);
        Bodies = new(idleBytesMax: Math.Min(ResponseBytesMax, heapBytes / 16));
        Limit.Add(Bodies.Idle, hasPriority: false);
        RequestEntriesMax = (int)Math.Max(defaultRequestBytes / BudgetedWait.PartitionBytes, 100_000);
    }

    /// <summary>The maximum heap size, from which pools derive their sizes.</summary>
    public long HeapBytes { get; }

    /// <summary>The common limit of all pools. The remaining heap is for metadata, partitions, cached arrays and garbage.</summary>
    public MemoryLimit Limit { get; }

    /// <summary>
    /// The maximum total number of array entries in one request. A request of that size fills the default request memory pool.
    /// </summary>
    public int RequestEntriesMax { get; }

    /// <summary>The memory limit for the keys of all running compactions. A compaction that requires more makes several passes.</summary>
    public long CompactionBytesMax => HeapBytes / 8;

    public MemoryBudget ClientRequests { get; }

    public MemoryBudget ClientResponses { get; }

    public MemoryBudget ControllerRequests { get; }

    public MemoryBudget ControllerResponses { get; }

    /// <summary>The pool for the records that this node fetches.</summary>
    public MemoryBudget FromLeaders { get; }

    /// <summary>
    /// The pool for records that followers fetch from this node, and for inter-broker transaction requests. If they used
    /// <see cref="FromLeaders"/>, two nodes could deadlock, each waiting for the other to read.
    /// </summary>
    public MemoryBudget InterBroker { get; }

    /// <summary>The pool for long-waiting requests. The partitions of fetch sessions may use the same amount again.</summary>
    public MemoryBudget Waiting { get; }

    /// <summary>The pool for groups, their members and their offsets. When it is exhausted, new groups are rejected.</summary>
    public MemoryBudget Groups { get; }

    /// <summary>
    /// The pool for requests that other nodes' gateways forward. If they used the client pool, two gateways could deadlock.
    /// </summary>
    public MemoryBudget FromGateways { get; }

    /// <summary>
    /// The pool for upstream responses until this node's gateway has merged them. When it runs low, fetches return less data.
    /// </summary>
    public MemoryBudget GatewayParts { get; }

    /// <summary>The buffer pool for large queue messages. Callers charge these buffers to their own memory pools.</summary>
    public BodyPool Bodies { get; }

    /// <summary>The budgets for memory in use. <see cref="BodyPool.Idle"/> is a cache, which need not be empty on an idle node.</summary>
    public IReadOnlyList<MemoryBudget> All => _all;

    /// <summary>Adds a pool and its spare pool to the common limit and the metrics. Returns the pool.</summary>
    /// <param name="hasPriority">
    /// True for inter-node traffic, and for stored state, whose clients get errors instead of waiting. See <see cref="MemoryLimit.Add"/>.
    /// </param>
    public MemoryBudget Add(MemoryBudget pool, bool hasPriority = false)
    {
        Invariant.Check(_all.TrueForAll(other => other.Name != pool.Name));
        _all.Add(pool);
        Limit.Add(pool, hasPriority);
        if (pool.Spare is { } spare)
            Add(spare, hasPriority: true);
        return pool;
    }

    public ConnectionLimits ClientLimits(NodeConfig config) => LimitsOf(config, ClientRequests, ClientResponses);

    public ConnectionLimits ControllerLimits(NodeConfig config) => LimitsOf(config, ControllerRequests, ControllerResponses);

    private static ConnectionLimits LimitsOf(NodeConfig config, MemoryBudget requests, MemoryBudget responses) =>
        new()
        {
            InFlightMax = config.ConnectionInFlightRequestsMax,
            IdleMax = config.ConnectionsMaxIdleMs < 0 ? TimeSpan.MaxValue : config.ConnectionsMaxIdle,
            RequestBudget = requests,
            ResponseBudget = responses,
        };
}

/// <summary>
/// The resource limits that the operating system or container imposes on this process. They override larger configured values.
/// </summary>
/// <param name="OpenFilesMax">Files and sockets together.</param>
public sealed record ProcessLimits(long MemoryBytes, long OpenFilesMax)
{
    /// <summary>The number of file descriptors reserved for HTTP, connections to other nodes, and briefly opened files.</summary>
    private const int OpenFilesReserved = 128;

    /// <summary>
    /// The maximum number of connections reserved for other nodes. It allows a few connections each for several hundred brokers.
    /// </summary>
    private const int ConnectionsShareMax = 4_096;

    /// <summary>
    /// Caps the number of open log files. Logs and connections each get half of the file descriptors, so neither can starve the other.
    /// </summary>
    public int LogFilesMax(int configured) => (int)Math.Min(Half, configured);

    /// <summary>Caps the number of client connections, after reserving three times <c>ConnectionsShare</c>.</summary>
    public int ConnectionsMax(int configured) => (int)Math.Min(Half - (3L * ConnectionsShare), configured);

    /// <summary>
    /// The number of connections that a broker reserves for other nodes. A controller reserves this number twice: once for any peer, and
    /// once for nodes.
    /// </summary>
    public int ConnectionsShare => (int)Math.Min(Half / 8, ConnectionsShareMax);

    private long Half => Math.Max((OpenFilesMax - OpenFilesReserved) / 2, 16);
}
