using System.Text.Json;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Golden;
using LogCluster.Golden.Batches;
using LogCluster.Golden.DataDirectories;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Reloads;
using LogCluster.StateMachines;
using LogCluster.Storage;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>Transactions in data directories that Kafka wrote: we read them like Kafka, and write the same records.</summary>
public sealed class GoldenTransactionsTests
{
    private const string Topic = "__transaction_state";

    private static OpenedArchive Open(string archive, string expected)
    {
        var folder = Path.Combine(GoldenFiles.Root, "datadirs");
        return new OpenedArchive(Path.Combine(folder, $"{archive}.tar.gz"), Path.Combine(folder, expected));
    }

    [Theory]
    [InlineData("single/single", "single/expected")]
    [InlineData("killed/killed", "killed/expected/killed")]
    [InlineData("cluster/cluster", "cluster/expected/cluster")]
    public void Transactions_written_by_kafka_are_loaded(string archive, string expected)
    {
        using var opened = Open(archive, expected);
        var shards = GoldenShards.Load(opened, Topic, () =>
            new TransactionStateMachine(0, LeaderEpoch.None, new TransactionSettings(), new ReplayContext(failure => throw failure), _ =>
            { })
        );
        Assert.All(shards.Index(), shard =>
            Assert.All(shard.Item.Table.All, entry =>
                Assert.Equal(shard.Index, KeyPartitioner.PartitionOf(entry.Transaction.Id, shards.Count))
            )
        );
        Assert.Equal(
            opened.Expected("transactions").Select(Line).Order(StringComparer.Ordinal),
            shards.SelectMany(shard => shard.Table.All).Select(entry => Line(entry.Transaction)).Order(StringComparer.Ordinal)
        );
    }

    private static string Line(JsonElement reported) =>
        $"{reported.Text("transactionalId")} {reported.Text("state")} {reported.GetProperty("producerId")} "
        + $"{reported.GetProperty("producerEpoch")} {reported.GetProperty("timeoutMs")} "
        + $"{OpenedArchive.Number(reported, "startTimeMs") ?? -1} "
        + string.Join(
            ',',
            reported.GetProperty("partitions").EnumerateArray().Select(partition => partition.GetString()).Order(StringComparer.Ordinal)
        );

    private static string Line(Transaction transaction) =>
        $"{transaction.Id} {transaction.State} {transaction.ProducerId} {transaction.ProducerEpoch} {transaction.TimeoutMs} "
        + $"{transaction.StartedMs} "
        + $"{string.Join(',', transaction.Partitions.Select(partition => partition.ToString()).Order(StringComparer.Ordinal))}";

    [Theory]
    [InlineData("single/single", "single/expected")]
    [InlineData("killed/killed", "killed/expected/killed")]
    [InlineData("cluster/cluster", "cluster/expected/cluster")]
    public void The_same_state_has_the_same_bytes(string archive, string expected)
    {
        using var opened = Open(archive, expected);
        Assert.All(Read(opened), record =>
        {
            var written = TransactionRecords.Of(record.Transaction, record.HasTags);
            Assert.Equal(record.Key, written.Key!.Value.ToArray());
            Assert.Equal(Sorted(record.Value), written.Value!.Value.ToArray());
        });
    }

