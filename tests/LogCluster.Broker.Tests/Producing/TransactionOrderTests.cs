using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Producing;

public sealed class TransactionOrderTests
{
    private const short Version = 12;

    /// <summary>
    /// A producer has several batches on their way. If the first one is refused for the moment, the second one must not take its place.
    /// </summary>
    [Fact]
    public void A_transaction_begins_with_its_first_batch()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.CallAsync(new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = ["id"] }, version: 6);
            InitProducerIdResponse producer;
            do producer = await connection.CallAsync(
                new InitProducerIdRequest { TransactionalId = "id", TransactionTimeoutMs = 1_000 },
                version: 5
            );
            while (producer.ErrorCode != ErrorCode.None);

            Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, await ProduceAsync(1));
            Assert.Equal(ErrorCode.None, await ProduceAsync(0));
            Assert.Equal(ErrorCode.None, await ProduceAsync(1));

            async Task<ErrorCode> ProduceAsync(int sequence)
            {
                var request = Produce(Version, "t", Uuid.Zero, Batches.Transactional(producer.ProducerId, "a", sequence: sequence));
                request.TransactionalId = "id";
                return (await connection.CallAsync(request, Version)).Only().ErrorCode;
            }
        });
    }
}
