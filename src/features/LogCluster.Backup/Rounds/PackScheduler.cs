using System.Collections.Concurrent;
using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Schedules the pack uploads of one round. Topics upload one pack each in round-robin order until a deadline, so a large initial copy
/// continues in later rounds and delays no other topic.
/// </summary>
internal sealed class PackScheduler(BackupContext node, StepSender steps, BackupEpoch epoch, RoundId round, Pacer pacer)
{
    /// <summary>The number of consecutive slow failures after which the remaining topics of a broker are skipped.</summary>
    private const int FailuresMax = StepSender.StepsAtOnce;

    private static readonly TimeSpan SlowFailureMin = TimeSpan.FromSeconds(1);

    private readonly long _deadlineMs = node.MonotonicMs + (node.Config.BackupLagMs / 3);
    private int _objectCount;

    /// <summary>The maximum pack size, which S3 accepts in one request.</summary>
    private static int PackBytesMax => Knob.Of(8 << 20, min: 1_024);

    /// <summary>Returns the pack size limit, which is at most one second of the throttled throughput.</summary>
    public static int PackBytesOf(BackupContext node) => (int)Math.Min(PackBytesMax, node.Config.BackupMaxBytesPerSecond);

    /// <summary>Starts a new generation of these partitions, so that they are copied again from their log start offsets.</summary>
    public static void Restart(SavedTopic topic, Predicate<SavedPartition> isAffected)
    {
        if (topic.Partitions.TrueForAll(isAffected))
            (topic.Indexes, topic.Extents) = ([], []);
        topic.Partitions = topic.Partitions.ConvertAll(saved =>
            isAffected(saved)
                ? new()
                {
                    Index = saved.Index,
                    Generation = saved.Generation + 1,
                    StartOffset = saved.StartOffset,
                    CopiedOffset = saved.StartOffset,
                    EndOffset = saved.EndOffset,
                    LastEpoch = saved.LastEpoch,
                }
                : saved
        );
    }

    /// <summary>Uploads packs, adds their extents to the restore point, and timestamps the complete topics.</summary>
    public async Task RunAsync(RestorePoint point, MetadataImage image)
    {
        var byLeader =
            from topic in point.Topics
            where topic.Problem.Length == 0
            from led in topic.Partitions.Where(IsBehind).GroupBy(saved => image.Topics[topic.Name].Partitions[saved.Index].Leader)
            group new Upload(topic, [.. led]) by led.Key;
        await byLeader.ForEachAsync(int.MaxValue, uploads => CopyAllAsync(uploads.Key, [.. uploads]));
        await point.Topics.Where(topic => topic.Problem.Length == 0).ForEachAsync(StepSender.StepsAtOnce, CompactIndexAsync);
        foreach (var topic in point.Topics.Where(topic => topic.Problem.Length == 0 && !topic.Partitions.Exists(IsBehind)))
            topic.TimeMs = point.TimeMs;
    }

    private static bool IsBehind(SavedPartition saved) => saved.CopiedOffset < saved.EndOffset;

    private async Task CopyAllAsync(NodeId leader, List<Upload> uploads)
    {
        var failures = new ConcurrentStack<string>();
        do
        {
            await uploads.ForEachAsync(StepSender.StepsAtOnce, upload => TryCopyAsync(leader, upload, failures));
            uploads.RemoveAll(upload => upload.Partitions.Count == 0 || upload.Topic.Problem.Length > 0);
            // Several packs of a large topic travel at a time.
            if (uploads.Count < StepSender.StepsAtOnce)
                uploads =
                [
                    .. uploads.SelectMany(
                        upload => upload.Partitions.Chunk((upload.Partitions.Count + 1) / 2),
                        (upload, half) => new Upload(upload.Topic, [.. half])
                    ),
                ];
        } while (uploads.Count > 0 && node.MonotonicMs < _deadlineMs && epoch.Address == node.Address);
    }

    private async Task TryCopyAsync(NodeId leader, Upload upload, ConcurrentStack<string> failures)
    {
        if (failures.Count >= FailuresMax && failures.TryPeek(out var last))
        {
            upload.Topic.Problem = last;
            return;
        }

        var startedAt = node.Time.GetTimestamp();
        try
        {
            await CopyAsync(leader, upload);
            failures.Clear();
        }
        catch (Exception e) when (e.IsExpected())
        {
            upload.Topic.Problem = e.IsPermanent()
                ? $"broker {leader} has written a pack, but for broker {node.Self} {e.Message}"
                : e.Message;
            if (node.Time.GetElapsedTime(startedAt) >= SlowFailureMin)
                failures.Push(upload.Topic.Problem);
        }
    }

    private async Task CopyAsync(NodeId leader, Upload upload)
    {
        var request = new UploadPackRequest
        {
            Address = epoch.Address,
            BackupId = epoch.Archive.Id,
            Pack = NextName("pack"),
            BytesMax = PackBytesOf(node),
            Topic = upload.Topic.Name,
            TopicId = upload.Topic.Id,
            Partitions = upload.Partitions,
        };
        var copied = await steps.SendAsync(leader, RpcCalls.UploadPack, request);
        if (copied.Extents.FindLast(extent => extent.LengthBytes > 0) is { } last)
            await epoch.Archive.ConfirmAsync(copied.TopicId, last);
        var packBytes = copied.Extents.Sum(extent => extent.LengthBytes);
        copied.Extents.ForEach(extent => extent.PackBytes = packBytes);
        lock (upload.Topic.Extents)
        {
            upload.Topic.Extents.AddRange(copied.Extents);
            copied.Partitions.ForEach(saved => upload.Topic.Partitions[saved.Index] = saved);
        }

        upload.Partitions.Clear();
        upload.Partitions.AddRange(copied.Partitions.Where(IsBehind));
        await pacer.PayAsync(packBytes, node.Stopping);
    }

    private async Task CompactIndexAsync(SavedTopic topic)
    {
        try
        {
            await new ExtentIndex(epoch.Archive, topic).CompactIndexAsync(NextName("index"));
        }
        catch (InvalidDataException e)
        {
            // The next round copies the topic again.
            topic.Problem = e.Message;
            Restart(topic, _ => true);
        }
    }

    private string NextName(string ending) => $"{round}-{Interlocked.Increment(ref _objectCount)}.{ending}";

    private sealed record Upload(SavedTopic Topic, List<SavedPartition> Partitions);
}
