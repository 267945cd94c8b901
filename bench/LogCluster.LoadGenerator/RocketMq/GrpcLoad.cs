using System.Collections.Concurrent;
using System.Diagnostics;
using Google.Protobuf;
using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Grpc.Net.Client;
using LogCluster.RocketMq.Grpc.V2;
using Message = LogCluster.RocketMq.Grpc.V2.Message;
using Status = LogCluster.RocketMq.Grpc.V2.Status;

namespace LogCluster.LoadGenerator.RocketMq;

/// <summary>
/// Sends 1 kB messages to a push consumer with the calls that RocketMQ's gRPC clients make, and fails unless each message is acknowledged.
/// The consumer runs until the instance is disposed.
/// </summary>
internal sealed class GrpcLoad : IDisposable
{
    private const int ReceiveBatchSize = 32;

    /// <summary>Producers stay this close to the consumer, so that a run ends soon after its duration.</summary>
    private const int PendingMax = 1_000;

    private static readonly TimeSpan DrainTimeMax = TimeSpan.FromMinutes(1);
    private static readonly Resource Topic = new() { Name = "grpc" };
    private static readonly Resource Group = new() { Name = "grpc-receiver" };

    private readonly ByteString _body = ByteString.CopyFrom(System.Security.Cryptography.RandomNumberGenerator.GetBytes(1_000));
    private readonly Grpc.Core.Metadata _headers = new() { { "x-mq-client-id", "load" } };
    private readonly ConcurrentDictionary<string, bool> _pending = new(StringComparer.Ordinal);
    private readonly TaskCompletionSource _failure = new();
    private readonly GrpcChannel _channel;
    private readonly MessagingService.MessagingServiceClient _client;
    private int _sentCount;
    private int _pendingCount;

    public GrpcLoad(int port)
    {
        _channel = GrpcChannel.ForAddress($"http://127.0.0.1:{port}", new() { HttpHandler = new SocketsHttpHandler { UseProxy = false } });
        _client = new(_channel);
        _ = WatchAsync(ConsumeAsync());
    }

    /// <summary>Returns the number of messages, once all are acknowledged.</summary>
    public async Task<int> RunAsync(int inFlight, TimeSpan duration)
    {
        var (before, clock) = (_sentCount, Stopwatch.StartNew());
        var running = RunToEndAsync();
        await await Task.WhenAny(running, _failure.Task).WaitAsync(duration + DrainTimeMax);
        return _sentCount - before;

        async Task RunToEndAsync()
        {
            await Task.WhenAll(Enumerable.Range(0, inFlight).Select(_ => ProduceAsync()));
            while (Volatile.Read(ref _pendingCount) > 0)
                await Task.Delay(1);
        }

        async Task ProduceAsync()
        {
            while (clock.Elapsed < duration)
                await (Volatile.Read(ref _pendingCount) < PendingMax ? SendAsync() : Task.Delay(10));
        }
    }

    public void Dispose() => _channel.Dispose();

    private static void Require(Status status)
    {
        if (status.Code is not (Code.Ok or Code.MessageNotFound))
            throw new InvalidOperationException($"A gRPC call failed with {status.Code}: {status.Message}");
    }

    private async Task SendAsync()
    {
        var id = $"{Interlocked.Increment(ref _sentCount):X34}";
        _pending[id] = true;
        Interlocked.Increment(ref _pendingCount);
        var message = new Message
        {
            Topic = Topic,
            Body = _body,
            SystemProperties = new()
            {
                MessageId = id,
                MessageType = MessageType.Normal,
                BornHost = "load",
                BornTimestamp = Timestamp.FromDateTime(DateTime.UtcNow),
            },
        };
        Require((await _client.SendMessageAsync(new() { Messages = { message } }, _headers)).Status);
    }

    private async Task ConsumeAsync()
    {
        var request = new ReceiveMessageRequest
        {
            Group = Group,
            MessageQueue = new() { Topic = Topic },
            BatchSize = ReceiveBatchSize,
            AutoRenew = true,
        };
        while (true)
        {
            using var call = _client.ReceiveMessage(request, _headers);
            await foreach (var response in call.ResponseStream.ReadAllAsync())
            {
                if (response.Message is { } message)
                    _ = WatchAsync(AcknowledgeAsync(message.SystemProperties));
                else
                    Require(response.Status);
            }
        }
    }

    private async Task AcknowledgeAsync(SystemProperties message)
    {
        var entry = new AckMessageEntry { MessageId = message.MessageId, ReceiptHandle = message.ReceiptHandle };
        Require((await _client.AckMessageAsync(new() { Group = Group, Entries = { entry } }, _headers)).Status);
        if (_pending.TryRemove(message.MessageId, out _))
            Interlocked.Decrement(ref _pendingCount);
    }

    private async Task WatchAsync(Task background)
    {
        try
        {
            await background;
        }
        catch (Exception e) when (e is RpcException or InvalidOperationException or OperationCanceledException)
        {
            _failure.TrySetException(e);
        }
    }
}
