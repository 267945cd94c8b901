using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Backups;

/// <summary>Restores the restore point of a time, and checks it against the <see cref="BackupLedger"/> when the faults are over.</summary>
internal sealed class RestoreChecker(ClusterWorkload workload, BackupLedger ledger, long atMs) : PointWaiter(workload, "checker")
{
    protected override async Task RunAsync()
    {
        await RestoreAsync();
        await OperateAsync(RpcCalls.ResumeRestoredTopics, new() { Topics = [.. Cluster.Truth.Newest.Topics.Keys] });
        while (!Shared.IsEnding)
            await Delay(100);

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

        var position = await FetchPositionAsync();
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
        // The restored cluster has a backup of its own.
        await base.RunAsync();
    }

    private static int NumberOf(TextRecord record) => int.Parse(record.Value);

    private void Expect(IEnumerable<int> wanted, IEnumerable<int> found, string where)
    {
        if (wanted.Except(found).ToList() is [var first, ..])
            throw World.Fail($"the restore lacks number {first} {where}");
    }

    /// <summary>The rate makes it last through the faults.</summary>
    private async Task RestoreAsync()
    {
        var request = new RestoreRequest
        {
            Scope = RestoreScope.All,
            Address = BackupScenario.Address,
            AtMs = atMs,
            BytesPerSecond = Random.Next(10_000, 100_000),
        };
        BackupResponse.RestoreReport? report = null;
        for (; report is not { IsRunning: false, Problem: "" }; await Delay(200))
            report = (
                report is { IsRunning: true }
                    ? await OperateAsync(RpcCalls.DescribeRestore)
                    : await OperateAsync(RpcCalls.StartRestore, request)
            ).Restore;
        if (report.TimeMs != atMs)
            throw World.Fail($"the restore has taken the point of {report.TimeMs} for {atMs}");
        if (report.Items.Find(item => item.State != RestoreState.Restored) is { } missing)
            throw World.Fail($"{missing.Name} is {missing.State}: {missing.Problem}");
        if (report.Differences is [var difference, ..])
            throw World.Fail(difference);
    }

    private async Task<int> FetchPositionAsync()
    {
        var request = new OffsetFetchRequest { Groups = [new() { GroupId = BackupLedger.Group, Topics = null }] };
        for (; ; ForgetCoordinators(), await Delay(100))
        {
            if (await AskAsync(GroupType, BackupLedger.Group, request, version: 8) is { Groups: [{ ErrorCode: ErrorCode.None } group] })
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
