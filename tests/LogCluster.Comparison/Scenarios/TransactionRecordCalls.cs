using LogCluster.Core.Wire;
using LogCluster.Protocol;
using static LogCluster.Comparison.Scenarios.TransactionRequests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// Produce in transactions, and WriteTxnMarkers. Each subject has a partition of its own, because its producers are compared, too.
/// </summary>
internal static class TransactionRecordCalls
{
    private const string Records = "transacted-records";
    private const string Marked = "marked";

    /// <summary>Retention would delete older records at its next check, which each broker makes at another moment.</summary>
    private static readonly long RecentMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    public static void Add(CallList calls)
    {
        calls.Add("the topics of the records below", 7, Requests.Create(Requests.NewTopic(Records, 20), Requests.NewTopic(Marked, 20)));
        calls.Add("their ends", 11, EndOf(Records, 19));
        calls.Add("their ends", 11, EndOf(Marked, 19));
        EachVersion(calls);
        Refused(calls);
        Late(calls);
        Markers(calls);
        OldMarkers(calls);
    }

    private static void EachVersion(CallList calls)
    {
        for (short version = 10; version <= ProduceVersion; version++)
        {
            var (id, partition) = ($"produces {version}", version - 10);
            calls.AddProducer(id);
            calls.Add("a partition that was not added", version, peer => Produce(peer, id, Records, partition));
            calls.Add("the partition", AddVersion, peer => AddPartitions(peer, id, (Records, [partition])));
            calls.Add("a partition that was added", version, peer => Produce(peer, id, Records, partition));
            calls.Add("the same again", version, peer => Produce(peer, id, Records, partition));
            calls.Add("the next", version, peer => Produce(peer, id, Records, partition, sequence: 1));
            calls.Add("a gap", version, peer => Produce(peer, id, Records, partition, sequence: 7));
            calls.Add("its producer", 0, Producers(Records, partition));
        }

        calls.AddProducer("by id");
        calls.Add("by the id of the topic", 13, peer =>
            Produce(peer, "by id", "", 3).With(request => request.TopicData[0].TopicId = peer.TopicId(Records))
        );
    }

    private static void Refused(CallList calls)
    {
        const string Id = "careless";
        calls.AddProducer(Id);
        calls.AddProducer("other");
        foreach (var version in new[] { OldProduceVersion, ProduceVersion })
        {
            calls.Add("no transactional id", version, peer =>
                Produce(peer, Id, Records, 4).With(request => request.TransactionalId = null)
            );
            calls.Add("an empty transactional id", version, peer =>
                Produce(peer, Id, Records, 4).With(request => request.TransactionalId = "")
            );
            calls.Add("an unknown transactional id", version, peer =>
                Produce(peer, Id, Records, 4).With(request => request.TransactionalId = "nobody's")
            );
            calls.Add("the transactional id of another producer", version, peer =>
                Produce(peer, Id, Records, 4).With(request => request.TransactionalId = "other")
            );
            calls.Add("an epoch too high", version, peer => Produce(peer, Id, Records, 4, epochsLater: 1));
            calls.Add("an epoch too low", version, peer => Produce(peer, Id, Records, 4, epochsLater: -1));
            calls.Add("two producers", version, peer =>
                Produce(peer, Id, Records, 4)
                    .With(request => request.TopicData[0].PartitionData.Add(Part(5, Batch(IdOf(peer, "other"), 0, 0))))
            );
            calls.Add("a partition that does not exist", version, peer => Produce(peer, Id, Records, 99));
            calls.Add("a topic that does not exist", version, peer => Produce(peer, Id, "missing", 0));
        }

        calls.Add("after those", 0, Describe(Id, "other"));
        calls.Add("one acknowledgement", ProduceVersion, peer => Produce(peer, Id, Records, 6).With(request => request.Acks = 1));
        calls.Add("no transactional id in a transaction", ProduceVersion, peer =>
            Produce(peer, Id, Records, 6, sequence: 1).With(request => request.TransactionalId = null)
        );
        calls.Add("no transactional id, and another partition", ProduceVersion, peer => Produce(peer, Id, Records, 7)
                .With(request =>
                {
                    request.TransactionalId = null;
                    request.TopicData[0].PartitionData.Add(Part(8, Requests.Batch(1, RecentMs)));
                }));
        calls.Add("a record outside of the transaction", ProduceVersion, peer =>
            Produce(peer, Id, Records, 6)
                .With(request =>
                    request.TopicData[0].PartitionData = [Part(6, Batch(IdOf(peer, Id), EpochOf(peer, Id), 1, isTransactional: false))]
                )
        );
        calls.Add("a record outside of transactions, with a transactional id", ProduceVersion, peer =>
            Produce(peer, Id, Records, 9).With(request => request.TopicData[0].PartitionData = [Part(9, Requests.Batch(1, RecentMs))])
        );
        calls.Add("the end for all", 11, EndOf(Records, 6));
        calls.Add("the end for consumers of committed records", 11, EndOf(Records, 6, isCommitted: true));
        calls.Add("the end of the transaction", EndVersion, peer => End(peer, Id, isCommit: true), Ended(Id));
        calls.AddEnd(Id);
        calls.Add("the end for consumers of committed records after that", 11, EndOf(Records, 6, isCommitted: true));
    }

