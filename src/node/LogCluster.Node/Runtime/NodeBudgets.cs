using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;

namespace LogCluster.Node.Runtime;

/// <summary>
/// The memory pools of a node. Clients, controllers and replication have separate pools, so clients that exhaust theirs cannot block the
/// others. Sizes that are not configured scale with the process memory.
/// </summary>
/// <param name="FromLeaders">For the records that this node fetches.</param>
/// <param name="InterBroker">
/// For records that followers fetch from this node, and for inter-broker transaction requests. If it shared a pool with <c>FromLeaders</c>,
/// two nodes could deadlock, each waiting for the other to read.
/// </param>
/// <param name="Waiting">For long-waiting requests. The partitions of fetch sessions may use the same amount again.</param>
/// <param name="Queues">For loaded queues, their open records and their unpacked batches. When it runs low, they read less ahead.</param>
/// <param name="Exchanges">For loaded exchanges, their changes and shipments. When it runs low, they take smaller steps.</param>
public sealed record NodeBudgets(
    MemoryBudget ClientRequests,
    MemoryBudget ClientResponses,
    MemoryBudget ControllerRequests,
    MemoryBudget ControllerResponses,
    MemoryBudget FromLeaders,
    MemoryBudget InterBroker,
    MemoryBudget Waiting,
    MemoryBudget Queues,
    MemoryBudget Exchanges
)
{
    private const long RequestBytesMax = 512L << 20;
    private const long ResponseBytesMax = 256L << 20;

    /// <summary>The maximum size of each controller pool. Metadata batches and snapshot chunks are a few megabytes each.</summary>
    private const long ControllerBytesMax = 128L << 20;

    /// <summary>The maximum size of an AMQP message, including its properties.</summary>
    private const long MessageBytesMax = 17L << 20;

    /// <summary>
    /// The maximum total number of array entries in one request. A request of that size fills the default request memory pool.
    /// </summary>
    public int RequestEntriesMax { get; private init; }

    /// <summary>The memory limit for the keys of all running compactions. A compaction that requires more makes several passes.</summary>
    public long CompactionBytesMax { get; private init; }

    /// <summary>The pool for published AMQP messages until their queues store them. When it is exhausted, publishers are blocked.</summary>
    public required MemoryBudget AmqpPublishes { get; init; }

    /// <summary>
    /// The pool for AMQP 1.0 transfers until they are published. When it is exhausted, the node stops reading from sending connections.
    /// </summary>
    public required MemoryBudget AmqpTransfers { get; init; }

    /// <summary>The pool for batches of AMQP messages sent to durable queues. When it is exhausted, the queues take turns.</summary>
    public required MemoryBudget AmqpBatches { get; init; }

    /// <summary>
    /// The pool for messages being delivered to AMQP clients. When it is exhausted, messages wait in their queues. Small frames also count
    /// toward the response pool, so this pool is half its size, which leaves the rest to Kafka clients.
    /// </summary>
    public required MemoryBudget AmqpDeliveries { get; init; }

    /// <summary>The pool for messages in temporary queues and open transactions. When it runs low, they reject messages.</summary>
    public required MemoryBudget AmqpTemporary { get; init; }

    /// <summary>
    /// The pool for exchanges, queues, bindings, channels and consumers. When it is exhausted, clients cannot create more.
    /// </summary>
    public required MemoryBudget AmqpObjects { get; init; }

    /// <summary>The pool for downloads from tiered storage. When it is exhausted, readers of remote records take turns.</summary>
    public required MemoryBudget Downloads { get; init; }

    /// <summary>The pool for records being backed up or restored. When it is exhausted, the transfers take turns.</summary>
    public required MemoryBudget Backup { get; init; }

    /// <summary>The pool for registered schemas and their parsed forms. When it is exhausted, new registrations are rejected.</summary>
    public required MemoryBudget Schemas { get; init; }

    /// <summary>The pool for groups, their members and their offsets. When it is exhausted, new groups are rejected.</summary>
    public required MemoryBudget Groups { get; init; }

    /// <summary>
    /// The pool for requests that other nodes' gateways forward. If they used the client pool, two gateways could deadlock.
    /// </summary>
    public required MemoryBudget FromGateways { get; init; }

    /// <summary>
    /// The pool for upstream responses until this node's gateway has merged them. When it runs low, fetches return less data.
    /// </summary>
    public required MemoryBudget GatewayParts { get; init; }

    /// <summary>The memory of large queue messages. Its users charge the budgets above.</summary>
    public required BodyPool Bodies { get; init; }

    /// <summary>The budgets for memory in use. <see cref="BodyPool.Idle"/> is a cache, which need not be empty on an idle node.</summary>
    public IReadOnlyList<MemoryBudget> All =>
        [
            ClientRequests,
            ClientRequests.Spare!,
            ClientResponses,
            ControllerRequests,
            ControllerResponses,
            FromLeaders,
            InterBroker,
            FromGateways,
            GatewayParts,
            GatewayParts.Spare!,
            Waiting,
            Queues,
            Exchanges,
            AmqpPublishes,
            AmqpTransfers,
            AmqpBatches,
            AmqpBatches.Spare!,
            AmqpDeliveries,
            AmqpTemporary,
            AmqpObjects,
            Downloads,
            Backup,
            Schemas,
            Groups,
            Groups.Spare!,
        ];

    public static NodeBudgets From(NodeConfig config, long memoryBytes)
    {
        var responseBytes = config.IsGiven("logcluster.queued.max.response.bytes")
            ? config.QueuedMaxResponseBytes
            : Math.Min(ResponseBytesMax, memoryBytes / 8);
        var controllerBytes = Math.Min(ControllerBytesMax, memoryBytes / 16);
        var defaultRequestBytes = Math.Min(RequestBytesMax, memoryBytes / 4);
        var requestBytes = config.QueuedMaxRequestBytes > 0 ? config.QueuedMaxRequestBytes : defaultRequestBytes;
        return new NodeBudgets(
            new MemoryBudget("requests in memory", requestBytes) { Spare = new("small requests in memory", requestBytes / 16) },
            new MemoryBudget("responses not yet sent", responseBytes),
            new MemoryBudget("requests to the controller", controllerBytes),
            new MemoryBudget("responses of the controller", controllerBytes),
            new MemoryBudget("responses of leaders", Math.Min(ResponseBytesMax, memoryBytes / 8)),
            new MemoryBudget("responses to followers", Math.Min(ResponseBytesMax, memoryBytes / 16)),
            new MemoryBudget("waiting requests", memoryBytes / 16),
            new MemoryBudget("queues", memoryBytes / 6),
            new MemoryBudget("exchanges", memoryBytes / 8)
        )
        {
            FromGateways = new("requests from gateways", requestBytes / 4),
            GatewayParts = new("responses to the gateway", responseBytes / 2)
            {
                Spare = new("small responses to the gateway", responseBytes / 16),
            },
            AmqpPublishes = OfMessages("AMQP publishes", Math.Min(ResponseBytesMax, memoryBytes / 16)),
            AmqpTransfers = OfMessages("AMQP 1.0 transfers", Math.Min(ResponseBytesMax, memoryBytes / 16)),
            AmqpBatches = new("AMQP batches", memoryBytes / 16) { Spare = new("small AMQP batches", memoryBytes / 64) },
            AmqpDeliveries = OfMessages("AMQP deliveries", responseBytes / 2),
            AmqpTemporary = new("AMQP temporary queues", memoryBytes / 8),
            AmqpObjects = new("AMQP objects", memoryBytes / 6),
            Downloads = new("downloads from the bucket", Math.Min(ResponseBytesMax, memoryBytes / 8)),
            Backup = new("backup", memoryBytes / 16),
            Schemas = new("schemas", memoryBytes / 8),
            Groups = new("groups", memoryBytes / 4) { Spare = new("growth of groups", memoryBytes / 16) },
            Bodies = new(idleBytesMax: Math.Min(ResponseBytesMax, memoryBytes / 16)),
            CompactionBytesMax = memoryBytes / 8,
            RequestEntriesMax = (int)Math.Max(defaultRequestBytes / BudgetedWait.PartitionBytes, 100_000),
        };
    }

    public ConnectionLimits ClientLimits(NodeConfig config) => LimitsOf(config, ClientRequests, ClientResponses);

    public ConnectionLimits ControllerLimits(NodeConfig config) => LimitsOf(config, ControllerRequests, ControllerResponses);

    /// <summary>
    /// Creates a message pool with an overdraft. Slow clients hold this memory for a long time, and must not block another user's largest
    /// message.
    /// </summary>
    private static MemoryBudget OfMessages(string name, long limitBytes) =>
        new(name, limitBytes) { OverdraftBytes = Math.Clamp(MessageBytesMax - (limitBytes / 8), 0, limitBytes / 2) };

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
    /// <summary>
    /// The file descriptors that are kept free for HTTP, connections to other nodes, and files that are open for a moment.
    /// </summary>
    private const int OpenFilesReserved = 128;

    /// <summary>
    /// The most connections that are reserved for nodes: enough for some hundred brokers, each of which has a few to each other node.
    /// </summary>
    private const int ConnectionsShareMax = 4_096;

    /// <summary>
    /// Caps the number of open log files. Logs and connections each get half of the file descriptors, so neither can starve the other.
    /// </summary>
    public int LogFilesMax(int configured) => (int)Math.Min(Half, configured);

    /// <summary>Caps the number of client connections, after reserving three times <c>ConnectionsShare</c>.</summary>
    public int ConnectionsMax(int configured) => (int)Math.Min(Half - (3L * ConnectionsShare), configured);

    /// <summary>
    /// The number of connections that a broker reserves for other nodes. A controller has two such shares: one for any peer and one for
    /// nodes.
    /// </summary>
    public int ConnectionsShare => (int)Math.Min(Half / 8, ConnectionsShareMax);

    private long Half => Math.Max((OpenFilesMax - OpenFilesReserved) / 2, 16);
}
