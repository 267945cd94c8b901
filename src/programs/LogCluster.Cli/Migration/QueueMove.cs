using System.Threading.Channels;
using LogCluster.Cli.Output;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;
using RabbitMQ.Client.Exceptions;
using AmqpException = LogCluster.Protocol.Amqp.AmqpException;

namespace LogCluster.Cli.Migration;

/// <summary>
/// Migrates one queue's ready messages in order, acknowledging each at the source only after the target confirms it. A failure therefore
/// loses nothing, and duplicates at most one batch. Single use.
/// </summary>
/// <param name="user">The user at the target.</param>
/// <param name="amqp10">Moves the messages that require AMQP 1.0.</param>
internal sealed class QueueMove(SourceQueue queue, IChannel source, ConfirmedChannel target, string user, Amqp10Move amqp10)
{
    /// <summary>The header or annotation that replaces the user id of another user.</summary>
    public const string UserHeader = "x-moved-user-id";

    private const ushort BatchCount = 250;

    /// <summary>The number of checks without a delivery after which a non-empty queue is assumed to serve other consumers.</summary>
    private const int SilentChecksMax = 100;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>The messages that the current consumer has received. The prefetch count limits their number.</summary>
    private Channel<BasicGetResult> _delivered = Channel.CreateUnbounded<BasicGetResult>();
    private string? _detour;
    private long _movedCount;
    private bool _hasWarned;

    private long MovedCount => _movedCount + amqp10.MovedCount;

    /// <summary>Returns the name of the temporary exchange for migrating messages whose routing key differs from the queue name.</summary>
    public static string DetourOf(SourceQueue queue) => $"moved.{queue.Name}";

    public static Task ReportWaitAsync(SourceQueue queue, CancellationToken stop) =>
        Console.Error.WriteLineAsync(
            SafeText.Escape($"Waiting for the target, whose queue {queue.Name} rejects messages. It may be full."),
            stop
        );

    /// <summary>Moves the queue's messages. Cancellation takes effect after the current batch.</summary>
    public async Task<MoveOutcome> RunAsync(Progress progress, CancellationToken stop)
    {
        try
        {
            var waiting = await source.MessageCountAsync(queue.Name, stop);
            while (MovedCount < waiting && !stop.IsCancellationRequested)
            {
                // The end of a link or a consumer would delete an auto-delete queue with the rest of its messages.
                var count = queue.IsAutoDelete
                    ? long.MaxValue
                    : await amqp10.MoveLeadingAsync(waiting - MovedCount, () => source.MessageCountAsync(queue.Name, stop), progress, stop);
                if (count == long.MaxValue)
                    await MoveAllAsync(waiting, progress, stop);
                if (count is 0 or long.MaxValue || await ReceiveFirstAsync((int)count, stop) is not [_, ..] batch)
                    break;
                await ForwardAsync(batch, stop);
                progress.Add(batch.Count);
            }

            var rest = await source.QueueDeclarePassiveAsync(queue.Name, CancellationToken.None);
            return new(MovedCount, rest.MessageCount, rest.ConsumerCount, Fault: null);
        }
        catch (Exception e) when (e is RabbitMQClientException or IOException or AmqpException)
        {
            var reason = (target.Channel.CloseReason ?? source.CloseReason)?.ReplyText ?? e.Message;
            return new(MovedCount, Left: null, Consumers: null, reason);
        }
    }

    /// <summary>Moves messages over AMQP 0-9-1 until the total has reached about <paramref name="endCount"/>.</summary>
    private async Task MoveAllAsync(long endCount, Progress progress, CancellationToken stop)
    {
        var consumer = queue.IsAutoDelete ? null : await ConsumeAsync(BatchCount);
        while (MovedCount < endCount && await (consumer is null ? GetAsync(stop) : ReceiveAsync(stop)) is [_, ..] batch)
        {
            await ForwardAsync(batch, stop);
            progress.Add(batch.Count);
        }

        if (consumer is not null && await CancelAsync(consumer) is [_, ..] last)
            await ForwardAsync(last, stop);
    }

    /// <summary>Receives at most so many messages. The prefetch count enforces that, because nothing is acknowledged meanwhile.</summary>
    private async Task<List<BasicGetResult>> ReceiveFirstAsync(int count, CancellationToken stop)
    {
        var (consumer, received) = (await ConsumeAsync((ushort)count), new List<BasicGetResult>());
        while (received.Count < count && await ReceiveAsync(stop) is [_, ..] batch)
            received.AddRange(batch);
        return [.. received, .. await CancelAsync(consumer)];
    }

    /// <summary>Cancels the consumer, and returns the messages that it has received since the last batch.</summary>
    private async Task<List<BasicGetResult>> CancelAsync(string consumer)
    {
        await source.BasicCancelAsync(consumer, cancellationToken: CancellationToken.None);
        return await _delivered.Reader.ReadAllAsync(CancellationToken.None).ToListAsync(CancellationToken.None);
    }

