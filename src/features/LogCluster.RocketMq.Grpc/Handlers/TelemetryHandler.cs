using Grpc.Core;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Handlers;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>Serves the telemetry stream, on which a client gets its settings and a producer its check-backs. Thread-safe.</summary>
internal sealed class TelemetryHandler(GrpcContext grpc, GrpcClients clients)
{
    private const int ReceiveBatchSize = 32;

    /// <summary>The delay level of a push consumer's first retry, as in RocketMQ.</summary>
    private const int FirstRetryLevel = 3;

    public async Task ServeAsync(
        GrpcCall call,
        IAsyncStreamReader<V2.TelemetryCommand> input,
        IServerStreamWriter<V2.TelemetryCommand> output,
        CancellationToken aborted
    )
    {
        var outbox = call.Client.Telemetry = new();
        var sending = outbox.SendAllAsync(command => output.WriteAsync(command, CancellationToken.None));
        // An ended client gets no more check-backs, so it must open a new stream if it is still alive.
        using var end = CancellationTokenSource.CreateLinkedTokenSource(aborted, call.Client.Ended);
        try
        {
            while (await input.MoveNext(end.Token))
            {
                if (input.Current.Settings is { } settings && !outbox.TryAdd(Respond(call, settings)))
                    break;
            }
        }
        catch (OperationCanceledException) when (end.IsCancellationRequested)
        {
            // The stream ends normally.
        }
        finally
        {
            outbox.Close();
            await sending;
        }
    }

    /// <summary>Pushes a check-back to a random local producer that may get it. Returns false if there is none.</summary>
    public bool TryCheckBack(OfferCheckBack offer)
    {
        var producers = clients
            .All.Where(client => client.Telemetry is not null && TransactionHandler.MayCheck(client.Shared, offer))
            .ToList();
        // A gRPC producer cannot name another producer group in its decision.
        if (producers.Count == 0 || offer.ProducerGroup != Names.WireTopic(offer.Topic))
            return false;
        var check = CommandCodec.Read(offer.Frame);
        var recovery = new V2.RecoverOrphanedTransactionCommand
        {
            Message = MessageMapper.ToConsumer(MessageCodec.ReadStored(check.Body), offer.Topic),
            TransactionId = check["commitLogOffset"],
        };
        return producers[grpc.Node.NextRandom(producers.Count)].Telemetry!.TryAdd(new() { RecoverOrphanedTransactionCommand = recovery });
    }

    private static V2.ExponentialBackoff Doubling(long initialMs, long maxMs) =>
        new()
        {
            Initial = Fields.DurationOf(initialMs),
            Max = Fields.DurationOf(maxMs),
            Multiplier = 2,
        };

    private static void ConfigureProducer(GrpcCall call, V2.Settings settings)
    {
        foreach (var topic in settings.Publishing.Topics)
            call.Client.Shared.AddProducerGroup(Names.WireTopic(Fields.TopicOf(topic)));
        settings.Publishing.MaxBodySize = ProducerHandler.BodyBytesMax;
        settings.Publishing.ValidateMessageType = true;
        settings.BackoffPolicy = new() { MaxAttempts = 3, ExponentialBackoff = Doubling(10, 1_000) };
    }

    private V2.TelemetryCommand Respond(GrpcCall call, V2.Settings settings)
    {
        try
        {
            if (settings is { ClientType: V2.ClientType.Producer, Publishing: not null })
                ConfigureProducer(call, settings);
            else if (settings is { ClientType: V2.ClientType.PushConsumer or V2.ClientType.SimpleConsumer, Subscription: not null })
                ConfigureConsumer(call, settings);
            else
                throw new StatusException(
                    V2.Code.UnrecognizedClientType,
                    "LogCluster supports producers, push consumers and simple consumers, but no pull consumers or lite consumers."
                );
            settings.Metric = new();
            grpc.OnRequest(call.Method, V2.Code.Ok);
            return new() { Status = StatusException.Ok, Settings = settings };
        }
        catch (Exception e) when (StatusException.StatusOf(e) is { } status)
        {
            grpc.OnRequest(call.Method, status.Code);
            return new() { Status = status };
        }
    }

    private void ConfigureConsumer(GrpcCall call, V2.Settings settings)
    {
        var subscription = settings.Subscription;
        var config = grpc.ConfigOf(call.GroupOf(subscription.Group));
        foreach (var entry in subscription.Subscriptions)
            Fields.ParseFilter(Fields.FilterOf(entry.Expression));
        subscription.Fifo = config.ShareOrdering == "key";
        subscription.ReceiveBatchSize = ReceiveBatchSize;
        subscription.LongPollingTimeout = Fields.DurationOf(ReceiveHandler.PollMsMax);
        settings.BackoffPolicy = new() { MaxAttempts = config.RocketmqGrpcRetriesMax + 1 };
        var levels = grpc.Node.DelayLevels;
        long[] delaysMs =
        [
            .. Enumerable.Range(1, levels.LevelMax).Skip(Math.Min(FirstRetryLevel, levels.LevelMax) - 1).Select(levels.DelayMsOf),
        ];
        // The Node.js client ignores a list of delays.
        if (settings.UserAgent?.Language == V2.Language.NodeJs)
            settings.BackoffPolicy.ExponentialBackoff = Doubling(delaysMs[0], delaysMs.Max());
        else
            settings.BackoffPolicy.CustomizedBackoff = new() { Next = { delaysMs.Select(one => Fields.DurationOf(one)) } };
    }
}
