using System.Collections.Concurrent;
using System.Text;
using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;
using LogCluster.Simulation.Amqp.Fates;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;
using RabbitMQ.Client.Exceptions;
using Arrival = LogCluster.Simulation.Amqp.Fates.Arrival;
using Settlement = LogCluster.Simulation.Amqp.Fates.Outcome;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// A delayed exchange, and queues with TTLs, limits, priorities and dead letters. Each has a publisher, and each queue a consumer that
/// pauses between its connections, so that messages pile up and expire. See <see cref="QueueHistory"/> for what they note.
/// </summary>
internal sealed class LimitClients(HistoryWriter history, RabbitConnections connections)
{
    private const string Watched = "watched";
    private const string Archive = "archive";
    private const int PaceMs = 50;
    private const int PauseMsMax = 2_500;
    private const int Prefetch = 3;
    private const int TurnsPerConnection = 40;
    private const int PoisonEvery = 6;

    private static readonly QueueDeclaration WithDeadLetters = new("") { HasDeadLetterExchange = true };

    private static readonly QueueDeclaration[] Queues =
    [
        WithDeadLetters with
        {
            Name = "expiring",
            TtlMs = 2_000,
            PriorityMax = 3,
        },
        WithDeadLetters with
        {
            Name = "short",
            LengthMax = 8,
            Overflow = QueueDeclaration.DropHead,
            DeliveryLimit = 1,
        },
        WithDeadLetters with
        {
            Name = "refusing",
            LengthMax = 8,
            Overflow = QueueDeclaration.RejectPublishDlx,
        },
        new("later") { IsDelayedExchange = true },
    ];

    private readonly ConcurrentQueue<HistoryEvent> _events = [];
    private readonly List<Task> _publishers = [];
    private readonly List<Task> _consumers = [];
    private volatile bool _isDraining;
    private volatile bool _isOver;

    /// <summary>Completes after <see cref="StopAsync"/>, or when the connections are stopped.</summary>
    public Task Ended => Task.WhenAll([.. _publishers, .. _consumers]);

    private bool IsOver => _isOver || connections.IsStopped;

    public async Task StartAsync()
    {
        await connections.RepeatAsync(firstNode: 0, DeclareAsync).WaitAsync(Wait.LongTimeout);
        _consumers.Add(connections.RepeatAsync(firstNode: 1, WatchAsync));
        foreach (var (index, queue) in Queues.Index())
        {
            Note(new AmqpDeclared(queue));
            _publishers.Add(PublishAsync(queue, index));
            if (!queue.IsDelayedExchange)
                _consumers.Add(ConsumeAsync(queue.Name, 2 * index));
        }
    }

    /// <summary>Completes when each message has come to its end or has had its time, and the archive is read.</summary>
    public async Task StopAsync()
    {
        _isDraining = true;
        await Task.WhenAll(_publishers).WaitAsync(Wait.LongTimeout);
        await Wait.IsReachedAsync(
            () =>
                Task.FromResult(!AmqpLimitRules.Replay(_events).Exists(queue => new FateRules(queue).HasOpenMessage(HistoryWriter.NowMs))),
            Wait.DefaultTimeout
        );
        _isOver = true;
        await Ended.WaitAsync(Wait.LongTimeout);
        await connections.RepeatAsync(firstNode: 0, ReadArchiveAsync).WaitAsync(Wait.LongTimeout);
    }

    private static async Task<bool> DeclareAsync(int connection, IChannel channel)
    {
        foreach (var queue in Queues.Concat([new(Watched), new(Archive)]))
        {
            var arguments = queue.ListArguments().ToDictionary(one => one.Key, object? (one) => one.Value, StringComparer.Ordinal);
            if (queue.IsDelayedExchange)
                await channel.ExchangeDeclareAsync(queue.Name, "x-delayed-message", durable: true, arguments: arguments);
            else
                await channel.QueueDeclareAsync(queue.Name, durable: true, exclusive: false, autoDelete: false, arguments);
        }

        foreach (var exchange in new[] { Queues.Single(queue => queue.IsDelayedExchange).Name, QueueDeclaration.DeadLetterExchange })
        {
            await channel.QueueBindAsync(Watched, exchange, "");
            await channel.QueueBindAsync(Archive, exchange, "");
        }

        return true;
    }