    private static void Late(CallList calls)
    {
        foreach (var (version, end, partition) in new[] { (OldProduceVersion, OldEndVersion, 10), (ProduceVersion, EndVersion, 11) })
        {
            var id = $"late {version}";
            calls.AddProducer(id);
            calls.Add("its partition", AddVersion, peer => AddPartitions(peer, id, (Records, [partition, partition + 2])));
            calls.Add("its record", version, peer => Produce(peer, id, Records, partition));
            calls.Add("the end", end, peer => End(peer, id, isCommit: false));
            calls.AddEnd(id);
            calls.Add("a record after the end", version, peer => Produce(peer, id, Records, partition, sequence: 1));
            calls.Add("the first record again, after the end", version, peer => Produce(peer, id, Records, partition));
            calls.Add("the first record in a partition, after the end", version, peer => Produce(peer, id, Records, partition + 2));
            calls.Add("its producers", 0, Producers(Records, partition, partition + 2));
        }
    }

    private static void Markers(CallList calls)
    {
        var partition = 0;
        for (short version = 1; version <= 2; version++)
        {
            foreach (sbyte transactions in new sbyte[] { 0, 2 })
            {
                var at = partition++;
                var what = $"markers of transactions of version {transactions}";
                calls.Add(what, version, Mark(transactions, at, epoch: 5));
                calls.Add($"{what}, again", version, Mark(transactions, at, epoch: 5));
                calls.Add($"{what}, an older epoch", version, Mark(transactions, at, epoch: 4));
                calls.Add($"{what}, an older coordinator", version, Mark(transactions, at, epoch: 6, coordinator: 1));
                calls.Add($"{what}, an older coordinator again", version, Mark(transactions, at, epoch: 5, coordinator: 1));
                calls.Add($"{what}, the next epoch", version, Mark(transactions, at, epoch: 6));
                calls.Add(
                    $"{what}, the other outcome",
                    version,
                    Mark(transactions, at, epoch: 6).With(request => request.Markers[0].TransactionResult = false)
                );
                calls.Add($"{what}, their producer", 0, Producers(Marked, at));
            }

            calls.Add("markers for a partition that does not exist", version, Mark(0, 99, epoch: 5));
            calls.Add(
                "markers for a topic that does not exist",
                version,
                Mark(0, 0, epoch: 5).With(request => request.Markers[0].Topics[0].Name = "missing")
            );
            calls.Add("no markers", version, new WriteTxnMarkersRequest());
            calls.Add("markers for no partition", version, Mark(0, 0, epoch: 5).With(request => request.Markers[0].Topics = []));
            calls.Add(
                "a marker for offsets of groups",
                version,
                Mark(0, 0, epoch: 5).With(request => request.Markers[0].Topics[0].Name = "__consumer_offsets")
            );
        }
    }

    /// <summary>Markers for an open transaction, which did not come from its coordinator.</summary>
    private static void OldMarkers(CallList calls)
    {
        foreach (
            var (version, transactions, partition) in new (short, sbyte, int)[] { (OldProduceVersion, 0, 10), (ProduceVersion, 2, 11) }
        )
        {
            foreach (var epochsLater in new[] { 0, 1 })
            {
                var (id, at) = ($"marked {version} {epochsLater}", partition + (2 * epochsLater));
                calls.AddProducer(id);
                calls.Add("its partition", AddVersion, peer => AddPartitions(peer, id, (Marked, [at])));
                calls.Add("its record", version, peer => Produce(peer, id, Marked, at));
                calls.Add($"a marker {epochsLater} epochs later", 2, peer =>
                    Mark(transactions, at, EpochOf(peer, id, epochsLater)).With(request => request.Markers[0].ProducerId = IdOf(peer, id))
                );
                calls.Add("the producer after the marker", 0, Producers(Marked, at));
            }
        }
    }

    private static WriteTxnMarkersRequest Mark(sbyte transactions, int partition, short epoch, int coordinator = 3) =>
        new()
        {
            Markers =
            [
                new()
                {
                    ProducerId = 900_000,
                    ProducerEpoch = epoch,
                    TransactionResult = true,
                    CoordinatorEpoch = coordinator,
                    TransactionVersion = transactions,
                    Topics = [new() { Name = Marked, PartitionIndexes = [partition] }],
                },
            ],
        };

    private static ProduceRequest.PartitionProduceData Part(int index, byte[] batch) =>
        new() { Index = index, Records = new RecordData(batch) };

    private static DescribeProducersRequest Producers(string topic, params int[] partitions) =>
        new() { Topics = [new() { Name = topic, PartitionIndexes = [.. partitions] }] };
}
