using System.Diagnostics;
using LogCluster.Harness.Clients;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>The workloads of the <see cref="AmqpSuite"/>. Messages are persistent, and consumers acknowledge each one.</summary>
/// <param name="Type">The type of its durable queues.</param>
internal sealed record AmqpLoad(AmqpBrokers Brokers, string Type)
{
    private const int Window = 1_000;
    private const int SmallBytes = 100;

    /// <summary>A publisher stays so close to its consumer, so that the rate is one that the broker could keep.</summary>
    private const int LeadMax = 10 * Window;

    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(1);

    public TimeSpan Measured { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>Each queue has a publisher with confirms, and a consumer on the next node.</summary>
    public async Task<(double PerSecond, double CpuMicroseconds, double ResidentMegabytes)> StreamAsync(int queueCount, int bodyBytes)
    {
        var pairs = await Task.WhenAll(Enumerable.Range(0, queueCount).Select(node => OpenAsync(node, node, node + 1)));
        using var stop = new CancellationTokenSource();
        var running = Task.WhenAll(pairs.Select(pair => Task.Run(() => StreamAsync(pair, bodyBytes, stop.Token))));
        var figures = await SampleAsync(() => pairs.Sum(pair => pair.Publisher.ConfirmedCount));
        await stop.CancelAsync();
        await running;
        await Task.WhenAll(pairs.Select(pair => pair.EndAsync()));
        return figures;
    }

    /// <summary>The same for one queue, over AMQP 1.0.</summary>
    public async Task<(double PerSecond, double CpuMicroseconds, double ResidentMegabytes)> StreamAmqp10Async(int bodyBytes)
    {
        using var admin = await Brokers.ConnectAsync(0);
        var (queue, message) = (AmqpShape.NewName(), Amqp10Socket.Message(bodyBytes));
        await admin.DeclareAsync(queue, Type);
        using var sender = await Amqp10Socket.ConnectAsync(Brokers.Ports[0], queue, receives: false);
        using var receiver = await Amqp10Socket.ConnectAsync(Brokers.Ports[1 % Brokers.Ports.Length], queue, receives: true);
        using var stop = new CancellationTokenSource();
        var running = Task.WhenAll(Task.Run(SendAsync), Task.Run(ReceiveAsync));
        var figures = await SampleAsync(() => sender.AcceptedCount);
        await stop.CancelAsync();
        await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await admin.DeleteAsync(queue);
        return running.Exception is { } failure ? throw failure : figures;

        async Task SendAsync()
        {
            while (true)
            {
                while (
                    sender.CanSend
                    && sender.SentCount - sender.AcceptedCount < Window
                    && sender.SentCount - receiver.ReceivedCount < LeadMax
                )
                    sender.Send(message);
                await (
                    sender.CanSend && sender.SentCount == sender.AcceptedCount
                        ? Task.Delay(1, stop.Token)
                        : sender.ExchangeAsync(stop.Token)
                );
            }
        }

        async Task ReceiveAsync()
        {
            while (true)
            {
                receiver.SetCredit(Window);
                await receiver.ExchangeAsync(stop.Token);
            }
        }
    }

    /// <summary>Opens idle AMQP 1.0 connections with one link each, and returns their count and the node's resident MB.</summary>
    public async Task<(int Count, double Megabytes)> IdleAmqp10Async(int countMax)
    {
        using var admin = await Brokers.ConnectAsync(0);
        var (queue, clients) = (AmqpShape.NewName(), new List<Amqp10Socket>());
        await admin.DeclareAsync(queue, Type);
        try
        {
            while (clients.Count < countMax)
                clients.Add(await Amqp10Socket.ConnectAsync(Brokers.Ports[0], queue, receives: clients.Count % 2 == 0));
        }
        catch (IOException e)
        {
            Console.WriteLine($"The node rejected connection {clients.Count + 1}; check ulimit -Hn. {e.Message}");
        }

        var megabytes = ProcessFigures.Of(Brokers.ProcessIds[0]).ResidentMegabytes;
        clients.ForEach(client => client.Dispose());
        await admin.DeleteAsync(queue);
        return (clients.Count, megabytes);
    }

    /// <summary>One request at a time, to a server on the next node. The reply comes through an exclusive queue.</summary>
    /// <param name="isDurable">False if the server has an exclusive queue, too.</param>
    public async Task<Latencies> CallAsync(bool isDurable)
    {
        using var client = await Brokers.ConnectAsync(0);
        using var server = await Brokers.ConnectAsync(1);
        var (requests, replies) = (AmqpShape.NewName(), AmqpShape.NewName());
        await server.DeclareAsync(requests, isDurable ? Type : null);
        await server.ConsumeAsync(requests, Window);
        await client.DeclareAsync(replies, type: null);
        await client.ConsumeAsync(replies, Window);
        var (request, reply) = (AmqpSocket.Template(requests, SmallBytes), AmqpSocket.Template(replies, SmallBytes));
        var (latencies, replyCount) = (new Latencies(), 0);
        server.OnDelivery = delivery =>
        {
            server.Publish(reply, delivery.Number);
            server.Acknowledge(delivery);
        };
        client.OnDelivery = delivery =>
        {
            latencies.Add(Stopwatch.GetElapsedTime(delivery.Number));
            client.Acknowledge(delivery);
            replyCount++;
        };
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < Measured; )
        {
            client.Publish(request, Stopwatch.GetTimestamp());
            var answered = client.UntilAsync(() => replyCount == client.PublishedCount);
            await server.UntilAsync(() => server.PublishedCount == client.PublishedCount);
            await answered;
        }

        await server.DeleteAsync(requests);
        return latencies;
    }