    private async Task<string> ConsumeAsync(ushort prefetchCount)
    {
        var consumer = new AsyncEventingBasicConsumer(source);
        var delivered = (_delivered = Channel.CreateUnbounded<BasicGetResult>()).Writer;
        consumer.ReceivedAsync += (_, got) =>
            Task.FromResult(
                delivered.TryWrite(
                    new(got.DeliveryTag, got.Redelivered, got.Exchange, got.RoutingKey, 0, got.BasicProperties, got.Body.ToArray())
                )
            );
        consumer.UnregisteredAsync += (_, _) => Task.FromResult(delivered.TryComplete());
        await source.BasicQosAsync(prefetchSize: 0, prefetchCount, global: false);
        return await source.BasicConsumeAsync(queue.Name, autoAck: false, consumer);
    }

    private async Task<List<BasicGetResult>> GetAsync(CancellationToken stop)
    {
        var batch = new List<BasicGetResult>();
        while (
            batch.Count < BatchCount
            && !stop.IsCancellationRequested
            && await source.BasicGetAsync(queue.Name, autoAck: false, CancellationToken.None) is { } message
        )
            batch.Add(message);
        return batch;
    }

    /// <summary>Receives the next batch from the source; empty if no more messages arrive.</summary>
    private async Task<List<BasicGetResult>> ReceiveAsync(CancellationToken stop)
    {
        Task arrival = _delivered.Reader.WaitToReadAsync(stop).AsTask();
        for (var checks = 0; checks < SilentChecksMax; checks++)
        {
            await arrival.WaitAsync(CheckInterval, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (arrival.IsCompleted || await source.MessageCountAsync(queue.Name, CancellationToken.None) == 0)
                break;
        }

        var batch = new List<BasicGetResult>();
        while (!stop.IsCancellationRequested && _delivered.Reader.TryRead(out var message))
            batch.Add(message);
        return batch;
    }

    /// <summary>
    /// Publishes a batch to the target. Rejected messages are retried rather than requeued, because quorum queues drop messages that are
    /// requeued too often.
    /// </summary>
    private async Task ForwardAsync(List<BasicGetResult> batch, CancellationToken stop)
    {
        if (!_hasWarned && batch.Exists(message => message.BasicProperties.Type == "amqp-1.0"))
        {
            _hasWarned = true;
            await Console.Error.WriteLineAsync(
                SafeText.Escape(
                    $"The queue {queue.Name} moves over AMQP 0-9-1, so its AMQP 1.0 messages lose properties such as subject and to."
                ),
                stop
            );
        }

        var refused = await TryForwardAsync(batch);
        if (refused.Count > 0)
            await ReportWaitAsync(queue, stop);
        foreach (var message in refused)
        {
            while (await TryForwardAsync([message]) is not [])
                await Task.Delay(CheckInterval, stop);
        }
    }

    /// <summary>Publishes a batch once, and returns the messages that the target rejected.</summary>
    private async Task<List<BasicGetResult>> TryForwardAsync(List<BasicGetResult> batch)
    {
        if (_detour is null && batch.Exists(NeedsDetour))
        {
            _detour = DetourOf(queue);
            await target.Channel.ExchangeDeclareAsync(_detour, ExchangeType.Fanout, durable: true, autoDelete: true);
            await target.Channel.QueueBindAsync(queue.Name, _detour, routingKey: "");
        }

        var confirms = new List<Task<bool>>();
        try
        {
            foreach (var message in batch)
                confirms.Add(
                    await target.PublishAsync(NeedsDetour(message) ? _detour! : "", message.RoutingKey, PropertiesOf(message), message.Body)
                );
        }
        finally
        {
            foreach (var (message, _) in batch.Zip(await Task.WhenAll(confirms)).Where(sent => sent.Second))
            {
                await source.BasicAckAsync(message.DeliveryTag, multiple: false);
                _movedCount++;
            }
        }

        return [.. batch.Zip(await Task.WhenAll(confirms)).Where(sent => !sent.Second).Select(sent => sent.First)];
    }

    /// <summary>
    /// Returns whether a message requires the detour exchange. Its original exchange would copy it to other queues, and the default
    /// exchange requires another routing key.
    /// </summary>
    private bool NeedsDetour(BasicGetResult message) =>
        message.RoutingKey != queue.Name || message.BasicProperties.Headers?.ContainsKey("CC") == true;

    private BasicProperties PropertiesOf(BasicGetResult message)
    {
        var properties = new BasicProperties(message.BasicProperties);
        if (message.Exchange.Length > 0)
            Keep("x-moved-exchange", message.Exchange);

        // A server refuses the name of another user.
        if (properties.UserId is { } author && author != user)
        {
            Keep(UserHeader, author);
            properties.ClearUserId();
        }

        return properties;

        void Keep(string header, string value) =>
            (properties.Headers ??= new Dictionary<string, object?>(StringComparer.Ordinal)).TryAdd(header, value);
    }
}

/// <summary>
/// The result of migrating a queue: the moved message count, the source's remaining messages and consumers, and any error.
/// </summary>
internal sealed record MoveOutcome(long Moved, long? Left, long? Consumers, string? Fault)
{
    /// <summary>Whether the source has neither messages nor consumers, which could still requeue messages.</summary>
    public bool IsComplete => this is { Left: 0, Consumers: 0 };
}
