using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Versions;

/// <summary>AddOffsetsToTxn 0-4, TxnOffsetCommit 0-5, WriteTxnMarkers 1-2, DescribeTransactions 0, ListTransactions 0-2.</summary>
public sealed class TransactionOffsetsVersionsTests
{
    private static TestBroker Start() => new(("transaction.state.log.num.partitions", "3"), ("offsets.topic.num.partitions", "3"));

    [Theory]
    [ReleasedVersions(ApiKey.AddOffsetsToTxn)]
    public void Offsets_of_a_group_are_added(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            async Task Expect(ErrorCode expected, TransactionalProducer producer) =>
                Assert.Equal(
                    expected,
                    (
                        await connection.CallAsync(
                            new AddOffsetsToTxnRequest
                            {
                                TransactionalId = producer.TransactionalId,
                                ProducerId = producer.ProducerId,
                                ProducerEpoch = producer.ProducerEpoch,
                                GroupId = "g",
                            },
                            version
                        )
                    ).ErrorCode
                );

            var producer = await connection.InitAsync("tx");
            // No client has looked for the coordinator of a group yet.
            await Expect(ErrorCode.None, producer);
            Assert.Equal("Ongoing", await connection.StateAsync("tx"));
            await Expect(version < 2 ? ErrorCode.InvalidProducerEpoch : ErrorCode.ProducerFenced, producer with { ProducerEpoch = 3 });
            await Expect(ErrorCode.InvalidProducerIdMapping, producer with { TransactionalId = "other" });
            await Expect(ErrorCode.InvalidRequest, producer with { TransactionalId = "" });
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.TxnOffsetCommit)]
    public void Offsets_count_after_the_commit(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            var id = await connection.CreateTopicAsync("t");
            async Task<ErrorCode> CommitAsync(TransactionalProducer sender, string topic = "t", string group = "g")
            {
                var request = Commit(sender, group, topic, 7);
                request.Topics[0].TopicId = topic == "t" ? id : Uuid.Random(new Random(1));
                return (await connection.CallAsync(request, version)).Topics[0].Partitions[0].ErrorCode;
            }

            var producer = await connection.InitAsync("tx");
            Assert.Equal(ErrorCode.NotCoordinator, await CommitAsync(producer));
            await connection.FindCoordinatorAsync("g");
            Assert.Equal(ErrorCode.InvalidGroupId, await CommitAsync(producer, group: ""));
            Assert.Equal(
                version >= 6 ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition,
                await CommitAsync(producer, topic: "none")
            );
            Assert.Equal(ErrorCode.InvalidProducerEpoch, await CommitAsync(producer with { ProducerEpoch = 4 }));
            Assert.Equal(ErrorCode.InvalidProducerIdMapping, await CommitAsync(producer with { TransactionalId = "other" }));
            if (version < 5)
            {
                Assert.Equal(version < 4 ? ErrorCode.InvalidTxnState : ErrorCode.TransactionAbortable, await CommitAsync(producer));
                await connection.CallAsync(
                    new AddOffsetsToTxnRequest
                    {
                        TransactionalId = "tx",
                        ProducerId = producer.ProducerId,
                        GroupId = "g",
                    },
                    version: 4
                );
            }

            // From version 5 on, the commit adds the group.
            Assert.Equal(ErrorCode.None, await CommitAsync(producer));
            Assert.Empty(await connection.CommittedAsync("g"));
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(End(producer), version < 5 ? (short)4 : EndVersion)).ErrorCode);
            while (await connection.StateAsync("tx") != "CompleteCommit")
                await broker.Delay(TimeSpan.FromMilliseconds(1));
            Assert.Equal(["t-0=7"], await connection.CommittedAsync("g"));
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.WriteTxnMarkers)]
    public void Markers_end_transactions(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            async Task<ErrorCode[]> MarkAsync(
                TransactionalProducer producer,
                short epoch,
                int coordinatorEpoch,
                params (string Topic, int[] Partitions)[] topics
            ) =>
                [
                    .. from topic in Assert
                        .Single(
                            (
                                await connection.CallAsync(
                                    new WriteTxnMarkersRequest
                                    {
                                        Markers =
                                        [
                                            new()
                                            {
                                                ProducerId = producer.ProducerId,
                                                ProducerEpoch = epoch,
                                                TransactionResult = true,
                                                CoordinatorEpoch = coordinatorEpoch,
                                                TransactionVersion = version < 2 ? (sbyte)0 : (sbyte)2,
                                                Topics =
                                                [
                                                    .. topics.Select(topic => new WriteTxnMarkersRequest.WritableTxnMarkerTopic
                                                    {
                                                        Name = topic.Topic,
                                                        PartitionIndexes = [.. topic.Partitions],
                                                    }),
                                                ],
                                            },
                                        ],
                                    },
                                    version
                                )
                            ).Markers
                        )
                        .Topics
                    from partition in topic.Partitions
                    select partition.ErrorCode,
                ];

            var id = await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g");
            var producer = await connection.InitAsync("tx");
            await connection.CallAsync(Produce(12, producer, "t", id, "a"), version: 12);
            Assert.Empty(await connection.ReadCommittedAsync("t"));
            Assert.Equal(
                [ErrorCode.None, ErrorCode.UnknownTopicOrPartition, ErrorCode.UnknownTopicOrPartition, ErrorCode.None],
                await MarkAsync(producer, 1, coordinatorEpoch: 3, ("t", [0, 7]), ("none", [0]), ("__consumer_offsets", [0]))
            );
            Assert.Equal(["a"], await connection.ReadCommittedAsync("t"));
            // Repeated, late, and of a former coordinator.
            Assert.Equal(
                [ErrorCode.None, ErrorCode.None],
                await MarkAsync(producer, 1, coordinatorEpoch: 3, ("t", [0]), ("__consumer_offsets", [0]))
            );
            Assert.Equal(
                [ErrorCode.InvalidProducerEpoch, ErrorCode.InvalidProducerEpoch],
                await MarkAsync(producer, 0, coordinatorEpoch: 3, ("t", [0]), ("__consumer_offsets", [0]))
            );
            Assert.Equal(
                [ErrorCode.TransactionCoordinatorFenced, ErrorCode.TransactionCoordinatorFenced],
                await MarkAsync(producer, 2, coordinatorEpoch: 2, ("t", [0]), ("__consumer_offsets", [0]))
            );
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.ListTransactions)]
    public void Transactions_are_listed_and_described(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            async Task<string[]> ListAsync(ListTransactionsRequest request) =>
                [
                    .. (await connection.CallAsync(request, version)).TransactionStates.Select(listed =>
                        $"{listed.TransactionalId} {listed.TransactionState}"
                    ),
                ];

            var id = await connection.CreateTopicAsync("t");
            await connection.InitAsync("idle");
            var producer = await connection.InitAsync("open");
            await connection.CallAsync(Produce(12, producer, "t", id, "a"), version: 12);
            Assert.Equal(["idle Empty", "open Ongoing"], await ListAsync(new()));
            Assert.Equal(
                ["open Ongoing"],
                await ListAsync(new() { StateFilters = ["Ongoing"], ProducerIdFilters = [producer.ProducerId] })
            );
            if (version >= 1)
                Assert.Empty(await ListAsync(new() { DurationFilter = 600_000 }));
            if (version >= 2)
                Assert.Equal(["idle Empty"], await ListAsync(new() { TransactionalIdPattern = "i.*" }));
            var described = (
                await connection.CallAsync(new DescribeTransactionsRequest { TransactionalIds = ["open", "none"] }, version: 0)
            ).TransactionStates;
            Assert.Equal([ErrorCode.None, ErrorCode.TransactionalIdNotFound], described.Select(one => one.ErrorCode));
            Assert.Equal(("t", 0), (described[0].Topics.Single().Topic, described[0].Topics.Single().Partitions.Single()));
        });
    }
}
