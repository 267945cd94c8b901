using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.Node.Replication;

/// <summary>
/// Repairs a follower's corrupt segments with records from its leader. Only one caller may use it at a time. Disposing aborts a running
/// repair.
/// </summary>
internal sealed class DamageRepair(NodeId self, ImageBrokers brokers, FetcherSettings settings, IDialer dialer, TimeProvider time)
    : IDisposable
{
    /// <summary>
    /// The number of empty fetches after which the leader is assumed to lack the records. A leader commits records within one follower
    /// fetch.
    /// </summary>
    private const int EmptyFetchesMax = 10;

    private readonly PeerClient _client = new(dialer, $"broker-{self}-repair", time);

    private long WallClockMs => time.WallClockMs();

    /// <summary>Repairs all currently known corruption in a partition's log.</summary>
    public async Task<RepairOutcome> RunAsync(Partition partition)
    {
        try
        {
            while (partition.Faults.Damage is { } damage)
            {
                using var repair = SegmentRepair.Begin(partition.Log, damage.Offset, WallClockMs);
                var outcome = repair is null ? RepairOutcome.Impossible : await CopyAsync(partition, repair);
                if (outcome != RepairOutcome.Done)
                    return outcome;
                if (!repair!.TryFinish())
                    return RepairOutcome.Impossible;
                partition.Faults.OnRepaired(damage);
            }

            return RepairOutcome.Done;
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            return RepairOutcome.Postponed;
        }
    }

    private async Task<RepairOutcome> CopyAsync(Partition partition, SegmentRepair repair)
    {
        var leadership = partition.Leadership;
        var source = new ReplicaSource(self, leadership.Leader, brokers, settings, _client);
        for (var empty = 0; !partition.Faults.IsComplete(repair); )
        {
            using var response = await source.FetchCommittedAsync(
                partition.TopicId,
                partition.TopicPartition.Partition,
                leadership.Epoch,
                repair.NextOffset
            );
            var answer = response.Body.Responses is [{ Partitions: [var only] }] ? only : null;
            // The leader has deleted these records, or never had them.
            if (answer?.ErrorCode == ErrorCode.OffsetOutOfRange)
                return RepairOutcome.Impossible;
            if (answer?.ErrorCode != ErrorCode.None)
                return RepairOutcome.Postponed;
            var before = repair.NextOffset;
            if (!repair.TryAppend(answer.Records.Memory.Span))
                return RepairOutcome.Impossible;
            if (repair.NextOffset > before)
                empty = 0;
            else if (answer.Records.Length > 0)
                return RepairOutcome.Postponed;
            else if (++empty > EmptyFetchesMax)
                return RepairOutcome.Impossible;
        }

        return RepairOutcome.Done;
    }

    public void Dispose() => _client.Dispose();
}

internal enum RepairOutcome
{
    Done,

    /// <summary>The leader did not respond, or its copy of these records is damaged, too.</summary>
    Postponed,

    /// <summary>The logs differ, for example after compaction, so the whole replica must be recopied.</summary>
    Impossible,
}
