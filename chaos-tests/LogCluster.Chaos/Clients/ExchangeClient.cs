using System.Text;
using Confluent.Kafka;
using LogCluster.Chaos.Histories;
using LogCluster.Rules;

namespace LogCluster.Chaos.Clients;

/// <summary>Sends delayed messages to an exchange. It sends a third of them twice, and cancels another third.</summary>
internal sealed class ExchangeClient : IAsyncDisposable
{
    public const string Exchange = "timers";
    public const string Target = "fired";
    private const int DelayMs = 1_500;
    private const string LastValue = "last";

    private readonly string _bootstrap;
    private readonly HistoryWriter _history;
    private readonly IProducer<string?, string> _producer;
    private readonly Task _producing;
    private volatile bool _isStopping;

    private ExchangeClient(string bootstrap, HistoryWriter history)
    {
        (_bootstrap, _history, _producer) = (bootstrap, history, StockClient.Producer(bootstrap, idempotent: true));
        _producing = Task.Run(ProduceAsync);
    }

    private static long NowMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    public static async Task<ExchangeClient> StartAsync(string bootstrap, HistoryWriter history)
    {
        await StockClient.CreateAsync(bootstrap, Target);
        await StockClient.CreateAsync(
            bootstrap,
            Exchange,
            "exchange.type=fanout",
            $"exchange.bindings={Target}",
            "exchange.deduplication.window.ms=86400000"
        );
        return new(bootstrap, history);
    }

    /// <summary>Reads the target up to a message that is due after all others.</summary>
    public async Task StopAsync(TimeSpan timeout)
    {
        _isStopping = true;
        await _producing;
        await TrySendAsync(LastValue, QueueHeaders.DeliverAt, $"{NowMs + DelayMs}");
        using var consumer = StockClient.Consumer(_bootstrap, Target);
        var arrivals = new List<Arrival>();
        while (arrivals is not [.., { Value: LastValue }] && consumer.Consume(timeout)?.Message is { } message)
            arrivals.Add(new(Encoding.UTF8.GetString(message.Value), message.Timestamp.UnixTimestampMs));
        _history.Add(new ExchangeDrained([.. arrivals]));
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _producing;
        _producer.Dispose();
    }

    private async Task ProduceAsync()
    {
        for (var number = 0; !_isStopping; number++)
        {
            await RealTime.PassAsync(50);
            var (id, dueMs, cancels) = ($"{number}", NowMs + DelayMs, number % 3 == 2);
            var isAccepted = await TrySendAsync(id, QueueHeaders.DeliverAt, $"{dueMs}");
            if (number % 3 == 1)
                await TrySendAsync(id, QueueHeaders.DeliverAt, $"{dueMs}");
            var isCancelled = cancels && isAccepted && await TrySendAsync(id, QueueHeaders.Action, "cancel") && NowMs < dueMs;
            _history.Add(new Scheduled(id, dueMs, IsOwed: isAccepted && !cancels, isCancelled));
        }
    }

    private async Task<bool> TrySendAsync(string id, string header, string value)
    {
        try
        {
            var headers = StockClient.HeadersOf((QueueHeaders.MessageId, id), (header, value));
            await _producer.ProduceAsync(Exchange, new() { Value = id, Headers = headers });
            return true;
        }
        catch (KafkaException)
        {
            return false;
        }
    }
}
