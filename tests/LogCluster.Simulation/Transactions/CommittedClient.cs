using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// A client that reads as a read_committed consumer does: up to the last stable offset, without the records of aborted transactions, and no
/// offsets of open ones.
/// </summary>
internal abstract class CommittedClient(ClusterWorkload workload, TransactionLedger ledger, string name) : CoordinatorClient(workload, name)
{
    private const short FetchVersion = 17;
    private const short FetchOffsetsVersion = 9;
    private const sbyte ReadCommitted = 1;

    protected TransactionLedger Ledger => ledger;

    protected IReadOnlyList<PartitionHistory> Partitions => History.Topics[0].Partitions;

    /// <summary>
    /// The committed offset of a group, as a consumer reads it that must not see open transactions (KIP-447). Null if the coordinator does
    /// not return it.
    /// </summary>
    protected async Task<long?> FetchOffsetAsync(string group)
    {
        var sent = Workload.World.Now;
        var request = new OffsetFetchRequest
        {
            RequireStable = true,
            Groups = [new() { GroupId = group, Topics = [new() { Name = TransactionPlan.Topic, PartitionIndexes = [0] }] }],
        };
        var response = await AskAsync(GroupType, group, request, FetchOffsetsVersion);
        if (response is not { Groups: [{ ErrorCode: ErrorCode.None, Topics: [{ Partitions: [{ ErrorCode: ErrorCode.None } only] }] }] })
        {
            ForgetCoordinators();
            return null;
        }

        // A coordinator that does not know yet that it was replaced may miss later commits.
        var isOutdated = HasOutdatedCoordinator(group);
        ledger.Offsets.OnRead(group, only.CommittedOffset, isOutdated ? TimeSpan.Zero : sent);
        return only.CommittedOffset;
    }

    /// <summary>Fetches once; null if the node does not respond, or not with records.</summary>
    protected async Task<CommittedRead?> ReadAsync(int node, PartitionHistory partition, long offset)
    {
        var request = new FetchRequest
        {
            MinBytes = 1,
            MaxBytes = 1 << 20,
            IsolationLevel = ReadCommitted,
            SessionEpoch = -1,
            Topics =
            [
                new()
                {
                    TopicId = partition.Topic.Id,
                    Partitions =
                    [
                        new()
                        {
                            Partition = partition.Index,
                            CurrentLeaderEpoch = -1,
                            FetchOffset = offset,
                            PartitionMaxBytes = 8_000,
                        },
                    ],
                },
            ],
        };
        try
        {
            using var response = await CallAsync(node, request, FetchVersion, RequestTimeout);
            var data = FetchedData.Of(response.Body);
            return data.ErrorCode == ErrorCode.None ? Read(partition, data, offset) : null;
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>
    /// Skips what belongs to aborted transactions: the records of a producer from the first offset in the response to its marker (KIP-98).
    /// </summary>
    private CommittedRead Read(PartitionHistory partition, FetchedData data, long from)
    {
        var upcoming = new Queue<FetchResponse.AbortedTransaction>(data.Aborted.OrderBy(transaction => transaction.FirstOffset));
        var aborted = new HashSet<long>();
        var found = new List<(long Element, SentTransaction Transaction)>();
        var next = from;
        var batches = new RecordBatchEnumerator(data.Bytes);
        while (batches.MoveNext())
        {
            var batch = batches.Current;
            var header = batch.Header;
            if (next == from ? header.BaseOffset > next || header.LastOffset < next : header.BaseOffset != next)
                throw History.Fail(
                    $"{partition}: a fetch from {from} has a batch {header.BaseOffset}-{header.LastOffset} where offset {next} is next"
                );
            if (header.LastOffset >= data.LastStableOffset)
                throw History.Fail(
                    $"{partition}: the batch {header.BaseOffset}-{header.LastOffset} is above the last stable offset "
                        + $"{data.LastStableOffset}"
                );
            while (upcoming.TryPeek(out var transaction) && transaction.FirstOffset <= header.LastOffset)
                aborted.Add(upcoming.Dequeue().ProducerId);
            if (header.IsControl && IsAbort(batch))
                aborted.Remove(header.ProducerId);
            else if (!header.IsControl && !aborted.Contains(header.ProducerId))
                ReadRecords(partition, batch, from, found);
            next = header.NextOffset;
        }

        return new CommittedRead(next, data.HighWatermark, data.LastStableOffset, found);
    }

    private static bool IsAbort(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        return records.MoveNext() && EndTransactionMarker.TryRead(records.Current, out var marker) && !marker.IsCommit;
    }

    private void ReadRecords(
        PartitionHistory partition,
        in RecordBatchView batch,
        long from,
        List<(long Element, SentTransaction Transaction)> found
    )
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (record.Offset < from)
                continue;
            if (!RecordStamp.TryRead(record.Value.Span, out var stamp) || stamp.Partition != partition.Index)
                throw History.Fail($"{partition}: the record at {record.Offset} has a value that no producer sent here");
            found.Add((stamp.Id, ledger.OnRead(partition, record.Offset, stamp.Id)));
        }
    }
}

/// <summary>What a read_committed consumer got from one fetch.</summary>
/// <param name="Next">The next offset to fetch.</param>
internal sealed record CommittedRead(
    long Next,
    long HighWatermark,
    long LastStableOffset,
    IReadOnlyList<(long Element, SentTransaction Transaction)> Elements
);

/// <summary>Reads all partitions, from leaders and followers, and sometimes again from an earlier offset.</summary>
internal sealed class CommittedReader(ClusterWorkload workload, TransactionLedger ledger, string name)
    : CommittedClient(workload, ledger, name)
{
    private const int PauseMsMax = 400;

    protected override async Task RunAsync()
    {
        var positions = new long[Partitions.Count];
        while (!Workload.IsEnding)
        {
            var partition = Partitions[Random.Next(Partitions.Count)];
            if (await FindAsync(partition) is { } placement)
            {
                var node = Random.Next(3) == 0 ? placement.Replicas[Random.Next(placement.Replicas.Count)] : placement.Leader;
                if (await ReadAsync(node, partition, positions[partition.Index]) is { } read)
                    positions[partition.Index] = Random.Next(10) == 0 ? Random.NextInt64(read.Next + 1) : read.Next;
                else
                    ForgetLeader(partition);
            }

            await Delay(Random.Next(PauseMsMax));
        }
    }
}
