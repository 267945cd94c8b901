using System.Collections.Frozen;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Clients;
using LogCluster.Node.Quotas;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// Dispatches requests to the API handlers of a listener. As in Kafka, an unsupported API or version closes the connection. ApiVersions is
/// the exception: its response lists the supported versions.
/// </summary>
public sealed class ApiTable(IEnumerable<IApiHandler> handlers, Authorizer authorizer, RequestMetrics? metrics) : IClientProtocol
{
    private readonly FrozenDictionary<short, IApiHandler> _handlers = handlers
        .ToDictionary(handler => (short)handler.Key)
        .ToFrozenDictionary();

    public Authorizer Authorizer => authorizer;

    /// <summary>The maximum number of entries across a request's arrays. A larger request closes its connection.</summary>
    public int EntriesMax { get; init; } = 100_000;

    /// <summary>The memory budget for the decoded entries of waiting requests; null if this listener's requests never wait.</summary>
    public MemoryBudget? WaitingBudget { get; init; }

    /// <summary>Detects clients that never reach the advertised address; null for a listener that serves no metadata.</summary>
    public StrandedClients? Stranded { get; init; }

    /// <summary>The internal calls of this listener; null if it serves none.</summary>
    public RpcTable? Rpc { get; init; }

    /// <summary>The APIs of this listener, in the order of their keys.</summary>
    public IEnumerable<ApiInfo> Offered => _handlers.Values.OrderBy(handler => handler.Key).Select(handler => ApiVersions.Get(handler.Key));

    public (string? ClientId, bool IsProduce) Peek(PooledBuffer frame, Connection connection)
    {
        var reader = new WireReader(frame.Memory);
        var header = RequestHeader.Read(ref reader);
        return reader.Failed ? default : (header.ClientId, header.RequestApiKey == (short)ApiKey.Produce);
    }

    public bool IsFromNode(PooledBuffer frame, Connection connection) =>
        NodeClientIds.Contains(Peek(frame, connection).ClientId)
        && new Access(authorizer, connection.Caller, "a reserved connection").IsNode;

    public bool PrecedesLogin(PooledBuffer frame) => frame.Span is [0, (byte)ApiKey.ApiVersions, ..];

    /// <summary>
    /// Returns whether a request still runs after its client disconnects. Produce does, so an acks=0 producer's last records are stored.
    /// </summary>
    public bool OutlastsClose(PooledBuffer frame) => frame.Span is [0, (byte)ApiKey.Produce, ..];

    public RequestRun Start(PooledBuffer frame, Connection connection) => Start(frame, connection, connection.Caller);

    public RequestRun Start(PooledBuffer frame, Connection connection, RequestUsage? usage) =>
        Start(frame, connection, connection.Caller, usage);

    /// <summary>Starts a request forwarded in an Envelope, on behalf of its original caller.</summary>
    public RequestRun Start(PooledBuffer frame, Connection connection, Caller caller, RequestUsage? usage = null) =>
        Start(frame, connection, caller, usage, relay: default);

    internal RequestRun Start(PooledBuffer frame, Connection connection, Caller caller, RequestUsage? usage, RequestRelay relay)
    {
        try
        {
            return StartRequest(frame, connection, caller, usage, relay);
        }
        catch
        {
            frame.Dispose();
            throw;
        }
    }

    private RequestRun StartRequest(PooledBuffer frame, Connection connection, Caller caller, RequestUsage? usage, RequestRelay relay)
    {
        var reader = new WireReader(frame.Memory) { EntriesMax = EntriesMax };
        var ahead = reader;
        var header = RequestHeader.Read(ref reader);
        // The header of an unknown API begins like any other.
        if (reader.Error == WireError.UnsupportedVersion)
        {
            reader = ahead;
            header = RequestHeader.Read(ref reader, RequestHeader.LowestVersion);
        }

        if (reader.Failed)
            throw new InvalidFrameException($"The request header is malformed: {reader.Error}.");
        if (!_handlers.TryGetValue(header.RequestApiKey, out var handler))
            throw new InvalidFrameException($"The API key {header.RequestApiKey} is not offered. {Advice(header.ClientId)}");
        var context = new RequestContext(this, handler.Key, header, connection, caller, frame) { Relay = relay };
        if (!ApiVersions.Get(handler.Key).Supports(context.Version))
            return RejectVersion(context);
        var size = frame.Memory.Length;
        context.Usage = usage;
        connection.Activity.ClientId ??= header.ClientId ?? "";
        Stranded?.OnRequest(context);
        var response = handler.RunAsync(context, ref reader).Preserve();
        if (metrics is not null)
            response = metrics.MeasureAsync(context.Name, size, response).Preserve();
        return new RequestRun(handler.IsPipelined ? new ValueTask(context.Ordered) : EndOf(response), response);
    }

    private static string Advice(string? clientId) =>
        $"Client {Excerpt.Of(clientId ?? "")} must use the versions that ApiVersions lists for this listener; an old client "
        + "requires an upgrade.";

    private static RequestRun RejectVersion(RequestContext context)
    {
        if (context.Api != ApiKey.ApiVersions)
            throw new InvalidFrameException($"Version {context.Version} of {context.Api} is not supported. {Advice(context.ClientId)}");

        var response = new ApiVersionsResponse
        {
            ErrorCode = ErrorCode.UnsupportedVersion,
            ApiKeys = [Describe(ApiVersions.Get(ApiKey.ApiVersions))],
        };
        context.End();
        return new RequestRun(default, new ValueTask<WireWriter?>(context.Write(response, version: 0)));
    }

    internal static ApiVersionsResponse.ApiVersion Describe(ApiInfo api) =>
        new()
        {
            ApiKey = (short)api.Key,
            MinVersion = api.AdvertisedLowestVersion,
            MaxVersion = api.HighestStableVersion,
        };

    /// <summary>Waits for a request to complete, ignoring any failure.</summary>
    internal static async ValueTask EndOf(ValueTask<WireWriter?> response)
    {
        try
        {
            await response;
        }
        catch
        {
            // The loop that sends responses meets the same failure, and closes the connection in its turn.
        }
    }
}
