using System.Buffers;
using System.Buffers.Binary;
using System.Collections.Frozen;
using Google.Protobuf;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Wire;
using LogCluster.Security.Sasl;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace LogCluster.RocketMq.Grpc;

/// <summary>
/// Admits each call before gRPC parses it: verifies its signature, applies the connection's throttle, and reserves memory for its first
/// message. The service finds the admitted <see cref="GrpcCall"/> among the request's features. Thread-safe.
/// </summary>
internal sealed class CallGate(GrpcContext grpc, GrpcClients clients)
{
    public const int SendBytesMax = 16 << 20;

    /// <summary>The size limit of every other request. It covers a whole telemetry stream, which clients reopen when it ends.</summary>
    private const int OtherBytesMax = 256 << 10;

    /// <summary>The compression flag and the length that precede each gRPC message.</summary>
    private const int PrefixBytes = 5;

    /// <summary>The estimated memory of a call without its messages.</summary>
    private const int OverheadBytes = (8 << 10) + QueueReader.UnreservedBytes;

    private const int LingerMs = 200;
    private const string ServicePath = "/apache.rocketmq.v2.MessagingService/";

    private static readonly FrozenDictionary<string, string> Methods = new[]
    {
        "QueryRoute",
        "QueryAssignment",
        "Telemetry",
        "Heartbeat",
        "NotifyClientTermination",
        "SendMessage",
        "EndTransaction",
        "RecallMessage",
        "ReceiveMessage",
        "AckMessage",
        "ChangeInvisibleDuration",
        "ForwardMessageToDeadLetterQueue",
    }.ToFrozenDictionary(name => ServicePath + name, StringComparer.Ordinal);

    /// <summary>The shared RocketMQ code reads no field of a gRPC call's command.</summary>
    private static readonly Command NoCommand = new(code: 0);

    public void OnOpened(Connection connection)
    {
        // Calls are concurrent, but the guard of a connection is not thread-safe.
        connection.ProtocolState = new AsyncLock();
        grpc.Node.Metrics.AddConnections(1);
        grpc.Node.Spawn(async () =>
        {
            await connection.Closed;
            grpc.Node.Metrics.AddConnections(-1);
        });
    }

    public async Task ServeAsync(HttpContext http, RequestDelegate next)
    {
        var (connection, path) = (http.Features.GetRequiredFeature<Connection>(), http.Request.Path.Value ?? "");
        var method = Methods.GetValueOrDefault(path);
        try
        {
            await AuthenticateAsync(connection, http.Request.Headers);
            if (method is null)
                throw StatusException.Unsupported($"the gRPC method {Excerpt.Of(path)}");
            if (grpc.Node.Image.FindObstacle(ReleaseLevel.V013) is { } obstacle)
                throw new StatusException(V2.Code.HaNotAvailable, $"The RocketMQ gRPC protocol is unavailable, because {obstacle}.");
            if (connection.Mute.IsOn)
                await connection.Mute.WaitAsync(connection);
            var client = clients.Use(connection, http.Request.Headers["x-mq-client-id"].ToString());
            connection.Activity.Name ??= http.Request.Headers["x-mq-client-id"];
            connection.Activity.Software ??= $"grpc-{http.Request.Headers["x-mq-language"]} {http.Request.Headers["x-mq-client-version"]}";
            using var request = new Request(grpc.Node, client.Shared, NoCommand, $"RocketMQ {method}");
            await AdmitAsync(http, request, method);
            http.Features.Set(new GrpcCall(method, client, request, http.Request.Host));
            await next(http);
        }
        catch (StatusException e)
        {
            grpc.OnRequest(method ?? "Unsupported", e.Status.Code);
            connection.Activity.OnError();
            await RejectAsync(http.Response, e.Status);
        }
    }

    private static async Task RejectAsync(HttpResponse response, V2.Status status)
    {
        var body = new V2.StatusResponse { Status = status };
        var bytes = new byte[PrefixBytes + body.CalculateSize()];
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(1), bytes.Length - PrefixBytes);
        body.WriteTo(bytes.AsSpan(PrefixBytes));
        response.ContentType = "application/grpc";
        response.AppendTrailer("grpc-status", "0");
        await response.BodyWriter.WriteAsync(bytes, CancellationToken.None);
    }

    /// <summary>Receives the first message within reserved memory, and leaves it in the request body.</summary>
    private static async ValueTask AdmitAsync(HttpContext http, Request request, string method)
    {
        var (isSend, body) = (method == "SendMessage", new BodyPreview(http.Request.BodyReader));
        var bytesMax = isSend ? SendBytesMax : OtherBytesMax;
        http.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = PrefixBytes + bytesMax;
        try
        {
            await request.AdmitAsync(OverheadBytes, isPull: method is "ReceiveMessage" or "Telemetry");
            var (isCompressed, length) = await body.PeekAsync(PrefixBytes, ParsePrefix);
            if (isCompressed)
                throw StatusException.Unsupported("gRPC message compression");
            if (length > bytesMax)
                throw new StatusException(
                    isSend ? V2.Code.MessageBodyTooLarge : V2.Code.PayloadTooLarge,
                    $"A {method} request may have at most {bytesMax} bytes."
                );
            request.Reserve(length);
            var parsedBytes = await body.PeekAsync(PrefixBytes + (int)length, received =>
                RequestSize.ParsedBytesOf(received.Slice(PrefixBytes), isSend)
            );
            request.Reserve(parsedBytes);
        }
        catch (RemotingException e)
        {
            // A call that waited for memory would block the flow control window of the calls that hold it.
            throw new StatusException(V2.Code.TooManyRequests, e.Message);
        }
    }

    private static (bool IsCompressed, uint Length) ParsePrefix(ReadOnlySequence<byte> received)
    {
        Span<byte> prefix = stackalloc byte[PrefixBytes];
        received.CopyTo(prefix);
        return (prefix[0] != 0, BinaryPrimitives.ReadUInt32BigEndian(prefix[1..]));
    }

    private async ValueTask AuthenticateAsync(Connection connection, IHeaderDictionary headers)
    {
        var signature = CallSignature.Of(headers);
        LoginOutcome outcome;
        using (await ((AsyncLock)connection.ProtocolState!).AcquireAsync())
            outcome = await connection.VerifySignatureAsync(signature.AccessKey, signature.IsSignedWith);
        if (outcome is LoginOutcome.Admitted or LoginOutcome.NotRequired)
            return;
        // The connection cannot authenticate again, so it closes once the response has left.
        grpc.Node.Spawn(async () =>
        {
            await grpc.Node.PauseAsync(LingerMs);
            connection.Dispose();
        });
        throw outcome == LoginOutcome.Withheld
            ? new StatusException(V2.Code.TooManyRequests, AuthenticationThrottle.RetryAdvice)
            : new StatusException(
                V2.Code.Unauthorized,
                "Authentication failed: each call requires the signature of a valid access key, and a connection may use only one key."
            );
    }
}