    /// <summary>
    /// Kills the first node, and returns the seconds until each queue has delivered a message that was published after the kill. Both
    /// brokers spread the leaders of these queues over the nodes. The clients are on the other two.
    /// </summary>
    public async Task<double> FailOverAsync()
    {
        const int QueueCount = 18;
        var pairs = new List<Pair>();
        for (var node = 0; node < QueueCount; node++)
            pairs.Add(await OpenAsync(node, 1, 2));
        await Task.WhenAll(pairs.Select(PassOneAsync));
        var clock = Stopwatch.StartNew();
        Signals.Send(Brokers.ProcessIds[0], Signals.Kill);
        await Task.WhenAll(pairs.Select(PassOneAsync));
        var seconds = clock.Elapsed.TotalSeconds;
        pairs.ForEach(pair => pair.Dispose());
        return seconds;
    }

    private static async Task PassOneAsync(Pair pair)
    {
        pair.Publisher.Publish(AmqpSocket.Template(pair.Queue, SmallBytes), pair.Publisher.PublishedCount);
        await pair.Publisher.ExchangeAsync();
        await pair.Consumer.UntilAsync(() => pair.Lead == 0);
    }

    private static async Task StreamAsync(Pair pair, int bodyBytes, CancellationToken stop)
    {
        var (publisher, message, end) = (pair.Publisher, AmqpSocket.Template(pair.Queue, bodyBytes), long.MaxValue);
        var consuming = pair.Consumer.UntilAsync(() => pair.ReadBelow == Volatile.Read(ref end));
        while (!stop.IsCancellationRequested)
        {
            while (publisher.PublishedCount - publisher.ConfirmedCount < Window && pair.Lead < LeadMax)
                publisher.Publish(message, publisher.PublishedCount);
            if (publisher.PublishedCount > publisher.ConfirmedCount)
                await publisher.ExchangeAsync();
            else
                await Task.Delay(1, CancellationToken.None);
        }

        Volatile.Write(ref end, publisher.PublishedCount + 1);
        publisher.Publish(message, publisher.PublishedCount);
        await publisher.UntilAsync(() => publisher.ConfirmedCount == end);
        await consuming;
    }

    private async Task<(double, double, double)> SampleAsync(Func<long> confirmed)
    {
        await Task.Delay(WarmUp);
        var (before, cpuBefore, clock) = (confirmed(), Brokers.Sum(node => node.CpuSeconds), Stopwatch.StartNew());
        await Task.Delay(Measured);
        var (count, seconds, cpu) = (confirmed() - before, clock.Elapsed.TotalSeconds, Brokers.Sum(node => node.CpuSeconds) - cpuBefore);
        return (count / seconds, cpu * 1e6 / count, Brokers.ResidentMegabytes);
    }

    private async Task<Pair> OpenAsync(int declaringNode, int publishingNode, int consumingNode)
    {
        var pair = new Pair(AmqpShape.NewName(), await Brokers.ConnectAsync(publishingNode), await Brokers.ConnectAsync(consumingNode));
        using (var declaring = await Brokers.ConnectAsync(declaringNode))
            await declaring.DeclareAsync(pair.Queue, Type);
        pair.Consumer.OnDelivery = delivery =>
        {
            pair.Consumer.Acknowledge(delivery);
            pair.ReadBelow = delivery.Number + 1;
        };
        // Another node of RabbitMQ may not know the queue yet.
        await pair.Publisher.DeclareAsync(pair.Queue, Type);
        await pair.Consumer.DeclareAsync(pair.Queue, Type);
        await pair.Publisher.SelectConfirmsAsync();
        await pair.Consumer.ConsumeAsync(pair.Queue, Window);
        return pair;
    }

    private sealed record Pair(string Queue, AmqpSocket Publisher, AmqpSocket Consumer) : IDisposable
    {
        public long ReadBelow { get; set; }

        public long Lead => Publisher.PublishedCount - ReadBelow;

        public async Task EndAsync()
        {
            await Consumer.CloseAsync();
            await Publisher.DeleteAsync(Queue);
            Dispose();
        }

        public void Dispose()
        {
            Publisher.Dispose();
            Consumer.Dispose();
        }
    }
}

/// <summary>The running nodes of LogCluster or of RabbitMQ.</summary>
internal sealed record AmqpBrokers(int[] Ports, int[] ProcessIds)
{
    /// <summary>The mean of the nodes.</summary>
    public double ResidentMegabytes => Sum(node => node.ResidentMegabytes) / Ports.Length;

    public double Sum(Func<ProcessFigures, double> figure) => ProcessIds.Select(ProcessFigures.Of).Sum(figure);

    /// <param name="node">Counts from 0, and wraps around.</param>
    public Task<AmqpSocket> ConnectAsync(int node) => AmqpSocket.ConnectAsync("127.0.0.1", Ports[node % Ports.Length]);
}
