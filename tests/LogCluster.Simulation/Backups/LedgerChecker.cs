using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Backups;

/// <summary>
/// Checks that a cluster has everything that the <see cref="BackupLedger"/> acknowledged before a time. It drains the queues.
/// </summary>
internal class LedgerChecker(ClusterWorkload workload, BackupLedger ledger, long atMs) : AmqpActor(workload, "checker")
{
    /// <summary>The numbers of events and of committed copies that the check has found.</summary>
    public (int Events, int Copies) Counts { get; private set; }

    protected override async Task RunAsync()
    {
        var events = await ReadAllAsync(BackupLedger.Events);
        Expect(
            ledger.Before(BackupLedger.Events, atMs),
            events.Where(record => record.Value == $"{record.Offset}").Select(NumberOf),
            "at its offset"
        );
        var latest = (await ReadAllAsync(BackupLedger.Latest)).Select(NumberOf).ToLookup(number => number % BackupLedger.KeyCount);
        var written = ledger.Before(BackupLedger.Latest, atMs);
        Expect(
            written,
            written.Where(number => latest[number % BackupLedger.KeyCount].LastOrDefault(-1) >= number),
            "or a later one for its key"
        );

        var position = await FetchPositionAsync(BackupLedger.Group);
        Expect(ledger.Before(BackupLedger.Copies, atMs), Enumerable.Range(0, position), "below the position of the group");
        Expect(Enumerable.Range(0, position), events.Select(NumberOf), "although the group has passed it");
        foreach (var id in PartitionsOf(BackupLedger.Copies))
        {
            var copies = await ReadCommittedAsync(id);
            Expect(Enumerable.Range(0, position), copies, $"in {BackupLedger.Copies}-{id.Partition}");
            Expect(copies, Enumerable.Range(0, position), "in the committed offset, although its copy is committed");
        }

        await DrainAsync(BackupLedger.Dead);
        await DrainAsync(BackupLedger.Due);
        Counts = (events.Count, position);
    }

    private static int NumberOf(TextRecord record) => int.Parse(record.Value);

    private void Expect(IEnumerable<int> wanted, IEnumerable<int> found, string where)
    {
        if (wanted.Except(found).ToList() is [var first, ..])
            throw World.Fail($"the cluster lacks number {first} {where}");
    }

    /// <summary>Returns the committed offset of a group; 0 without one.</summary>
    protected async Task<int> FetchPositionAsync(string groupId)
    {
        var request = new OffsetFetchRequest { Groups = [new() { GroupId = groupId, Topics = null }] };
        for (; ; ForgetCoordinators(), await Delay(100))
        {
            if (await AskAsync(GroupType, groupId, request, version: 8) is { Groups: [{ ErrorCode: ErrorCode.None } group] })
                return (int)(group.Topics.SingleOrDefault()?.Partitions[0].CommittedOffset ?? 0);
        }
    }

    private async Task<List<int>> ReadCommittedAsync(TopicIdPartition id)
    {
        var numbers = new List<int>();
        var wanted = new FetchRequest.FetchPartition { Partition = id.Partition, PartitionMaxBytes = 1 << 20 };
        var request = new FetchRequest { IsolationLevel = 1, Topics = [new() { TopicId = id.TopicId, Partitions = [wanted] }] };
        for (FetchedData data = new(ErrorCode.None, 1, []); wanted.FetchOffset < data.HighWatermark; )
        {
            await RepeatAsync(() => LeaderOf(id), request, version: 13, response => (data = FetchedData.Of(response)).ErrorCode);
            if (data.LastStableOffset < data.HighWatermark)
                throw World.Fail($"a transaction is open at offset {data.LastStableOffset}");
            var aborted = new AbortedBatches(data.Aborted.Select(one => (one.ProducerId, one.FirstOffset)));
            foreach (var batch in new RecordBatchEnumerator(data.Bytes))
            {
                numbers.AddRange(aborted.Hides(batch) ? [] : TextRecord.Read(batch.Bytes).Select(NumberOf));
                wanted.FetchOffset = batch.Header.NextOffset;
            }
        }

        return numbers.Contains(-1) ? throw World.Fail("an aborted record is visible") : numbers;
    }

    private async Task DrainAsync(string queue)
    {
        var (wanted, found) = (ledger.Before(queue, atMs), new List<int>());
        for (var end = World.Now + ProgressMax; World.Now < end && wanted.Except(found).Any(); await Delay(500))
            await RepeatAsync(async channel => found.AddRange((await channel.DrainAsync(queue)).Select(int.Parse)));
        Expect(wanted, found, $"in the queue {queue}");
    }
}
