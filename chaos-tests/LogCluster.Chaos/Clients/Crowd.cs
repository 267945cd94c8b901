using System.Diagnostics;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// Thousands of AMQP clients that come and go, each with two durable queues: it consumes one, and leaves messages in the other. Some also
/// have an exclusive queue. One more client fills a backlog before the faults, and drains it in the second half of the time.
/// </summary>
internal sealed class Crowd(CrowdSize size, HistoryWriter history) : ITrialClients
{
    private const int DeclaringConnections = 200;
    private const int BacklogBatch = 20_000;

    private readonly List<Task> _clients = [];
    private readonly Stopwatch _clock = new();
    private int _lastConnection;
    private int _openCount;
    private volatile bool _isDisposed;
    private volatile bool _isStopping;

    public static async Task<ITrialClients> StartAsync(CrowdSize size, Cluster cluster, HistoryWriter history)
    {
        var crowd = new Crowd(size, history);
        var backlog = new CrowdQueue("backlog");
        var queues = Enumerable.Range(0, 2 * size.Clients).Select(index => new CrowdQueue($"queue-{index}")).ToList();
        crowd._clock.Start();
        await crowd.FillAsync(backlog);
        Console.WriteLine($"  a backlog of {size.Backlog:N0} was confirmed in {crowd._clock.Elapsed.TotalSeconds:F0} s");
        crowd._clock.Restart();
        await Task.WhenAll(queues.Chunk((queues.Count / DeclaringConnections) + 1).Select(crowd.DeclareAsync));
        Console.WriteLine($"  {queues.Count:N0} durable queues were declared in {crowd._clock.Elapsed.TotalSeconds:F0} s");
        crowd._clock.Restart();
        crowd._clients.AddRange([
            .. queues.Chunk(2).Select(crowd.ComeAndGoAsync),
            crowd.DrainAsync(backlog),
            crowd.WatchAsync(cluster, backlog),
        ]);
        return crowd;
    }

    public async Task StopAsync()
    {
        _isStopping = true;
        await Task.WhenAll(_clients).WaitAsync(Wait.LongTimeout);
        history.Add(new ClientsStopped(HistoryWriter.NowMs));
    }

    /// <summary>A client that waits for a node ends with that node.</summary>
    public ValueTask DisposeAsync()
    {
        _isDisposed = true;
        _isStopping = true;
        return default;
    }

    private Task DeclareAsync(CrowdQueue[] queues) => RepeatAsync(queues[0].Name, async connection =>
        {
            foreach (var queue in queues)
                await connection.Socket.DeclareAsync(queue.Name, CrowdQueue.Type);
            return true;
        });

    private async Task ComeAndGoAsync(CrowdQueue[] queues)
    {
        var random = Random.Shared;
        await RestUntilAsync(0.05 * random.NextDouble());
        await RepeatAsync(queues[0].Name, async connection =>
        {
            Array.Reverse(queues);
            if (random.Next(10) == 0)
                await connection.Socket.DeclareAsync("", type: null);
            await connection.ConsumeAsync(queues[0]);
            await connection.PublishAsync(queues[1], random.Next(1, 10));
            for (var rounds = random.Next(1, 3); rounds > 0 && !_isStopping; rounds--)
            {
                await RestAsync(random.Seconds(30, 300), connection.Socket);
                await connection.DrainAsync(queues[0]);
            }

            if (!_isStopping)
                return random.Next(4) > 0 ? false : throw new IOException("the client has left without a close");
            await connection.ConsumeAsync(queues[1]);
            foreach (var queue in queues)
                await connection.DrainAsync(queue);
            return true;
        });
    }

    private async Task FillAsync(CrowdQueue queue)
    {
        await DeclareAsync([queue]);
        var confirmed = 0;
        await RepeatAsync(queue.Name, async connection =>
        {
            for (; confirmed < size.Backlog; confirmed += BacklogBatch)
                await connection.PublishAsync(queue, BacklogBatch);
            return true;
        });
    }

    private async Task DrainAsync(CrowdQueue queue)
    {
        await RestUntilAsync(0.5);
        await RepeatAsync(queue.Name, async connection =>
        {
            await connection.ConsumeAsync(queue);
            while (queue.ReadBelow < size.Backlog)
            {
                await RestUntilAsync(0.5 + (0.3 * queue.ReadBelow / size.Backlog));
                await connection.Socket.ExchangeAsync();
            }

            await connection.DrainAsync(queue);
            return true;
        });
    }

    private async Task WatchAsync(Cluster cluster, CrowdQueue backlog)
    {
        while (!_isStopping)
        {
            await RestAsync(TimeSpan.FromSeconds(30));
            Console.WriteLine(
                $"  {_clock.Elapsed:mm\\:ss}: {_openCount:N0} connections, a backlog of {backlog.NextNumber - backlog.ReadBelow:N0}, "
                    + $"resident MiB {string.Join(", ", cluster.Nodes.Select(node => node.ResidentBytes >> 20))}"
            );
        }
    }

    private Task RestUntilAsync(double partOfTime) => RestAsync((partOfTime * size.Duration) - _clock.Elapsed);

    /// <param name="watched">A delivery on it, or its end, ends the rest.</param>
    private async Task RestAsync(TimeSpan duration, AmqpSocket? watched = null)
    {
        var step = TimeSpan.FromSeconds(5);
        for (var left = duration; left > TimeSpan.Zero && !_isStopping && watched?.HasInput != true; left -= step)
            await RealTime.PassAsync(left < step ? left : step);
    }

    /// <summary>Runs some work on one connection after the other, each to any node, until it returns true.</summary>
    private async Task RepeatAsync(string client, Func<CrowdConnection, Task<bool>> work)
    {
        for (var isDone = false; !isDone && !_isDisposed; )
        {
            var id = 0;
            try
            {
                using var socket = await AmqpSocket.ConnectAsync(Network.AddressOf(Random.Shared.Next(Cluster.Size) + 1), Node.AmqpPort);
                id = Interlocked.Increment(ref _lastConnection);
                using var connection = new CrowdConnection(id, socket, history);
                isDone = await VisitAsync(connection, work);
                history.Add(new AmqpDisconnected(id, Reason: null));
            }
            catch (IOException e)
            {
                if (id > 0)
                    history.Add(new AmqpDisconnected(id, e.Message));
                await RealTime.PassAsync(Random.Shared.Seconds(0.5, 10));
            }
            catch (TimeoutException e)
            {
                history.Add(new ClientEnded(client, HistoryWriter.NowMs, e.Message));
                return;
            }
        }
    }

    private async Task<bool> VisitAsync(CrowdConnection connection, Func<CrowdConnection, Task<bool>> work)
    {
        Interlocked.Increment(ref _openCount);
        try
        {
            await connection.Socket.SelectConfirmsAsync();
            var isDone = await work(connection);
            await connection.Socket.CloseAsync();
            return isDone;
        }
        finally
        {
            Interlocked.Decrement(ref _openCount);
        }
    }
}

internal sealed record CrowdSize(int Clients, int Backlog, TimeSpan Duration);
