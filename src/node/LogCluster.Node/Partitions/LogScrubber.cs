using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Scans the sealed segments of all logs in the background, to detect corruption while other replicas still have the records.
/// <c>logcluster.scrub.bytes.per.second</c> limits the throughput, and 0 disables scrubbing. Started and stopped once.
/// </summary>
public sealed partial class LogScrubber(PartitionTable partitions, LiveConfig live, NodeRuntime runtime) : IDisposable
{
    /// <summary>Bytes to read before a pause.</summary>
    private static int StepBytes => Knob.Of(1 << 20);

    /// <summary>The maximum delay before a settings change takes effect.</summary>
    private static readonly TimeSpan SettingsInterval = TimeSpan.FromSeconds(30);

    /// <summary>The minimum delay. A shorter delay would complete immediately, and the loop would never yield its thread.</summary>
    private static readonly TimeSpan PauseMin = TimeSpan.FromMilliseconds(1);

    private readonly CancellationTokenSource _stop = new();
    private Task _running = Task.CompletedTask;

    /// <summary>The bytes read since the last pause.</summary>
    private int _unpausedBytes;

    private long BytesPerSecond => live.Current.ScrubBytesPerSecond;

    public void Start() => _running = runtime.Loops.RunAsync("log scrubber", RunAsync);

    public Task StopAsync()
    {
        _stop.Cancel();
        return _running;
    }

    public void Dispose() => _stop.Dispose();

    private async Task RunAsync()
    {
        try
        {
            await Task.Delay(NodeConfig.ForTimer(live.Current.LogInitialTaskDelay), runtime.Time, _stop.Token);
            while (true)
            {
                var startedAt = runtime.Time.GetTimestamp();
                // Vary the first log, so that a frequently restarted node still reaches all logs.
                var all = partitions.All;
                var first = (int)(runtime.WallClockMs % Math.Max(1, all.Count));
                foreach (var partition in all.Skip(first).Concat(all.Take(first)))
                    await ScrubAsync(partition);
                do await Task.Delay(ClampDelay(live.Current.ScrubInterval), runtime.Time, _stop.Token);
                while (runtime.Time.GetElapsedTime(startedAt) < live.Current.ScrubInterval);
            }
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
    }

    private static TimeSpan ClampDelay(TimeSpan pause) =>
        TimeSpan.FromTicks(Math.Clamp(pause.Ticks, PauseMin.Ticks, SettingsInterval.Ticks));

    private async Task ScrubAsync(Partition partition)
    {
        while (BytesPerSecond == 0)
            await Task.Delay(SettingsInterval, runtime.Time, _stop.Token);
        if (partition.IsClosed || partition.IsOffline)
            return;
        try
        {
            foreach (var bytes in LogScrub.Run(partition.Log, partition.Faults.ReportDamage, OnReindexed))
            {
                _unpausedBytes += bytes;
                if (_unpausedBytes < StepBytes)
                    continue;
                await PauseAsync();
                // A stopped scrubber must not keep the segment from being deleted.
                if (BytesPerSecond == 0)
                    return;
            }
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // The log was deleted, or too many files are open. The next round reads it again.
        }

        void OnReindexed(long offset) => LogTransactionIndexRepaired(runtime.Logging.Of(LogArea.Storage), partition.TopicPartition, offset);
    }

    [LoggerMessage(
        EventId = EventIds.TransactionIndexRepaired,
        Level = LogLevel.Warning,
        Message = "Restored lost entries in the transaction index of {Partition} at offset {Offset}. "
            + "Consumers with read_committed may have received aborted records"
    )]
    private static partial void LogTransactionIndexRepaired(ILogger logger, TopicPartition partition, long offset);

    /// <summary>
    /// Waits until the bytes read since the last pause are within the throughput limit, which may change during the wait.
    /// </summary>
    private async Task PauseAsync()
    {
        var startedAt = runtime.Time.GetTimestamp();
        do await Task.Delay(ClampDelay(Left()), runtime.Time, _stop.Token);
        while (Left() >= PauseMin);
        _unpausedBytes = 0;

        TimeSpan Left() =>
            BytesPerSecond is > 0 and var rate
                ? TimeSpan.FromSeconds((double)_unpausedBytes / rate) - runtime.Time.GetElapsedTime(startedAt)
                : TimeSpan.Zero;
    }
}
