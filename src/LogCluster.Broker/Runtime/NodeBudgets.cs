using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;

namespace LogCluster.Broker.Runtime;

/// <summary>
/// The memory for frames that this node receives and sends. Clients, controllers and replication have budgets of their own, so clients that use up theirs
/// do not stop the others. Sizes that the configuration leaves open follow the memory of the process.
/// </summary>
/// <param name="FromLeaders">For the records that this node fetches.</param>
/// <param name="InterBroker">For those that others fetch here, and for their requests about transactions. Together with the former, two nodes could each wait until the other one reads.</param>
internal sealed record NodeBudgets(
    MemoryBudget ClientRequests, MemoryBudget ClientResponses, MemoryBudget ControllerRequests, MemoryBudget ControllerResponses, MemoryBudget FromLeaders, MemoryBudget InterBroker)
{
    private const long RequestBytesMax = 512L << 20;
    private const long ResponseBytesMax = 256L << 20;

    /// <summary>Metadata batches and parts of snapshots have a few megabytes each.</summary>
    private const long ControllerBytesMax = 128L << 20;

    public IReadOnlyList<MemoryBudget> All => [ClientRequests, ClientResponses, ControllerRequests, ControllerResponses, FromLeaders, InterBroker];

    public static NodeBudgets From(NodeConfig config, long memoryBytes)
    {
        var requestBytes = config.Long("queued.max.request.bytes");
        var responseBytes = config.IsGiven("logcluster.queued.max.response.bytes") ? config.Long("logcluster.queued.max.response.bytes") : Math.Min(ResponseBytesMax, memoryBytes / 8);
        var controllerBytes = Math.Min(ControllerBytesMax, memoryBytes / 16);
        return new NodeBudgets(
            new MemoryBudget("requests in memory", requestBytes >= 0 ? requestBytes : Math.Min(RequestBytesMax, memoryBytes / 4)),
            new MemoryBudget("responses not yet sent", responseBytes),
            new MemoryBudget("requests to the controller", controllerBytes),
            new MemoryBudget("responses of the controller", controllerBytes),
            new MemoryBudget("responses of leaders", Math.Min(ResponseBytesMax, memoryBytes / 8)),
            new MemoryBudget("responses to followers", Math.Min(ResponseBytesMax, memoryBytes / 16)));
    }

    public ConnectionLimits ClientLimits(NodeConfig config) => LimitsOf(config, ClientRequests, ClientResponses);

    public ConnectionLimits ControllerLimits(NodeConfig config) => LimitsOf(config, ControllerRequests, ControllerResponses);

    private static ConnectionLimits LimitsOf(NodeConfig config, MemoryBudget requests, MemoryBudget responses) => new()
    {
        InFlightMax = config.Int("logcluster.connection.in.flight.requests.max"),
        IdleMax = config.Milliseconds("connections.max.idle.ms"),
        RequestBudget = requests,
        ResponseBudget = responses,
    };
}

/// <summary>What the operating system or container allows this process. Where the configuration asks for more, the node keeps to these limits.</summary>
/// <param name="OpenFilesMax">Files and sockets together.</param>
public sealed record ProcessLimits(long MemoryBytes, long OpenFilesMax)
{
    /// <summary>For the metadata log, HTTP, connections to other nodes, and files that are open for a moment.</summary>
    private const int OpenFilesReserved = 128;

    /// <summary>Logs and clients get half of the open files each, so neither can use up what the other needs.</summary>
    public int LogFilesMax(int configured) => (int)Math.Min(Half, configured);

    public int ConnectionsMax(int configured) => (int)Math.Min(Half, configured);

    private long Half => Math.Max((OpenFilesMax - OpenFilesReserved) / 2, 16);
}