    /// <summary>Kafka writes partitions in no particular order.</summary>
    private static byte[] Sorted(byte[] bytes)
    {
        var reader = new WireReader(bytes);
        var value = VersionPrefix.Read<TransactionLogValue>(ref reader, out var version);
        value.TransactionPartitions?.Sort((left, right) => string.CompareOrdinal(left.Topic, right.Topic));
        value.TransactionPartitions?.ForEach(topic => topic.PartitionIds.Sort());
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, value, version);
        return writer.WrittenSpan.ToArray();
    }

    /// <summary>From each state that Kafka recorded, the same request leads to the state that Kafka recorded next.</summary>
    [Theory]
    [InlineData("single/single", "single/expected")]
    [InlineData("killed/killed", "killed/expected/killed")]
    public void The_same_requests_lead_to_the_same_states(string archive, string expected)
    {
        using var opened = Open(archive, expected);
        // For a transaction without partitions, Kafka also records the decision, although nothing is left to do.
        var records = Read(opened).Where(record => !record.Transaction.IsEnding || !record.Transaction.Partitions.IsEmpty);
        var steps = records
            .GroupBy(record => record.Transaction.Id)
            .SelectMany(ofId => ofId.Zip(ofId.Skip(1)))
            .DistinctBy(step => (Change(step.First), Change(step.Second)));
        Assert.All(steps, step => Assert.Equal(Outline(step.Second.Transaction), Outline(Next(step.First.Transaction, step.Second))));

        static (TransactionState, int, short, bool) Change(GoldenRecord record) =>
            (record.Transaction.State, record.Transaction.Partitions.Count, record.Transaction.ClientVersion, record.HasTags);
    }

    /// <summary>Everything but the times, which are those of the test.</summary>
    private static string Outline(Transaction transaction) =>
        $"{transaction.State} {transaction.ProducerId} {transaction.PreviousProducerId} {transaction.NextProducerId} "
        + $"{transaction.ProducerEpoch} {transaction.TimeoutMs} "
        + $"{transaction.ClientVersion} {string.Join(',', transaction.Partitions)} {(transaction.StartedMs < 0 ? "idle" : "started")}";

    /// <summary>Sends the request that led to the next state.</summary>
    private static Transaction Next(Transaction current, GoldenRecord next)
    {
        var transactions = new TransactionFixture(new TransactionSettings { TimeoutMsMax = int.MaxValue })
        {
            MarksAtOnce = false,
            Version = next.HasTags ? (short)2 : (short)0,
        };
        var producer = new TransactionalProducer(current.Id, current.ProducerId, current.ProducerEpoch);
        transactions.Load(current with { StartedMs = current.StartedMs < 0 ? -1 : transactions.NowMs, UpdatedMs = transactions.NowMs });
        var hasOwnEpoch = next.Transaction.ClientVersion == Transaction.OwnEpochVersion;
        switch (next.Transaction.State)
        {
            case TransactionState.Empty:
                transactions.Init(id: current.Id, timeoutMs: next.Transaction.TimeoutMs);
                break;
            case TransactionState.Ongoing:
                transactions.Call(coordinator =>
                    coordinator.AddPartitionsAsync(producer, next.Transaction.Partitions, hasOwnEpoch, waits: false)
                );
                break;
            case TransactionState.PrepareAbort when !hasOwnEpoch && next.Transaction.ProducerEpoch > current.ProducerEpoch:
                // Another producer came.
                _ = transactions.BeginInit(id: current.Id);
                break;
            case TransactionState.CompleteAbort when !current.IsEnding:
            case TransactionState.PrepareCommit or TransactionState.PrepareAbort:
                transactions.End(producer, next.Transaction.IsCommitting, hasOwnEpoch);
                break;
            default:
                transactions.Call(coordinator => coordinator.OnMarkersWrittenAsync(transactions.Sent.Single(), current.Partitions));
                break;
        }

        return transactions.Last();
    }

    private sealed record GoldenRecord(byte[] Key, byte[] Value, Transaction Transaction)
    {
        public bool HasTags => Value[1] > 0;
    }

    private static List<GoldenRecord> Read(OpenedArchive archive)
    {
        var found = new List<GoldenRecord>();
        foreach (var line in archive.Partitions.Where(line => OpenedArchive.PartitionOf(line).Topic == Topic))
        {
            var log = archive.FindLeader(OpenedArchive.PartitionOf(line))!;
            using var cursor = new LogCursor(log, log.LogStartOffset);
            while (cursor.MoveNext())
            {
                using var records = new RecordReader(cursor.View);
                while (records.MoveNext())
                {
                    var (key, value) = (records.Current.Key.ToArray()!, records.Current.Value.ToArray());
                    if (value is not null)
                        found.Add(
                            new GoldenRecord(
                                key,
                                value,
                                TransactionRecords.Read(new AppliedRecord(records.Current.Offset, 0, key, value)).Transaction!
                            )
                        );
                }
            }
        }

        Assert.NotEmpty(found);
        return found;
    }
}