    private Task PublishAsync(QueueDeclaration queue, int firstNode)
    {
        var (next, random) = (0, new Random(firstNode));
        return connections.RepeatAsync(firstNode, async (_, channel) =>
        {
            for (; !_isDraining && !IsOver; await RealTime.PassAsync(random.Next(2 * PaceMs)))
            {
                var message = new AmqpPublished(queue.Name, next++, HistoryWriter.NowMs, Priority: random.Next(5))
                {
                    TtlMs = queue.TtlMs is { } ttlMs && random.Next(3) == 0 ? random.Next(2 * ttlMs) : null,
                    DelayMs = queue.IsDelayedExchange ? random.Next(1, 4_000) : 0,
                };
                try
                {
                    await SendAsync(channel, message).WaitAsync(Wait.DefaultTimeout);
                    message = message with { ConfirmedMs = HistoryWriter.NowMs };
                }
                catch (PublishException)
                {
                    message = message with { NackedMs = HistoryWriter.NowMs };
                }
                finally
                {
                    Note(message);
                }
            }

            return true;
        });
    }

    private static Task SendAsync(IChannel channel, AmqpPublished message)
    {
        var properties = new BasicProperties { Priority = (byte)message.Priority, Expiration = message.TtlMs is { } ms ? $"{ms}" : null };
        if (message.DelayMs > 0)
            properties.Headers = new Dictionary<string, object?>(StringComparer.Ordinal) { ["x-delay"] = message.DelayMs };
        var exchange = message.DelayMs > 0 ? message.Queue : "";
        return channel.BasicPublishAsync(exchange, message.Queue, false, properties, BitConverter.GetBytes(message.Number)).AsTask();
    }

    private Task ConsumeAsync(string queue, int firstNode)
    {
        var random = new Random(firstNode);
        AmqpConsumed? visit = null;
        return connections.RepeatAsync(
            firstNode,
            async (_, channel) =>
            {
                await RealTime.PassAsync(_isDraining ? 0 : random.Next(PauseMsMax));
                // Order holds for one consumer, so the queue must have noticed the end of the former.
                await Wait.UntilAsync(async () => await channel.ConsumerCountAsync(queue) == 0);
                visit = new(queue, HistoryWriter.NowMs, []);
                await VisitAsync(channel, visit, random);
                return IsOver;
            },
            onEnd: isClosed =>
            {
                if (visit is not null)
                    Note(visit with { ClosedMs = isClosed ? HistoryWriter.NowMs : null });
                visit = null;
            }
        );
    }

    private async Task VisitAsync(IChannel channel, AmqpConsumed visit, Random random)
    {
        // For each delivery that may come, the time at which the consumer made room for it.
        var room = new Queue<long>(Enumerable.Repeat(visit.OpenedMs, Prefetch));
        var inbox = new Inbox(channel);
        try
        {
            await channel.BasicQosAsync(0, Prefetch, global: false);
            var tag = await channel.BasicConsumeAsync(visit.Queue, autoAck: false, inbox);
            for (var left = TurnsPerConnection; left > 0 && channel.IsOpen; left--, await RealTime.PassAsync(PaceMs / 2))
            {
                if (!inbox.Received.TryDequeue(out var got))
                    continue;
                var (outcome, nowMs) = (Decide(got.Number, random), HistoryWriter.NowMs);
                visit.Deliveries.Add(new(got.Number, room.Dequeue(), got.IsRedelivered, got.ReturnCount, outcome, nowMs));
                room.Enqueue(nowMs);
                if (outcome == Settlement.Acknowledged)
                    await channel.BasicAckAsync(got.Tag, multiple: false);
                else
                    await channel.BasicRejectAsync(got.Tag, requeue: outcome == Settlement.Requeued);
            }

            // The client drops the deliveries that meet a close, but the queue counts their return.
            await channel.BasicCancelAsync(tag);
            await inbox.Cancelled.WaitAsync(Wait.DefaultTimeout);
        }
        finally
        {
            while (inbox.Received.TryDequeue(out var got))
                visit.Deliveries.Add(new(got.Number, room.Dequeue(), got.IsRedelivered, got.ReturnCount, Settlement.Held, SettledMs: null));
        }
    }

