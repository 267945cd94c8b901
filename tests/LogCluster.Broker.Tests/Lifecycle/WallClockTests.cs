using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>The time of day steps in the middle of a wait. <see cref="KeyEffectTests"/> lets it step before each job and timeout.</summary>
public sealed class WallClockTests : IDisposable
{
    private readonly Trial _trial = new([1], []);

    [Theory]
    [InlineData(-2)]
    [InlineData(2)]
    public void Files_of_a_deleted_topic_wait_for_their_delay(int hours) => _trial.Cluster.Run(1, async connection =>
        {
            bool HasFiles() => _trial.Machine.Disk.ListDirectories("/data").Any(name => name.StartsWith("t-0", StringComparison.Ordinal));

            await connection.DeleteTopicAsync(Trial.Topic);
            await _trial.WaitAsync(5);
            _trial.Skip(hours);
            await _trial.WaitAsync(45);
            Assert.True(HasFiles());
            await _trial.WaitAsync(15);
            Assert.False(HasFiles());
        });

    [Fact]
    public void Checkpoints_are_written_after_a_step_back() =>
        _trial.Cluster.Run(async () =>
        {
            await _trial.WaitAsync(10);
            _trial.Skip(hours: -2);
            await _trial.PutAsync();
            await _trial.WaitAsync(10);
            Assert.Equal(1, OffsetCheckpoint.Read(_trial.Machine.Disk, $"/data/{OffsetCheckpoint.HighWatermarkFile}")[new(Trial.Topic, 0)]);
        });

    [Fact]
    public void A_step_back_neither_aborts_a_transaction_nor_keeps_it_open() => _trial.Cluster.Run(1, async connection =>
        {
            async Task<string> StateAsync() =>
                (await connection.CallAsync(new DescribeTransactionsRequest { TransactionalIds = ["id"] }, 0))
                    .TransactionStates[0]
                    .TransactionState;

            await connection.CallAsync(new FindCoordinatorRequest { Key = "id", KeyType = 1 }, 1);
            await _trial.WaitAsync(5);
            var init = await connection.CallAsync(new InitProducerIdRequest { TransactionalId = "id", TransactionTimeoutMs = 60_000 }, 1);
            var add = new AddOffsetsToTxnRequest
            {
                TransactionalId = "id",
                ProducerId = init.ProducerId,
                ProducerEpoch = init.ProducerEpoch,
                GroupId = "g",
            };
            await connection.FindCoordinatorAsync("g");
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(add, 1)).ErrorCode);
            _trial.Skip(hours: -2);
            await _trial.WaitAsync(50);
            Assert.Equal("Ongoing", await StateAsync());
            await _trial.WaitAsync(40);
            Assert.Equal("CompleteAbort", await StateAsync());
        });

    public void Dispose() => _trial.Dispose();
}
