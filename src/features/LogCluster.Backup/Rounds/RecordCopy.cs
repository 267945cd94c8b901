using System.Collections.Concurrent;
using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using static LogCluster.Protocol.BackupPoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Has the leaders copy the records of a point. Topics take turns, a pack each, and after a deadline none gets a further turn. So a
/// large first copy goes on in the next rounds, and keeps no other topic from its point. An instance serves one round.
/// </summary>
internal sealed class RecordCopy(BackupContext node, StepSender steps, BackupTerm term, RoundId round, Pacer pacer)
{
    /// <summary>After so many slow failures in a row the broker or the store hangs, and the other topics need not try it.</summary>
    private const int FailuresMax = StepSender.StepsAtOnce;

    private static readonly TimeSpan SlowFailureMin = TimeSpan.FromSeconds(1);

    private readonly long _deadlineMs = node.Time.MonotonicMs() + (node.Config.BackupLagMs / 3);
    private int _objectCount;

    /// <summary>S3 takes this in one request.</summary>
    private static int PackBytesMax => Knob.Of(8 << 20, min: 1_024);

    /// <summary>Adds the new extents to the point, and gives its time to the topics that are whole.</summary>
    public async Task RunAsync(BackupPoint point, MetadataImage image)
    {
        var byLeader =
            from topic in point.Topics
            where topic.Problem.Length == 0
            from led in topic.Partitions.Where(IsBehind).GroupBy(saved => image.Topics[topic.Name].Partitions[saved.Index].Leader)
            group new Turn(topic, [.. led]) by led.Key;
        await byLeader.ForEachAsync(int.MaxValue, turns => CopyAllAsync(turns.Key, [.. turns]));
        await point.Topics.Where(topic => topic.Problem.Length == 0).ForEachAsync(StepSender.StepsAtOnce, ShortenAsync);
        foreach (var topic in point.Topics.Where(topic => topic.Problem.Length == 0 && !topic.Partitions.Exists(IsBehind)))
            topic.TimeMs = point.TimeMs;
    }

    private static bool IsBehind(SavedPartition saved) => saved.CopiedOffset < saved.EndOffset;

    private async Task CopyAllAsync(NodeId leader, List<Turn> turns)
    {
        var failures = new ConcurrentStack<string>();
        do
        {
            await turns.ForEachAsync(StepSender.StepsAtOnce, turn => TryCopyAsync(leader, turn, failures));
            turns.RemoveAll(turn => turn.Partitions.Count == 0 || turn.Topic.Problem.Length > 0);
            // Several packs of a large topic travel at a time.
            if (turns.Count < StepSender.StepsAtOnce)
                turns =
                [
                    .. turns.SelectMany(
                        turn => turn.Partitions.Chunk((turn.Partitions.Count + 1) / 2),
                        (turn, half) => new Turn(turn.Topic, [.. half])
                    ),
                ];
        } while (turns.Count > 0 && node.Time.MonotonicMs() < _deadlineMs && term.Address == node.Address);
    }

    private async Task TryCopyAsync(NodeId leader, Turn turn, ConcurrentStack<string> failures)
    {
        if (failures.Count >= FailuresMax && failures.TryPeek(out var last))
        {
            turn.Topic.Problem = last;
            return;
        }

        var startedAt = node.Time.GetTimestamp();
        try
        {
            await CopyAsync(leader, turn);
            failures.Clear();
        }
        catch (Exception e) when (BackupContext.IsExpected(e))
        {
            turn.Topic.Problem =
                e is InvalidDataException ? $"broker {leader} has written a pack, but for broker {node.Self} {e.Message}" : e.Message;
            if (node.Time.GetElapsedTime(startedAt) >= SlowFailureMin)
                failures.Push(turn.Topic.Problem);
        }
    }

    private async Task CopyAsync(NodeId leader, Turn turn)
    {
        var request = new CopyPackRequest
        {
            Address = term.Address,
            BackupId = term.Archive.Id,
            Pack = NextName("pack"),
            BytesMax = (int)Math.Min(PackBytesMax, node.Config.BackupMaxBytesPerSecond),
            Topic = turn.Topic.Name,
            TopicId = turn.Topic.Id,
            Partitions = turn.Partitions,
        };
        var copied = await steps.SendAsync(leader, RpcCalls.CopyPack, request);
        if (copied.Extents.FindLast(extent => extent.LengthBytes > 0) is { } last)
            await term.Archive.ConfirmAsync(copied.TopicId, last);
        lock (turn.Topic.Extents)
        {
            turn.Topic.Extents.AddRange(copied.Extents);
            copied.Partitions.ForEach(saved => turn.Topic.Partitions[saved.Index] = saved);
        }

        turn.Partitions.Clear();
        turn.Partitions.AddRange(copied.Partitions.Where(IsBehind));
        await pacer.PayAsync(copied.Extents.Sum(extent => extent.LengthBytes), node.Stopping);
    }

    private async Task ShortenAsync(SavedTopic topic)
    {
        try
        {
            await new ExtentIndex(term.Archive, topic).ShortenAsync(NextName("index"));
        }
        catch (InvalidDataException e)
        {
            // The next round copies the topic again.
            (topic.Problem, topic.Partitions, topic.Indexes, topic.Extents) = (e.Message, [], [], []);
        }
    }

    private string NextName(string ending) => $"{round}-{Interlocked.Increment(ref _objectCount)}.{ending}";

    private sealed record Turn(SavedTopic Topic, List<SavedPartition> Partitions);
}
