using System.Collections.Concurrent;
using System.Threading.Channels;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// Durable queues, each with a publisher and a consumer of RabbitMQ.Client. They begin on every pair of nodes, and move to the next node
/// when a connection ends. A consumer rejects some messages, and holds some until its connection ends.
/// <see cref="LimitClients"/> run beside them. On a third of the queues the publisher uses AMQP 1.0, and on another third the consumer.
/// </summary>
internal sealed class RabbitClients(HistoryWriter history, RabbitConnections connections) : ITrialClients
{
    private const int QueueCount = Cluster.Size * Cluster.Size;
    private const int PaceMs = 30;
    private const int BatchMessages = 3;
    private const int MessagesPerConnection = 400;
    private const int HeldEvery = 20;
    private const int RejectedEvery = 7;

    private readonly List<Task> _publishers = [];
    private readonly List<Task> _consumers = [];

    /// <summary>True for a message that is settled, and false for one that is only confirmed.</summary>
    private readonly ConcurrentDictionary<(string Queue, int Number), bool> _isSettled = new();
    private readonly LimitClients _limits = new(history, connections);
    private volatile bool _isStopping;

    public static async Task<ITrialClients> StartAsync(HistoryWriter history)
    {
        var clients = new RabbitClients(history, new(history));
        await clients._limits.StartAsync();
        foreach (var index in Enumerable.Range(0, QueueCount))
        {
            clients._publishers.Add(clients.PublishAsync($"queue-{index}", index));
            clients._consumers.Add(
                clients.RepeatAsync($"queue-{index}", index / Cluster.Size, visit =>
                    clients.ConsumeAsync(visit, usesAmqp10: index % 3 == 2)
                )
            );
        }

        await Wait.IsReachedAsync(
            () => Task.FromResult(clients._isSettled.Where(one => one.Value).DistinctBy(one => one.Key.Queue).Count() == QueueCount),
            Wait.LongTimeout
        );
        return clients;
    }

    public async Task StopAsync()
    {
        _isStopping = true;
        await _limits.StopAsync();
        await Wait.UntilAsync(() => _publishers.TrueForAll(task => task.IsCompleted), goal: "a confirm of each queue after the faults");
        await Wait.IsReachedAsync(() => Task.FromResult(_isSettled.All(one => one.Value)), Wait.DefaultTimeout);
        history.Add(new ClientsStopped(HistoryWriter.NowMs));
    }

    public async ValueTask DisposeAsync()
    {
        connections.Stop();
        await Task.WhenAll([.. _publishers, .. _consumers, _limits.Ended]);
    }

    private Task PublishAsync(string queue, int firstNode)
    {
        var next = 0;
        return RepeatAsync(queue, firstNode, async visit =>
        {
            using var link = firstNode % 3 == 1 ? await Amqp10Queue.OpenAsync(visit.Connection, queue) : null;
            for (var isLast = false; !isLast; await RealTime.PassAsync(PaceMs))
            {
                isLast = _isStopping || connections.IsStopped;
                var (numbers, startMs) = (Enumerable.Range(next, BatchMessages).ToList(), HistoryWriter.NowMs);
                next += BatchMessages;
                await Task.WhenAll(
                        numbers.Select(number =>
                            link?.SendAsync(number) ?? visit.Channel.BasicPublishAsync("", queue, BitConverter.GetBytes(number)).AsTask()
                        )
                    )
                    .WaitAsync(Wait.DefaultTimeout);
                history.Add(new AmqpConfirmed(queue, numbers[0], numbers.Count, HistoryWriter.NowMs - startMs));
                numbers.ForEach(number => _isSettled.TryAdd((queue, number), false));
            }

            return true;
        });
    }

    /// <summary>Starts an AMQP 0-9-1 consumer, and returns a function that polls its deliveries.</summary>
    private static async Task<Func<AmqpDelivery?>> SubscribeAsync(IChannel channel, string queue)
    {
        var arrivals = Channel.CreateUnbounded<AmqpDelivery>();
        var consumer = new AsyncEventingBasicConsumer(channel);
        consumer.ReceivedAsync += (_, got) =>
            arrivals
                .Writer.WriteAsync(
                    new(queue, (long)got.DeliveryTag, got.Redelivered, BitConverter.ToInt32(got.Body.Span)),
                    CancellationToken.None
                )
                .AsTask();
        await channel.BasicQosAsync(0, 2 * MessagesPerConnection / HeldEvery, global: false);
        await channel.BasicConsumeAsync(queue, autoAck: false, consumer);
        return () => arrivals.Reader.TryRead(out var got) ? got : null;
    }

    private async Task<bool> ConsumeAsync(Visit visit, bool usesAmqp10)
    {
        var (queue, connection, channel) = visit;

        // Order holds for one consumer, so the queue must have noticed the end of the former.
        await Wait.UntilAsync(async () => await channel.ConsumerCountAsync(queue) == 0);
        using var link = usesAmqp10 ? await Amqp10Queue.OpenAsync(connection, queue) : null;
        var poll = link is null ? await SubscribeAsync(channel, queue) : link.Poll;
        var holds = !_isStopping;
        for (
            var count = 0;
            count < MessagesPerConnection && (link?.IsOpen ?? channel.IsOpen) && !connections.IsStopped && !(holds && _isStopping);

        )
        {
            if (poll() is not { } got)
            {
                await RealTime.PassAsync(PaceMs);
                continue;
            }

            var settles = !holds || ++count % HeldEvery != 0;
            history.Add(new AmqpReceived(queue, connection, (int)got.Number, 1, got.IsRedelivered, settles));
            if (!settles)
                continue;
            _isSettled[(queue, (int)got.Number)] = true;
            if (link is not null)
                link.Settle(got, rejects: got.Number % RejectedEvery == 0);
            else if (got.Number % RejectedEvery == 0)
                await channel.BasicRejectAsync((ulong)got.Tag, requeue: false);
            else
                await channel.BasicAckAsync((ulong)got.Tag, multiple: false);
        }

        await (link?.DetachAsync() ?? Task.CompletedTask);
        return false;
    }

    private Task RepeatAsync(string queue, int firstNode, Func<Visit, Task<bool>> work) =>
        connections.RepeatAsync(firstNode, async (connection, channel) =>
        {
            await channel.QueueDeclareAsync(queue, durable: true, exclusive: false, autoDelete: false);
            return await work(new(queue, connection, channel));
        });

    private sealed record Visit(string Queue, int Connection, IChannel Channel);
}
