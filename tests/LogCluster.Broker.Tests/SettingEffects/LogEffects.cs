using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>The effects of the keys for logs. A row also stands for the topic key that has its key as the first synonym.</summary>
internal static class LogEffects
{
    private static readonly string[] Compacted = ["log.cleanup.policy=compact", "log.roll.ms=1000", "log.cleaner.min.cleanable.ratio=0"];

    public static IEnumerable<KeyEffect> All =>
        [
            new("max.decompressed.message.bytes", "1000", trial => ErrorOfAsync(trial, Batches.Compressed(2000)), ErrorCode.InvalidRecord),
            new("message.max.bytes", "1000", trial => ErrorOfAsync(trial, Batches.OfSize(2000)), ErrorCode.MessageTooLarge),
            new(
                "log.message.timestamp.type",
                "LogAppendTime",
                async trial => (await trial.ProduceAsync(Batches.Of("a"))).LogAppendTimeMs > 0,
                true
            ),
            new("log.message.timestamp.after.max.ms", "1000", trial => ErrorAtAsync(trial, 60_000), ErrorCode.InvalidTimestamp),
            new("log.message.timestamp.before.max.ms", "1000", trial => ErrorAtAsync(trial, -60_000), ErrorCode.InvalidTimestamp),
            new("compression.type", "gzip", StoredBytesAsync, null),
            new("compression.gzip.level", "1", StoredBytesAsync, null, "compression.type=gzip"),
            new("compression.lz4.level", "17", StoredBytesAsync, null, "compression.type=lz4"),
            new("compression.zstd.level", "19", StoredBytesAsync, null, "compression.type=zstd"),
            new("log.retention.ms", "60000", ExpiresAsync, true),
            new("log.retention.minutes", "1", ExpiresAsync, true),
            new("log.retention.hours", "1", ExpiresAsync, true),
            new("log.retention.check.interval.ms", "3600000000", ExpiresAgainAsync, false, "log.retention.hours=1"),
            new("log.initial.task.delay.ms", "3600000", ExpiresAsync, false, "log.retention.hours=1"),
            new("log.retention.bytes", "1000", OverflowsAsync, true, "log.segment.bytes=1048576"),
            new("log.segment.delete.delay.ms", "1000", UnlinksAsync, true, "log.retention.hours=1"),
            new("producer.id.expiration.ms", "3600000", ForgetsProducerAsync, true),
            new("log.segment.bytes", "1048576", Rolls(puts: 2, valueBytes: 600_000), true),
            new("internal.segment.bytes", "1000", Rolls(puts: 2, valueBytes: 600), true),
            new("log.roll.ms", "1000", Rolls(puts: 2, hoursApart: 2), true),
            new("log.roll.hours", "1", Rolls(puts: 2, hoursApart: 2), true),
            new(
                "log.roll.jitter.ms",
                "36000000",
                Rolls(puts: 80, hoursApart: 1, moreThan: 8),
                true,
                "log.roll.hours=10",
                "log.retention.ms=-1"
            ),
            new(
                "log.roll.jitter.hours",
                "10",
                Rolls(puts: 80, hoursApart: 1, moreThan: 8),
                true,
                "log.roll.hours=10",
                "log.retention.ms=-1"
            ),
            new("log.index.size.max.bytes", "48", Rolls(puts: 10, valueBytes: 5000), true),
            new("log.index.interval.bytes", "0", Rolls(puts: 10), true, "log.index.size.max.bytes=48"),
            new("log.flush.interval.messages", "1", Flushes(Trial.LogPath, seconds: 0), true),
            new("log.flush.interval.ms", "1000", Flushes(Trial.LogPath, seconds: 5), true),
            new("log.flush.scheduler.interval.ms", "1000", Flushes(Trial.LogPath, seconds: 5), true),
            new("log.flush.policy", "async", Flushes("/data/journal-", seconds: 0), false),
            new("log.cleanup.policy", "compact", Compacts(), true, Compacted[1..]),
            new("log.cleaner.enable", "false", Compacts(), false, Compacted),
            new("log.cleaner.threads", "0", Compacts(), false, Compacted),
            new("log.cleaner.backoff.ms", "3600000", Compacts(), false, Compacted),
            new("log.cleaner.min.cleanable.ratio", "1", Compacts(), false, Compacted),
            new("log.cleaner.min.compaction.lag.ms", "3600000", Compacts(), false, Compacted),
            new("log.cleaner.max.compaction.lag.ms", "1000", Compacts(), true, [.. Compacted, "log.cleaner.min.cleanable.ratio=1"]),
            new("log.cleaner.io.max.bytes.per.second", "1", Compacts(2_000_000), false, [.. Compacted, "message.max.bytes=3000000"]),
            new("log.cleaner.delete.retention.ms", "1000", Compacts(valueBytes: -1), true, Compacted),
            new("logcluster.scrub.interval.ms", "1000", ScrubsAsync, true, "log.roll.hours=1"),
            new("logcluster.scrub.bytes.per.second", "0", ScrubsAsync, false, "log.roll.hours=1", "logcluster.scrub.interval.ms=1000"),
            new("logcluster.log.open.files.max", "16", KeepsFewFilesOpenAsync, true),
        ];

