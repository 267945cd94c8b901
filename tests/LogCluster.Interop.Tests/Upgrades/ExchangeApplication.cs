using System.Collections.Concurrent;
using System.Text;
using Confluent.Kafka;

namespace LogCluster.Interop.Upgrades;

/// <summary>
/// Sends messages to an exchange with two targets, steadily and in bursts, and knows which of them must arrive. The test creates
/// <see cref="FarTarget"/>.
/// </summary>
internal sealed class ExchangeApplication : IAsyncDisposable
{
    public const string FarTarget = "far";

    private const string NearTarget = "near";
    private const string CheckTopic = "checks";
    private const string Exchange = "exchange";
    private const int Partitions = 3;
    private const int PaceMs = 10;

    /// <summary>Longer than a roll takes.</summary>
    private const int BurstDelayMs = 60_000;

    /// <summary>A burst has megabytes for each partition, so the exchange writes tables of its merge tree.</summary>
    private const int BurstMessages = 6_000;
    private const int ValueBytes = 1_000;

    private static readonly int[] SteadyDelaysMs = [0, 0, 500, 3_000, 15_000];

    private readonly string _bootstrap;
    private readonly IProducer<string?, string> _producer;
    private readonly Task _producing;

    /// <summary>The due time of each message that must arrive, by its id.</summary>
    private readonly ConcurrentDictionary<string, long> _owed = new();
    private volatile bool _isOver;

    private ExchangeApplication(string bootstrap)
    {
        _bootstrap = bootstrap;
        _producer = StockClient.Producer(bootstrap, idempotent: true);
        _producing = Task.Run(ProduceAsync);
    }

    private static long NowMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    public static async Task<ExchangeApplication> StartAsync(string bootstrap)
    {
        await StockClient.CreateAsync(bootstrap, NearTarget);
        await StockClient.CreateAsync(bootstrap, CheckTopic);
        string[] settings =
        [
            "exchange.type=fanout",
            $"exchange.bindings={NearTarget},{FarTarget}",
            $"exchange.check.topic={CheckTopic}",
            "exchange.deduplication.window.ms=86400000",
        ];
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync([
            new()
            {
                Name = Exchange,
                NumPartitions = Partitions,
                Configs = settings.Select(setting => setting.Split('=')).ToDictionary(pair => pair[0], pair => pair[1]),
            },
        ]);
        return new(bootstrap);
    }

    /// <summary>Sends a burst of delayed messages and one of half messages, which stay pending through the next roll.</summary>
    public Task LeavePendingAsync(int roll) =>
        Task.WhenAll(
            Enumerable
                .Range(0, BurstMessages)
                .SelectMany(number =>
                    new[]
                    {
                        ScheduleAsync($"delayed-{roll}-{number}", BurstDelayMs),
                        SendAsync($"half-{roll}-{number}", "x-action", "prepare"),
                    }
                )
        );

    /// <summary>Commits every second half message, and rolls back the others. Repeats some ids, which must count as duplicates.</summary>
    public async Task DecideAsync(int roll)
    {
        await Task.WhenAll(Enumerable.Range(0, BurstMessages).Select(DecideOneAsync));
        await Task.WhenAll(Enumerable.Range(0, 100).Select(number => SendAsync($"delayed-{roll}-{number}", "x-delay-ms", "0")));

        Task DecideOneAsync(int number)
        {
            var id = $"half-{roll}-{number}";
            if (number % 2 == 1)
                return SendAsync(id, "x-action", "rollback");
            _owed[id] = NowMs;
            return SendAsync(id, "x-action", "commit");
        }
    }

    /// <summary>Stops the load, and checks that each owed message is once in each target, and not early. Returns their number.</summary>
    public async Task<int> VerifyAsync()
    {
        _isOver = true;
        await _producing;
        // Each partition delivers in the order of due times, so only messages that pass through another partition follow its last one.
        var lastDelayMs = (int)Math.Max(0, _owed.Values.Max() - NowMs) + 1;
        var lastIds = Enumerable.Range(0, Partitions).Select(partition => $"last-{partition}").ToList();
        await Task.WhenAll(lastIds.Select((id, partition) => ScheduleAsync(id, lastDelayMs, partition)));
        foreach (var target in new[] { NearTarget, FarTarget })
        {
            var arrivals = await Task.Run(() => Read(target));
            Assert.Empty(_owed.Keys.Where(id => !arrivals.Contains(id)).Select(id => $"{id} is not in {target}").Take(10));
            Assert.Empty(arrivals.Where(times => times.Count() > 1).Select(times => $"{times.Key} is twice in {target}").Take(10));
            Assert.Empty(arrivals.Where(times => !_owed.ContainsKey(times.Key)).Select(times => $"{times.Key} was rolled back").Take(10));
            Assert.Empty(arrivals.Where(times => times.Single() < _owed[times.Key]).Select(times => $"{times.Key} came early").Take(10));
        }

        return _owed.Count;
    }

    public async ValueTask DisposeAsync()
    {
        _isOver = true;
        await _producing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _producer.Dispose();
    }

    /// <summary>The times at which each id has arrived in a target, until no owed message is missing.</summary>
    private ILookup<string, long> Read(string target)
    {
        using var consumer = StockClient.Consumer(_bootstrap, target);
        var arrivals = new List<(string Id, long AtMs)>();
        var awaited = _owed.Keys.ToHashSet();
        while (awaited.Count > 0 && consumer.Consume(Wait.LongTimeout)?.Message is { } message)
        {
            var id = Encoding.UTF8.GetString(message.Key);
            Assert.Equal(ValueOf(id), Encoding.UTF8.GetString(message.Value));
            arrivals.Add((id, message.Timestamp.UnixTimestampMs));
            awaited.Remove(id);
        }

        return arrivals.ToLookup(arrival => arrival.Id, arrival => arrival.AtMs);
    }

    private async Task ProduceAsync()
    {
        for (var number = 0; !_isOver; number++)
        {
            await ScheduleAsync($"steady-{number}", SteadyDelaysMs[number % SteadyDelaysMs.Length]);
            await RealTime.PassAsync(PaceMs);
        }
    }

    private Task ScheduleAsync(string id, int delayMs, int? partition = null)
    {
        var dueMs = NowMs + delayMs;
        _owed[id] = dueMs;
        return SendAsync(id, "x-deliver-at", $"{dueMs}", partition);
    }

    private Task SendAsync(string id, string header, string value, int? partition = null) =>
        _producer.ProduceAsync(
            new TopicPartition(Exchange, partition ?? Partition.Any),
            new()
            {
                Key = id,
                Value = ValueOf(id),
                Headers = StockClient.HeadersOf(("x-message-id", id), (header, value)),
            }
        );

    private static string ValueOf(string id) => id.PadRight(ValueBytes, '.');
}
