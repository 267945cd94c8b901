using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Handles Envelope 0 (KIP-590), in which a broker forwards a client request to the active controller. The request runs as if the client
/// had connected directly. Only the APIs that Kafka brokers forward are allowed.
/// </summary>
public sealed class EnvelopeHandler(LocalController controller) : ApiHandler<EnvelopeRequest, EnvelopeResponse>
{
    protected override Admission Authorize(EnvelopeRequest request, RequestContext context) =>
        RequireNode(context, fault => new() { ErrorCode = fault.Code });

    protected override async ValueTask<EnvelopeResponse?> HandleAsync(EnvelopeRequest request, RequestContext context)
    {
        if (!controller.IsActive || !context.Table.Authorizer.IsReady)
            return new EnvelopeResponse { ErrorCode = ErrorCode.NotController };
        if (ClientCall.HostOf(request) is not { } host)
            return new EnvelopeResponse { ErrorCode = ErrorCode.InvalidRequest };
        if (ClientCall.CallerOf(request, host) is not { } caller)
            return new EnvelopeResponse { ErrorCode = ErrorCode.PrincipalDeserializationFailure };
        if (!IsForwardable(request.RequestData))
            return new EnvelopeResponse { ErrorCode = ErrorCode.InvalidRequest };
        var frame = new PooledBuffer(request.RequestData.Length);
        request.RequestData.CopyTo(frame.Memory);
        try
        {
            using var answer = await context.Table.Start(frame, context.Connection, caller).Response;
            return new EnvelopeResponse { ResponseData = answer?.WrittenMemory[Frame.SizeFieldBytes..].ToArray() };
        }
        catch (InvalidFrameException)
        {
            return new EnvelopeResponse { ErrorCode = ErrorCode.UnsupportedVersion };
        }
    }

    private static bool IsForwardable(ReadOnlyMemory<byte> request)
    {
        var reader = new WireReader(request);
        var api = ApiVersions.Find(reader.ReadInt16());
        return !reader.Failed && api is { IsForwardable: true };
    }
}
