using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Runs an <see cref="Exchange"/> for one leader epoch, and reloads it after a failure. An idle exchange sleeps until a record arrives, or
/// a message or retention is due. Idle memtables are eventually flushed to free memory. Thread-safe.
/// </summary>
public sealed partial class ExchangeDriver(Partition partition, LeaderEpoch epoch, ExchangeServices services)
{
    private const int CatchUpTicksMax = 10;

    /// <summary>
    /// The idle time after which memtables are flushed. Messages with shorter delays leave from memory, without being written as tables.
    /// </summary>
    private static readonly TimeSpan FreeMemoryAfter = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan SleepMax = TimeSpan.FromDays(1);

    /// <summary>The interval at which a busy exchange publishes its report and rechecks blocked work.</summary>
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(500);

    private readonly AsyncLock _turn = new();
    private readonly BufferArena _memory = new(services.Runtime.Budgets.Bodies);
    private readonly PartitionWatch _watch = new(partition, services.Time);
    private readonly ILogger _logger = services.Runtime.Logging.Of(LogArea.Groups);
    private Exchange? _exchange;
    private volatile ExchangeReport _lastReport = new();
    private long _reportedAt = services.Time.GetTimestamp();
    private long _cleanedAt = services.Time.GetTimestamp();
    private long _workedAt;
    private long _pendingBytes;

    /// <summary>
    /// The first offset that the exchange still needs, cached per high watermark. The high watermark does not advance while replicas are
    /// missing.
    /// </summary>
    private (long HighWatermark, long Offset) _needed;

    public Partition Partition => partition;

    public LeaderEpoch Epoch => epoch;

    /// <summary>
    /// The latest message counts, for metrics. The report is at most one <c>Tick</c> old, and lists no individual messages.
    /// </summary>
    public ExchangeReport LastReport => _lastReport;

    /// <summary>How long the oldest undelivered message is overdue, including the time since the last report.</summary>
    public long LateMs =>
        _lastReport.LateMs + (_lastReport.Undelivered > 0 ? (long)services.Time.GetElapsedTime(_reportedAt).TotalMilliseconds : 0);

    /// <summary>An upper estimate of the size of the stored messages after the last turn, in bytes.</summary>
    public long PendingBytes => Volatile.Read(ref _pendingBytes);

    private InstructionReader Instructions =>
        InstructionReader.Of(partition.Settings) ?? throw new IOException("the topic is not an exchange");

    /// <summary>Whether the disk is within a few megabytes of rejecting producers. Retention then runs immediately.</summary>
    private bool IsDiskFull => !services.Directories.Of(partition.Log).HasFreeSpace;

    private bool IsLeading => !_watch.IsClosed && partition.Producing.CanAppendAs(epoch);

