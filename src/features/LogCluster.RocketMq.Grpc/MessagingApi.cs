using Grpc.Core;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Handlers;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using Microsoft.AspNetCore.Http.Features;

namespace LogCluster.RocketMq.Grpc;

/// <summary>Passes each admitted call to its handler, and converts a rejection to the response's status. Thread-safe.</summary>
internal sealed class MessagingApi(
    GrpcContext grpc,
    RouteHandler routes,
    TelemetryHandler telemetry,
    ProducerHandler producers,
    ReceiveHandler receives,
    SettlementHandler settlements
) : V2.MessagingService.MessagingServiceBase
{
    public override Task<V2.QueryRouteResponse> QueryRoute(V2.QueryRouteRequest request, ServerCallContext context) =>
        ServeAsync(context, call => Task.FromResult(routes.QueryRoute(call, request)), status => new() { Status = status });

    public override Task<V2.QueryAssignmentResponse> QueryAssignment(V2.QueryAssignmentRequest request, ServerCallContext context) =>
        ServeAsync(context, call => Task.FromResult(routes.QueryAssignment(call, request)), status => new() { Status = status });

    public override Task Telemetry(
        IAsyncStreamReader<V2.TelemetryCommand> requestStream,
        IServerStreamWriter<V2.TelemetryCommand> responseStream,
        ServerCallContext context
    ) => telemetry.ServeAsync(CallOf(context), requestStream, responseStream, context.CancellationToken);

    /// <summary>Responds to a heartbeat. Its admission has already recorded that the client is alive.</summary>
    public override Task<V2.StatusResponse> Heartbeat(V2.HeartbeatRequest request, ServerCallContext context) => Succeed(context);

    public override Task<V2.StatusResponse> NotifyClientTermination(V2.NotifyClientTerminationRequest request, ServerCallContext context)
    {
        CallOf(context).Client.Dispose();
        return Succeed(context);
    }

    public override Task<V2.SendMessageResponse> SendMessage(V2.SendMessageRequest request, ServerCallContext context) =>
        ServeAsync(context, call => producers.SendAsync(call, request), status => new() { Status = status });

    public override Task<V2.StatusResponse> EndTransaction(V2.EndTransactionRequest request, ServerCallContext context) =>
        ServeAsync(context, call => producers.EndTransactionAsync(call, request), status => new() { Status = status });

    public override Task<V2.RecallMessageResponse> RecallMessage(V2.RecallMessageRequest request, ServerCallContext context) =>
        ServeAsync(context, call => producers.RecallAsync(call, request), status => new() { Status = status });

    public override async Task ReceiveMessage(
        V2.ReceiveMessageRequest request,
        IServerStreamWriter<V2.ReceiveMessageResponse> responseStream,
        ServerCallContext context
    )
    {
        var result = await ServeAsync(
            context,
            call => receives.ReceiveAsync(call, request, responseStream, context),
            status => status,
            statusOf: status => status
        );
        await responseStream.WriteAsync(new() { Status = result }, CancellationToken.None);
    }

    public override Task<V2.AckMessageResponse> AckMessage(V2.AckMessageRequest request, ServerCallContext context) =>
        ServeAsync(context, call => settlements.AcknowledgeAsync(call, request), status => new() { Status = status }, one => one.Status);

    public override Task<V2.ChangeInvisibleDurationResponse> ChangeInvisibleDuration(
        V2.ChangeInvisibleDurationRequest request,
        ServerCallContext context
    ) =>
        ServeAsync(
            context,
            call => settlements.ChangeInvisibleAsync(call, request),
            // The Java client stores the response's receipt handle even after a failure.
            status => new() { Status = status, ReceiptHandle = request.ReceiptHandle }
        );

    public override Task<V2.StatusResponse> ForwardMessageToDeadLetterQueue(
        V2.ForwardMessageToDeadLetterQueueRequest request,
        ServerCallContext context
    ) => ServeAsync(context, call => settlements.DeadLetterAsync(call, request), status => new() { Status = status }, one => one.Status);

    private static GrpcCall CallOf(ServerCallContext context) => context.GetHttpContext().Features.GetRequiredFeature<GrpcCall>();

    private Task<V2.StatusResponse> Succeed(ServerCallContext context)
    {
        grpc.OnRequest(CallOf(context).Method, V2.Code.Ok);
        return Task.FromResult(new V2.StatusResponse { Status = StatusException.Ok });
    }

    /// <summary>Runs a handler, and counts its result.</summary>
    /// <param name="statusOf">Returns the status of a response; null if the handler returns only successes.</param>
    private async Task<T> ServeAsync<T>(
        ServerCallContext context,
        Func<GrpcCall, Task<T>> handle,
        Func<V2.Status, T> reject,
        Func<T, V2.Status>? statusOf = null
    )
    {
        var call = CallOf(context);
        try
        {
            var response = await handle(call);
            grpc.OnRequest(call.Method, statusOf?.Invoke(response).Code ?? V2.Code.Ok);
            return response;
        }
        catch (Exception e) when (!context.CancellationToken.IsCancellationRequested && !call.Request.Client.IsClosed)
        {
            var status = StatusException.StatusOf(e);
            if (status is null)
                grpc.Node.Report(e);
            status ??= new() { Code = V2.Code.InternalServerError, Message = "The call failed unexpectedly. See the log of the node." };
            grpc.OnRequest(call.Method, status.Code);
            call.Request.Client.Connection.Activity.OnError();
            return reject(status);
        }
    }
}