    private static async Task<object> ErrorOfAsync(Trial trial, byte[] batch) => (await trial.ProduceAsync(batch)).ErrorCode;

    private static Task<object> ErrorAtAsync(Trial trial, int aheadMs) => ErrorOfAsync(trial, Batches.At(trial.NowMs + aheadMs, "a"));

    private static async Task<object> StoredBytesAsync(Trial trial)
    {
        var text = string.Join(' ', Enumerable.Range(0, 5000).Select(number => number * number % 1009));
        var offset = (await trial.ProduceAsync(Batches.Of(text))).BaseOffset;
        return (await trial.FetchAsync(offset)).Records.Memory.Length;
    }

    private static async Task<object> IsDeletedSoonAsync(Trial trial, long offset)
    {
        await trial.WaitAsync(15);
        return (await trial.FetchAsync(offset)).ErrorCode == ErrorCode.OffsetOutOfRange;
    }

    private static async Task<object> ExpiresAsync(Trial trial)
    {
        var offset = await trial.PutAsync();
        trial.Skip(hours: 2);
        return await IsDeletedSoonAsync(trial, offset);
    }

    /// <summary>The first round of retention comes at the start, whatever the interval.</summary>
    private static async Task<object> ExpiresAgainAsync(Trial trial)
    {
        await ExpiresAsync(trial);
        return await ExpiresAsync(trial);
    }

    private static async Task<object> OverflowsAsync(Trial trial)
    {
        var first = await trial.PutAsync(600_000);
        await trial.PutAsync(600_000);
        return await IsDeletedSoonAsync(trial, first);
    }

    private static async Task<object> UnlinksAsync(Trial trial)
    {
        // The files of an earlier probe may have the default delay.
        await trial.WaitAsync(60);
        Assert.Equal(true, await ExpiresAsync(trial));
        return !trial.Machine.Disk.ListFiles(Trial.LogPath).Any(name => name.EndsWith(".deleted", StringComparison.Ordinal));
    }

    private static async Task<object> ForgetsProducerAsync(Trial trial)
    {
        Assert.Equal(ErrorCode.None, await ErrorOfAsync(trial, Batches.Idempotent(producerId: trial.NowMs, 0, 0, "a")));
        // A step of the clock ends the grace after a start only once maintenance knows the producer.
        await trial.WaitAsync(2);
        trial.Skip(hours: 2);
        await trial.WaitAsync(5);
        var request = new DescribeProducersRequest { Topics = [new() { Name = Trial.Topic, PartitionIndexes = [0] }] };
        return (await trial.CallAsync(request, version: 0)).Topics[0].Partitions[0].ActiveProducers.Count == 0;
    }

    private static Probe Rolls(int puts, int valueBytes = 1, int hoursApart = 0, int moreThan = 0) =>
        async trial =>
        {
            int Segments() => trial.Machine.Disk.ListFiles(Trial.LogPath).Count(name => name.EndsWith(".log", StringComparison.Ordinal));

            var before = Segments();
            for (var i = 0; i < puts; i++)
            {
                trial.Skip(hoursApart);
                await trial.PutAsync(valueBytes);
            }

            return Segments() - before > moreThan;
        };

    /// <summary>The first record of a file may be flushed for other reasons, so the second one counts.</summary>
    private static Probe Flushes(string pathPrefix, int seconds) =>
        async trial =>
        {
            await trial.PutAsync();
            await trial.WaitAsync(5);
            var isFlushed = false;
            trial.Machine.Disk.Faults.Flushing = path => isFlushed |= path.StartsWith(pathPrefix, StringComparison.Ordinal);
            await trial.PutAsync();
            await trial.WaitAsync(seconds);
            return isFlushed;
        };

    /// <summary>Whether a record goes that a later one replaces. With a negative size it is a tombstone, which nothing replaces.</summary>
    private static Probe Compacts(int valueBytes = 1) =>
        async trial =>
        {
            var offset = await trial.PutAsync(valueBytes, valueBytes < 0 ? "deleted" : "k");
            for (var i = 0; i < 4; i++)
            {
                await trial.WaitAsync(3);
                await trial.PutAsync();
            }

            await trial.WaitAsync(3);
            return !HasRecord((await trial.FetchAsync(offset)).Records.Memory.Span, offset);
        };

    private static bool HasRecord(ReadOnlySpan<byte> batches, long offset)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            using var records = new RecordReader(batch);
            if (records.MoveNext() && records.Current.Offset == offset)
                return true;
        }

        return false;
    }

    private static async Task<object> ScrubsAsync(Trial trial)
    {
        await Rolls(puts: 2, hoursApart: 2)(trial);
        await trial.WaitAsync(40);
        var before = trial.Machine.Disk.ReadCount;
        await trial.WaitAsync(10);
        return trial.Machine.Disk.ReadCount > before;
    }

    private static async Task<object> KeepsFewFilesOpenAsync(Trial trial)
    {
        const int Partitions = 40;
        var topic = trial.NewName();
        await trial.UseAsync(connection => connection.CreateTopicAsync(topic, Partitions));
        for (var partition = 0; partition < Partitions; partition++)
            await trial.UseAsync(connection => connection.ProduceAsync(topic, Batches.Of("a"), partition: partition));
        return trial.Machine.Disk.OpenHandleCount < Partitions;
    }
}