    /// <summary>Runs the exchange until <see cref="Close"/> is called. The task never faults.</summary>
    public async Task RunAsync()
    {
        await Task.Yield();
        while (!_watch.IsClosed)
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

            await InTurnAsync(Unload);
            await _watch.PauseAsync(Tick);
        }
    }

    public void Close() => _watch.Close();

    /// <summary>Wakes the driver to run another turn.</summary>
    public void Wake() => _watch.Wake();

    /// <summary>How far the exchange is behind its producers, in offsets; null while it is being loaded.</summary>
    public Task<long?> CountUnreadAsync() => InTurnAsync(() => _exchange?.UnreadCount);

    /// <summary>Builds a current report that lists the first pending messages. Returns null while the exchange is loading.</summary>
    public Task<ExchangeReport?> ReportAsync(int pendingMax, string id) =>
        InTurnAsync(() =>
        {
            try
            {
                if (_exchange is { } exchange)
                    return Report(exchange, pendingMax, id);
                // The caller may change the report, so it gets a copy.
                return _lastReport is { WaitReasons.Count: > 0 } last
                    ? VersionPrefix.DecodeRecord<ExchangeReport>(VersionPrefix.Encode(last), out _)
                    : null;
            }
            catch (IOException)
            {
                return null;
            }
        });

    /// <summary>
    /// Visits each message that was committed before this call and remains pending throughout. Runs in short steps between turns. The
    /// visitor must not retain a message. Returns false if the exchange is not loaded or cannot catch up with its log. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    public async Task<bool> TryVisitPendingAsync(Action<ExchangeMessage> visit)
    {
        var (exchange, endOffset) = await InTurnAsync(() => (_exchange, partition.HighWatermark.Current));
        for (var ticks = 0; await InTurnAsync(() => exchange?.Position < endOffset); ticks++)
        {
            if (ticks == CatchUpTicksMax)
                return false;
            await Task.Delay(Tick, services.Time);
        }

        using var pages = exchange?.ListPending().GetEnumerator();
        bool? isComplete;
        while ((isComplete = await InTurnAsync(VisitPage)) is null)
            await Task.Yield();
        return isComplete.Value;

        // Returns null while pages remain.
        bool? VisitPage()
        {
            if (pages is null || _exchange != exchange || !IsLeading)
                return false;
            if (!pages.MoveNext())
                return true;
            foreach (var message in pages.Current)
                visit(message);
            return null;
        }
    }

    private async Task LeadAsync()
    {
        // The former leader may have acknowledged a cancellation that is still above this leader's high watermark.
        await WaitForHighWatermarkAsync(partition.Log.LogEndOffset);
        if (!IsLeading)
            return;
        var exchange = await InTurnAsync(Load);
        _workedAt = services.Time.GetTimestamp();
        for (_watch.Mark(); IsLeading; _watch.Mark())
        {
            var sleep = await (exchange.NeedsLargeTurn ? WorkAloneAsync(exchange) : InTurnAsync(() => Work(exchange)));
            await Task.Yield();
            var pause = exchange.ChargeRouting();
            if (pause > TimeSpan.Zero)
                await _watch.PauseAsync(pause);
            await _watch.WaitAsync(sleep > pause ? sleep - pause : TimeSpan.Zero, wantsRecords: true);
        }
    }

    private async Task<TimeSpan> WorkAloneAsync(Exchange exchange)
    {
        using var turn = await services.LargeTurns.AcquireAsync();
        return await InTurnAsync(() => IsLeading ? Work(exchange) : TimeSpan.Zero);
    }

    /// <summary>Runs a turn if the previous turn is replicated. Returns how long the driver may sleep afterwards.</summary>
    private TimeSpan Work(Exchange exchange)
    {
        try
        {
            var isReplicated = partition.HighWatermark.Current > exchange.Store.Address || !services.Rules.WaitsForCommit;
            if (isReplicated)
                exchange.OnReplicated();
            CleanWithoutReplicas();
            var sleep = isReplicated && partition.Producing.HasEnoughInSync ? RunTurn(exchange) : Tick;
            if (services.Time.GetElapsedTime(_reportedAt) >= Tick)
                Publish(Report(exchange, pendingMax: 0, id: ""));
            return sleep;
        }
        catch
        {
            // No report may read the uncommitted changes, whose memory ends with this turn.
            Unload();
            throw;
        }
    }

    private TimeSpan RunTurn(Exchange exchange)
    {
        var isFull = IsDiskFull;
        var cleanInterval = isFull || ExchangeRetention.EndsEarly(partition, services) ? Tick : services.Config.LogRetentionCheckInterval;
        if (services.Time.GetElapsedTime(_cleanedAt) >= cleanInterval)
        {
            _cleanedAt = services.Time.GetTimestamp();
            exchange.Retention.DeleteOldRecords();
        }

        var idleTime = services.Time.GetElapsedTime(_workedAt);
        if (!isFull && idleTime >= FreeMemoryAfter)
            exchange.Store.FreeMemory();
        var hasWorked = exchange.RunTurn(
            Instructions,
            hasSpace: !isFull || services.Directories.Of(partition.Log).Capacity.UsableBytes > 0
        );
        Volatile.Write(ref _pendingBytes, exchange.Store.LiveBytes + exchange.Store.MemoryBytes);
        if (hasWorked || isFull)
        {
            _workedAt = services.Time.GetTimestamp();
            return hasWorked ? TimeSpan.Zero : Tick;
        }

        var sleepMs = Math.Min(
            exchange.NextDueMs - services.Runtime.Clock.DeliveryMs,
            (cleanInterval - services.Time.GetElapsedTime(_cleanedAt)).TotalMilliseconds
        );
        if (exchange.IsShipping || _reportedAt <= _workedAt)
            sleepMs = Math.Min(sleepMs, Tick.TotalMilliseconds);
        else if (idleTime < FreeMemoryAfter)
            sleepMs = Math.Min(sleepMs, (FreeMemoryAfter - idleTime).TotalMilliseconds);
        return TimeSpan.FromMilliseconds(Math.Clamp(sleepMs, 1, SleepMax.TotalMilliseconds));
    }

    private ExchangeReport Report(Exchange exchange, int pendingMax, string id)
    {
        var report = exchange.Report(pendingMax, id);
        if (IsDiskFull)
            WaitReasons.DiskFull.AddTo(report);
        return report;
    }

    /// <summary>
    /// Applies retention while too few replicas are in sync. Replicas with full disks leave the ISR, and come back only when the leader has
    /// deleted records.
    /// </summary>
    private void CleanWithoutReplicas()
    {
        if (partition.Producing.HasEnoughInSync)
            return;
        ExchangeRetention.DeleteUnneeded(partition, services, () =>
        {
            var highWatermark = partition.HighWatermark.Current;
            if (_needed.HighWatermark != highWatermark)
                _needed = (highWatermark, ExchangeRetention.FindNeededOffset(NewBlobLog(new()), highWatermark, services.Rules));
            return _needed.Offset;
        });
    }

    private BlobLog NewBlobLog(BufferArena memory) => new(partition, epoch, services.Cache, services.Runtime.Clock) { Memory = memory };

    private Exchange Load()
    {
        var store = new LogStore(NewBlobLog(_memory), services.Rules);
        if (store.IsIncomplete)
            services.Runtime.Failures.Report(
                FailureDomain.Partition,
                $"{partition.TopicPartition}",
                new InvalidDataException(
                    "Pending messages are lost: the start of the log was deleted while the topic did not run as an exchange, as on Kafka."
                )
            );
        return _exchange = new(partition, store, Instructions, services, Wake);
    }

    private Exchange? Unload()
    {
        _exchange?.Close();
        return _exchange = null;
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
                WaitCauses = [new() { Code = WaitCode.Other }],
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
        _reportedAt = services.Time.GetTimestamp();
    }

    private async Task WaitForHighWatermarkAsync(long offset)
    {
        for (_watch.Mark(); IsLeading && partition.HighWatermark.Current < offset; _watch.Mark())
        {
            CleanWithoutReplicas();
            await _watch.WaitAsync(Tick, wantsRecords: true);
        }
    }

    private async Task<T> InTurnAsync<T>(Func<T> step)
    {
        using var turn = await _turn.AcquireAsync();
        try
        {
            return step();
        }
        finally
        {
            _memory.EndTurn();
        }
    }

    [LoggerMessage(
        EventId = EventIds.ExchangeStuck,
        Level = LogLevel.Warning,
        Message = "Messages of exchange {Partition} are blocked: {Reason}"
    )]
    private static partial void LogExchangeStuck(ILogger logger, TopicPartition partition, string reason);
}