    private Settlement Decide(int number, Random random) =>
        random.Next(4) switch
        {
            _ when _isDraining => Settlement.Acknowledged,
            > 0 when number % PoisonEvery == 0 => Settlement.Requeued,
            0 => Settlement.Rejected,
            _ => Settlement.Acknowledged,
        };

    private async Task<bool> WatchAsync(int connection, IChannel channel)
    {
        var inbox = new Inbox(channel);
        await channel.BasicConsumeAsync(Watched, autoAck: false, inbox);
        for (; channel.IsOpen && !IsOver; await RealTime.PassAsync(PaceMs))
        {
            while (inbox.Received.TryDequeue(out var got))
            {
                Note(got.AsForwarded(isArchived: false));
                await channel.BasicAckAsync(got.Tag, multiple: false);
            }
        }

        return IsOver;
    }

    /// <summary>It acknowledges nothing, so it can begin again.</summary>
    private async Task<bool> ReadArchiveAsync(int connection, IChannel channel)
    {
        // The dead letter of a publish without an answer may never reach the archive.
        var messages = AmqpLimitRules.Replay(_events).SelectMany(queue => queue.Messages);
        var watchedCount = messages.Count(message => message.Arrivals.Count > 0 && (message.ConfirmedMs ?? message.NackedMs) is not null);
        await Wait.IsReachedAsync(async () => await channel.MessageCountAsync(Archive) >= watchedCount, Wait.DefaultTimeout);
        var (count, inbox) = (await channel.MessageCountAsync(Archive), new Inbox(channel));
        await channel.BasicConsumeAsync(Archive, autoAck: false, inbox);
        await Wait.UntilAsync(() => inbox.Received.Count >= count, goal: "all messages of the archive");
        foreach (var got in inbox.Received)
            Note(got.AsForwarded(isArchived: true));
        return true;
    }

    private void Note(HistoryEvent happened)
    {
        _events.Enqueue(happened);
        history.Add(happened);
    }

    /// <param name="Source">Its routing key, which names the queue or the exchange that it was published to.</param>
    private sealed record Received(ulong Tag, string Source, int Number, bool IsRedelivered, int ReturnCount, string? Reason, long AtMs)
    {
        public AmqpForwarded AsForwarded(bool isArchived) => new(Source, new Arrival(Number, AtMs, Reason, IsRedelivered), isArchived);
    }

    /// <summary>Gathers the deliveries of a consumer.</summary>
    private sealed class Inbox : AsyncEventingBasicConsumer
    {
        private readonly TaskCompletionSource _cancelled = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Inbox(IChannel channel)
            : base(channel)
        {
            ReceivedAsync += (_, got) =>
            {
                Received.Enqueue(Read(got));
                return Task.CompletedTask;
            };
            UnregisteredAsync += (_, _) => Task.FromResult(_cancelled.TrySetResult());
        }

        public ConcurrentQueue<Received> Received { get; } = [];

        /// <summary>Completes after the last delivery.</summary>
        public Task Cancelled => _cancelled.Task;

        private static Received Read(BasicDeliverEventArgs got)
        {
            return new(
                got.DeliveryTag,
                got.RoutingKey,
                BitConverter.ToInt32(got.Body.Span),
                got.Redelivered,
                Header("x-delivery-count") is long count ? (int)count : 0,
                Header("x-last-death-reason") is byte[] reason ? Encoding.UTF8.GetString(reason) : null,
                HistoryWriter.NowMs
            );

            object? Header(string name) => got.BasicProperties.Headers is { } all && all.TryGetValue(name, out var value) ? value : null;
        }
    }
}
