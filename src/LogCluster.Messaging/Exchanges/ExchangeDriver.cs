using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Store;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Messaging.Exchanges;

/// <summary>Runs the turns of an <see cref="Exchange"/> for one leader epoch, and loads it again after a failure. Thread-safe.</summary>
public sealed partial class ExchangeDriver(Partition partition, LeaderEpoch epoch, ExchangeServices services) : IOffsetWaiter
{
    /// <summary>An idle exchange looks this often for a step of the clock, and for changed settings and targets.</summary>
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(500);

    private readonly AsyncLock _turn = new();
    private readonly OffsetMonitor _wakes = new(services.Time);
    private readonly ILogger _logger = services.Runtime.Logging.Of(LogArea.Groups);
    private Exchange? _exchange;
    private volatile ExchangeReport _lastReport = new();
    private long _wakeCount;

    public Partition Partition => partition;

    public LeaderEpoch Epoch => epoch;

    /// <summary>The counts of the exchange for metrics. They are at most a tick old, and list no messages.</summary>
    public ExchangeReport LastReport => _lastReport;

    private InstructionReader Instructions =>
        InstructionReader.Of(partition.Settings) ?? throw new IOException("the topic is not an exchange");

    private bool IsLeading => !_wakes.IsClosed && partition.Producing.CanAppendAs(epoch);

    /// <summary>Leads the exchange until <see cref="Close"/>. It never fails.</summary>
    public async Task RunAsync()
    {
        await Task.Yield();
        while (!_wakes.IsClosed)
        {
            try
            {
                await LeadAsync();
            }
            catch (Exception e)
            {
                // After the end of the leadership, the log may change under a turn.
                if (IsLeading)
                    OnFailure(e);
            }

            _exchange?.Close();
            await InTurnAsync(() => _exchange = null);
            await _wakes.WaitForAsync(long.MaxValue, Tick);
        }
    }

    public void Close() => _wakes.Close();

    public void Signal(WaitOutcome outcome) => Wake();

    /// <summary>A fresh report with the first pending messages; null while the exchange is being loaded.</summary>
    public Task<ExchangeReport?> ReportAsync(int pendingMax, string id) =>
        InTurnAsync(() =>
        {
            try
            {
                return _exchange?.Report(pendingMax, id) ?? (_lastReport.WaitReasons.Count > 0 ? _lastReport : null);
            }
            catch (IOException)
            {
                return null;
            }
        });

    private async Task LeadAsync()
    {
        // The former leader may have acknowledged a cancellation that is still above this leader's high watermark.
        await WaitForHighWatermarkAsync(partition.Log.LogEndOffset);
        if (!IsLeading)
            return;
        var exchange = await InTurnAsync(Load);
        var reportedAt = services.Time.GetTimestamp();
        var cleanedAt = services.Time.GetTimestamp();
        var cleanInterval = services.Config.LogRetentionCheckInterval;
        while (IsLeading)
        {
            var wakes = _wakes.Current;
            var highWatermark = partition.HighWatermark.Current;
            var idle = Tick;
            using (await _turn.AcquireAsync())
            {
                if (highWatermark > exchange.Store.Address || !services.Rules.WaitsForCommit)
                {
                    exchange.OnReplicated();
                    if (partition.Producing.HasEnoughInSync && services.Time.GetElapsedTime(cleanedAt) >= cleanInterval)
                    {
                        cleanedAt = services.Time.GetTimestamp();
                        exchange.DeleteOldRecords();
                    }

                    if (partition.Producing.HasEnoughInSync)
                        idle = exchange.RunTurn(Instructions)
                            ? TimeSpan.Zero
                            : TimeSpan.FromMilliseconds(
                                Math.Clamp(exchange.NextDueMs - services.Runtime.WallClockMs, 1, Tick.TotalMilliseconds)
                            );
                }

                if (IsTime(ref reportedAt, Tick))
                    Publish(exchange.Report(pendingMax: 0, id: ""));
            }

            await Task.Yield();
            await WaitAsync(wakes, highWatermark, idle);
        }
    }

    private Exchange Load()
    {
        var store = new LogStore(new BlobLog(partition, epoch, services.Cache, services.Time), services.Rules);
        if (store.IsIncomplete)
            services.Runtime.Failures.Report(
                FailureDomain.Partition,
                $"{partition.TopicPartition}",
                new InvalidDataException(
                    "Pending messages are lost: the start of the log was deleted while it was no exchange, as on a node of Kafka."
                )
            );
        return _exchange = new(partition, store, Instructions, services, Wake);
    }

    private void OnFailure(Exception failure)
    {
        var report = _lastReport;
        Publish(
            new()
            {
                Delayed = report.Delayed,
                Prepared = report.Prepared,
                InDoubt = report.InDoubt,
                Undelivered = report.Undelivered,
                SourceLeft = report.SourceLeft,
                LateMs = report.LateMs + (long)Tick.TotalMilliseconds,
                WaitReasons = [failure.Message.TrimEnd('.')],
            }
        );
        if (failure is not IOException)
            services.Runtime.Failures.Report(FailureDomain.Partition, $"{partition.TopicPartition}", failure);
    }

    private void Publish(ExchangeReport report)
    {
        foreach (var reason in report.WaitReasons.Except(_lastReport.WaitReasons, StringComparer.Ordinal))
            LogExchangeStuck(_logger, partition.TopicPartition, reason);
        _lastReport = report;
    }

    private async Task WaitForHighWatermarkAsync(long offset)
    {
        while (IsLeading && partition.HighWatermark.Current < offset)
            await WaitAsync(_wakes.Current, offset - 1, Tick);
    }

    private async Task WaitAsync(long wakes, long highWatermark, TimeSpan timeout)
    {
        using var watch = partition.HighWatermark.Register(highWatermark + 1, this);
        await _wakes.WaitForAsync(wakes + 1, timeout);
    }

    private bool IsTime(ref long lastAt, TimeSpan interval)
    {
        if (services.Time.GetElapsedTime(lastAt) < interval)
            return false;
        lastAt = services.Time.GetTimestamp();
        return true;
    }

    private async Task<T> InTurnAsync<T>(Func<T> step)
    {
        using var turn = await _turn.AcquireAsync();
        return step();
    }

    private void Wake() => _wakes.Advance(Interlocked.Increment(ref _wakeCount));

    [LoggerMessage(EventId = EventIds.ExchangeStuck, Level = LogLevel.Warning, Message = "Messages of exchange {Partition} wait: {Reason}")]
    private static partial void LogExchangeStuck(ILogger logger, TopicPartition partition, string reason);
}
