using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Versions;

/// <summary>
/// InitProducerId 0-5, AddPartitionsToTxn 0-5, EndTxn 0-5, FindCoordinator 1-6 with transactional ids, and Produce 3-13 in transactions.
/// </summary>
public sealed class TransactionVersionsTests
{
    private static TestBroker Start() => new(("transaction.state.log.num.partitions", "3"));

    /// <summary>Clients of old versions do not know PRODUCER_FENCED.</summary>
    private static ErrorCode Fenced(short version, short firstVersion) =>
        version < firstVersion ? ErrorCode.InvalidProducerEpoch : ErrorCode.ProducerFenced;

    [Theory]
    [ReleasedVersions(ApiKey.FindCoordinator)]
    public void A_producer_finds_its_coordinator(short version)
    {
        if (version == 0)
            return;
        using var broker = Start();
        broker.Run(async connection =>
        {
            if (version < 4)
            {
                var only = await connection.CallAsync(new FindCoordinatorRequest { KeyType = 1, Key = "tx" }, version);
                Assert.Equal((ErrorCode.None, 1), (only.ErrorCode, only.NodeId));
                return;
            }

            var found = await connection.CallAsync(new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = ["tx", "other"] }, version);
            Assert.Equal(
                [("tx", ErrorCode.None, 1), ("other", ErrorCode.None, 1)],
                found.Coordinators.Select(one => (one.Key, one.ErrorCode, one.NodeId))
            );
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.InitProducerId)]
    public void A_transactional_producer_gets_its_id_and_epoch(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            Assert.Equal(ErrorCode.NotCoordinator, (await connection.CallAsync(Init("tx"), version)).ErrorCode);
            var first = await connection.InitAsync("tx");
            var second = await connection.CallAsync(Init("tx"), version);
            Assert.Equal((ErrorCode.None, first.ProducerId, 1), (second.ErrorCode, second.ProducerId, second.ProducerEpoch));
            Assert.Equal(
                ErrorCode.InvalidTransactionTimeout,
                (await connection.CallAsync(new InitProducerIdRequest { TransactionalId = "tx" }, version)).ErrorCode
            );
            if (version < 3)
                return;
            var known = Init("tx");
            (known.ProducerId, known.ProducerEpoch) = (first.ProducerId, 0);
            Assert.Equal(Fenced(version, 4), (await connection.CallAsync(known, version)).ErrorCode);
            known.ProducerEpoch = 1;
            Assert.Equal(2, (await connection.CallAsync(known, version)).ProducerEpoch);
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.AddPartitionsToTxn)]
    public void Partitions_are_added(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            async Task<ErrorCode[]> AddAsync(TransactionalProducer producer, string topic, params int[] partitions)
            {
                var response = await connection.CallAsync(Add(producer, version, topic, partitions), version);
                var topics = version < 4 ? response.ResultsByTopicV3AndBelow : Assert.Single(response.ResultsByTransaction).TopicResults;
                return [.. Assert.Single(topics).ResultsByPartition.Select(partition => partition.PartitionErrorCode)];
            }

            await connection.CreateTopicAsync("t", 2);
            var producer = await connection.InitAsync("tx");
            Assert.Equal([ErrorCode.None, ErrorCode.None], await AddAsync(producer, "t", 1, 0));
            Assert.Equal("Ongoing", await connection.StateAsync("tx"));
            Assert.Equal([ErrorCode.OperationNotAttempted, ErrorCode.UnknownTopicOrPartition], await AddAsync(producer, "t", 0, 7));
            Assert.Equal([ErrorCode.UnknownTopicOrPartition], await AddAsync(producer, "none", 0));
            Assert.Equal([ErrorCode.TopicAuthorizationFailed], await AddAsync(producer, "__transaction_state", 0));
            Assert.Equal([Fenced(version, 2)], await AddAsync(producer with { ProducerEpoch = 9 }, "t", 0));
            Assert.Equal([ErrorCode.InvalidProducerIdMapping], await AddAsync(producer with { TransactionalId = "other" }, "t", 0));
            if (version < 4)
                return;
            var verify = Add(producer, version, "t", 0);
            verify.Transactions[0].VerifyOnly = true;
            verify.Transactions.AddRange(Add(await connection.InitAsync("new"), version, "t", 0).Transactions);
            verify.Transactions[1].VerifyOnly = true;
            var verified = (await connection.CallAsync(verify, version)).ResultsByTransaction;
            Assert.Equal(
                [("tx", ErrorCode.None), ("new", ErrorCode.TransactionAbortable)],
                verified.Select(result => (result.TransactionalId, result.TopicResults[0].ResultsByPartition[0].PartitionErrorCode))
            );
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.EndTxn)]
    public void A_transaction_is_committed_or_aborted(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            var id = await connection.CreateTopicAsync("t");
            var (producer, sequence) = (await connection.InitAsync("tx"), 0);
            foreach (var isCommit in new[] { true, false })
            {
                await connection.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion);
                Assert.Equal(
                    ErrorCode.None,
                    (await connection.CallAsync(Produce(11, producer, "t", id, $"{isCommit}", sequence), version: 11)).Only().ErrorCode
                );
                var ended = await connection.CallAsync(End(producer, isCommit), version);
                Assert.Equal((ErrorCode.None, version < 5 ? -1 : producer.ProducerEpoch + 1), (ended.ErrorCode, ended.ProducerEpoch));
                if (version >= 5)
                    producer = new TransactionalProducer("tx", ended.ProducerId, ended.ProducerEpoch);
                else
                    sequence++;
            }

            // The first request of the next transaction waits until the last one has ended.
            Assert.Equal(
                ErrorCode.None,
                (await connection.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion))
                    .ResultsByTopicV3AndBelow[0]
                    .ResultsByPartition[0]
                    .PartitionErrorCode
            );
            Assert.Equal(["True"], await connection.ReadCommittedAsync("t"));
            Assert.Equal(Fenced(version, 2), (await connection.CallAsync(End(producer with { ProducerEpoch = 9 }), version)).ErrorCode);
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.Produce)]
    public void Records_of_a_transaction_need_a_partition_that_belongs_to_it(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            var id = await connection.CreateTopicAsync("t");
            var producer = await connection.InitAsync("tx");
            async Task<ErrorCode> SendAsync(TransactionalProducer sender, int sequence = 0) =>
                (await connection.CallAsync(Produce(version, sender, "t", id, "a", sequence), version)).Only().ErrorCode;

            Assert.Equal(ErrorCode.InvalidProducerEpoch, await SendAsync(producer with { ProducerEpoch = 5 }));
            Assert.Equal(ErrorCode.InvalidProducerIdMapping, await SendAsync(producer with { TransactionalId = "other" }));
            Assert.Equal(ErrorCode.InvalidRequest, await SendAsync(producer with { TransactionalId = "" }));
            if (version < 12)
            {
                Assert.Equal(version < 11 ? ErrorCode.InvalidTxnState : ErrorCode.TransactionAbortable, await SendAsync(producer));
                await connection.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion);
            }

            // From version 12 on, the batch adds its partition.
            Assert.Equal((ErrorCode.None, ErrorCode.None), (await SendAsync(producer), await SendAsync(producer, sequence: 1)));
            Assert.Equal("Ongoing", await connection.StateAsync("tx"));
            Assert.Empty(await connection.ReadCommittedAsync("t"));
            var ended = await connection.CallAsync(End(producer), EndVersion);
            Assert.Equal(ErrorCode.InvalidProducerEpoch, await SendAsync(producer, sequence: 2));
            Assert.Equal(1, ended.ProducerEpoch);
        });
    }

    [Fact]
    public void A_producer_that_keeps_its_epoch_goes_on_with_its_sequence()
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            var id = await connection.CreateTopicAsync("t");
            var producer = await connection.InitAsync("tx");
            for (var sequence = 0; sequence < 2; sequence++)
            {
                await connection.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion);
                Assert.Equal(
                    ErrorCode.None,
                    (await connection.CallAsync(Produce(12, producer, "t", id, "a", sequence), version: 12)).Only().ErrorCode
                );
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(End(producer), version: 2)).ErrorCode);
            }
        });
    }

    [Theory]
    [InlineData(-2, 0, ErrorCode.InvalidProducerEpoch)]
    [InlineData(0, -2, ErrorCode.TransactionCoordinatorFenced)]
    public void A_marker_with_an_impossible_epoch_does_not_disturb_the_coordinator_of_groups(
        short producerEpoch,
        int coordinatorEpoch,
        ErrorCode error
    )
    {
        using var broker = new TestBroker(("offsets.topic.num.partitions", "1"));
        broker.Run(async connection =>
        {
            await connection.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = ["group"] }, version: 6);
            await broker.Delay(TimeSpan.FromSeconds(1));
            var request = new WriteTxnMarkersRequest
            {
                Markers =
                [
                    new()
                    {
                        ProducerId = 7,
                        ProducerEpoch = producerEpoch,
                        CoordinatorEpoch = coordinatorEpoch,
                        Topics = [new() { Name = "__consumer_offsets", PartitionIndexes = [0] }],
                    },
                ],
            };
            Assert.Equal(error, (await connection.CallAsync(request, version: 1)).Markers[0].Topics[0].Partitions[0].ErrorCode);
        });
    }

    [Theory]
    [ReleasedVersions(ApiKey.Produce)]
    public void A_request_with_records_of_no_or_of_two_transactions_is_refused(short version)
    {
        using var broker = Start();
        broker.Run(async connection =>
        {
            var id = await connection.CreateTopicAsync("t", 2);
            var (producer, other) = (await connection.InitAsync("tx"), await connection.InitAsync("other"));
            await connection.CallAsync(Add(producer, AddVersion, "t", 0, 1), AddVersion);
            var request = Produce(version, producer, "t", id, "a");
            request.TopicData[0].PartitionData.AddRange(Produce(version, other, "t", id, "b", partition: 1).TopicData[0].PartitionData);
            async Task<ErrorCode[]> SendAsync() =>
                [
                    .. (await connection.CallAsync(request, version))
                        .Responses[0]
                        .PartitionResponses.Select(partition => partition.ErrorCode),
                ];

            Assert.Equal([ErrorCode.InvalidProducerIdMapping, ErrorCode.InvalidProducerIdMapping], await SendAsync());
            request.TransactionalId = null;
            Assert.Equal([ErrorCode.TransactionalIdAuthorizationFailed, ErrorCode.TransactionalIdAuthorizationFailed], await SendAsync());
            Assert.Equal(0, (await connection.CallAsync(Produce(version, producer, "t", id, "a"), version)).Only().BaseOffset);
        });
    }
}
