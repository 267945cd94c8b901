using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;

namespace LogCluster.Node.Runtime;

/// <summary>
/// The memory for frames that this node receives and sends. Clients, controllers and replication have budgets of their own, so clients that
/// use up theirs do not stop the others. Sizes that the configuration leaves open follow the memory of the process.
/// </summary>
/// <param name="FromLeaders">For the records that this node fetches.</param>
/// <param name="InterBroker">
/// For those that others fetch here, and for their requests about transactions. Together with the former, two nodes could each wait until
/// the other one reads.
/// </param>
/// <param name="Waiting">For what requests hold while they wait for long, and once more for the partitions of fetch sessions.</param>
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

    /// <summary>Metadata batches and parts of snapshots have a few megabytes each.</summary>
    private const long ControllerBytesMax = 128L << 20;

    /// <summary>The largest message of AMQP, with its properties.</summary>
    private const long MessageBytesMax = 17L << 20;

    /// <summary>The most entries in all arrays of one request. A request with so many fills the default budget for requests.</summary>
    public int RequestEntriesMax { get; private init; }

    /// <summary>For the keys of all running compactions. With less than it needs, a compaction takes several passes.</summary>
    public long CompactionBytesMax { get; private init; }

    /// <summary>For the messages of AMQP clients until their queues have them. When it is used up, publishers are blocked.</summary>
    public required MemoryBudget AmqpPublishes { get; init; }

    /// <summary>For AMQP 1.0 transfers until they are published. When it is exhausted, connections that send stop being read.</summary>
    public required MemoryBudget AmqpTransfers { get; init; }

    /// <summary>For the batches in which those messages travel to durable queues. When it is used up, the queues take turns.</summary>
    public required MemoryBudget AmqpBatches { get; init; }

    /// <summary>
    /// For messages on their way to AMQP clients. When it is used up, they wait in their queues. Small frames also count as responses, of
    /// which they so leave half to Kafka clients.
    /// </summary>
    public required MemoryBudget AmqpDeliveries { get; init; }

    /// <summary>For the messages in temporary queues and in open transactions. When it runs low, these refuse messages.</summary>
    public required MemoryBudget AmqpTemporary { get; init; }

    /// <summary>For exchanges, queues, bindings, channels and consumers. When it is used up, clients get no more of them.</summary>
    public required MemoryBudget AmqpObjects { get; init; }

    /// <summary>For what was downloaded from the bucket. When it is used up, readers of old records take turns.</summary>
    public required MemoryBudget Downloads { get; init; }

    /// <summary>For records on their way into a backup, or out of it. When it is used up, the transfers take turns.</summary>
    public required MemoryBudget Backup { get; init; }

    /// <summary>For the schemas of the registry and their parsed forms. When it is used up, clients register no more.</summary>
    public required MemoryBudget Schemas { get; init; }

    /// <summary>For groups, their members and their offsets. When it is used up, clients get no new groups.</summary>
    public required MemoryBudget Groups { get; init; }

    /// <summary>
    /// For requests that the gateways of other nodes forward. In the budget for clients, two gateways could each wait for the other.
    /// </summary>
    public required MemoryBudget FromGateways { get; init; }

    /// <summary>For the responses of other nodes, until this node's gateway has joined them. When it runs low, fetches get less.</summary>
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

    /// <summary>Slow clients hold such memory for long, and the largest message of another user must not wait for them.</summary>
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
/// What the operating system or container allows this process. Where the configuration asks for more, the node keeps to these limits.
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

    /// <summary>Logs and connections get half of the open files each, so neither can use up what the other needs.</summary>
    public int LogFilesMax(int configured) => (int)Math.Min(Half, configured);

    /// <summary>What the three shares below leave to clients.</summary>
    public int ConnectionsMax(int configured) => (int)Math.Min(Half - (3L * ConnectionsShare), configured);

    /// <summary>
    /// The connections that a broker reserves for other nodes. A controller has one share for anybody, and one for nodes.
    /// </summary>
    public int ConnectionsShare => (int)Math.Min(Half / 8, ConnectionsShareMax);

    private long Half => Math.Max((OpenFilesMax - OpenFilesReserved) / 2, 16);
}
