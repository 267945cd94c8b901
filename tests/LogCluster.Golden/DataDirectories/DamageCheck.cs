using LogCluster.Core;
using LogCluster.Golden.Batches;
using LogCluster.Storage;

namespace LogCluster.Golden.DataDirectories;

/// <summary>Damage that Kafka neither notices nor repairs, but we do.</summary>
internal static class DamageCheck
{
    public static GoldenReport Run(string name, OpenedArchive archive, string undamaged)
    {
        var report = new GoldenReport(name);
        CheckLookups(report, archive, undamaged);
        CheckFlippedBit(report, archive);
        CheckCorruptLogs(report, archive);
        CheckEpochs(report, archive);
        return report;
    }

    /// <summary>We also check indexes below the recovery point, so lookups by timestamp still work.</summary>
    private static void CheckLookups(GoldenReport report, OpenedArchive archive, string undamaged)
    {
        var partition = new TopicPartition("bad-index-flushed", 0);
        var log = archive.FindLeader(partition)!;
        foreach (var line in JsonLines.Read(undamaged, "offset-lookups.jsonl").Where(line => OpenedArchive.PartitionOf(line) == partition))
        {
            var found = log.FindByTimestamp(line.GetProperty("timestamp").GetInt64());
            if (found?.Offset == OpenedArchive.Number(line, "foundOffset"))
                report.Pass();
            else
                report.Fail($"{found?.Offset} instead of {line}");
        }
    }

    /// <summary>Kafka truncates a log at a flipped bit above the recovery point. Only these logs stay closed here.</summary>
    private static void CheckCorruptLogs(GoldenReport report, OpenedArchive archive)
    {
        var corrupt = archive[1].FindUnopenedLogs().Where(log => log.Reason is CorruptLogException);
        var found = string.Join(", ", corrupt.Select(log => $"{log.Partition} at {((CorruptLogException)log.Reason).Offset}"));
        if (found == "flipped-middle-0 at 94, flipped-tail-0 at 115")
            report.Pass();
        else
            report.Fail($"the corrupt logs are: {found}");
    }

    /// <summary>A flipped bit below the recovery point is damage, and not the end of the log.</summary>
    private static void CheckFlippedBit(GoldenReport report, OpenedArchive archive)
    {
        var (lines, error) = LogRecords.ReadAll(archive.FindLeader(new TopicPartition("flipped-flushed", 0))!);
        if (error == ErrorCode.CorruptMessage && lines.Count == 10)
            report.Pass();
        else
            report.Fail($"flipped-flushed: {error} after {lines.Count} records");
    }

    /// <summary>Kafka restores leader epochs only from the recovery point on, so it misses epoch 0.</summary>
    private static void CheckEpochs(GoldenReport report, OpenedArchive archive)
    {
        var epochs = archive.FindLeader(new TopicPartition("no-epochs", 0))!.LeaderEpochs;
        if (epochs.EpochAt(0) == new LeaderEpoch(0) && epochs.Entries[0].StartOffset == 0)
            report.Pass();
        else
            report.Fail($"no-epochs: {string.Join(", ", epochs.Entries)}");
    }
}
