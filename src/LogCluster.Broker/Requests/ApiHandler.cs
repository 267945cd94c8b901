using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Broker.Requests;

/// <summary>Serves one API.</summary>
internal interface IApiHandler
{
    ApiKey Key { get; }

    /// <summary>True when everything that must happen in the order of the requests happens before the handler first waits.</summary>
    bool IsPipelined { get; }

    /// <summary>Reads the body of the request, handles it, and returns the frame of the response; null for no response.</summary>
    ValueTask<WireWriter?> RunAsync(RequestContext context, ref WireReader reader);
}

/// <summary>The common part of all handlers: decode, handle, encode. Stateless between requests; many connections use it at once.</summary>
internal abstract class ApiHandler<TRequest, TResponse> : IApiHandler
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    public ApiKey Key => TRequest.Key;

    public virtual bool IsPipelined => false;

    /// <summary>Null sends no response.</summary>
    protected abstract ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context);

    public ValueTask<WireWriter?> RunAsync(RequestContext context, ref WireReader reader)
    {
        var request = TRequest.Read(ref reader, context.Version);
        if (reader.Failed)
            throw new InvalidFrameException(
                $"A request of {Key} version {context.Version} is malformed: {reader.Error} at byte {reader.Position}."
            );
        return RespondAsync(request, context);
    }

    private async ValueTask<WireWriter?> RespondAsync(TRequest request, RequestContext context)
    {
        try
        {
            return await HandleAsync(request, context) is { } response ? context.Write(response, context.Version) : null;
        }
        finally
        {
            context.ReleaseRequest();
        }
    }
}

/// <summary>
/// A request in progress. Owns the frame that the request's slices point into. <see cref="ReleaseRequest"/> gives it back at the latest
/// when the response is ready; a handler that no longer needs the bytes calls it earlier.
/// </summary>
/// <param name="table">The APIs of the listener that the request came to.</param>
internal sealed class RequestContext(
    ApiTable table,
    ApiKey api,
    RequestHeader header,
    Connection connection,
    Caller caller,
    PooledBuffer frame
)
{
    private readonly int _correlationId = header.CorrelationId;

    public ApiTable Table { get; } = table;

    public ApiKey Api { get; } = api;

    public short Version { get; } = header.RequestApiVersion;

    public string? ClientId { get; } = header.ClientId;

    public Connection Connection { get; } = connection;

    /// <summary>For a forwarded request this is the client, while the connection is that of its broker.</summary>
    public Caller Caller { get; } = caller;

    /// <summary>
    /// The next request of the connection starts when this completes. A pipelined handler that has to wait before it appends sets it before
    /// its first wait.
    /// </summary>
    public Task Ordered { get; set; } = Task.CompletedTask;

    /// <summary>The size of the request on the wire.</summary>
    public int RequestBytes => frame.Length;

    public void ReleaseRequest() => frame.Dispose();

    /// <summary>The frame of a response. Its version is the request's, but for an ApiVersions request of an unknown version.</summary>
    public WireWriter Write<TResponse>(TResponse response, short version)
        where TResponse : IMessage
    {
        var writer = Frame.Begin();
        ResponseHeader.Write(writer, Api, version, _correlationId);
        response.Write(writer, version);
        return writer;
    }
}
