using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>Batches and markers of transactions that come late, twice, or from a former coordinator.</summary>
public sealed class TransactionAppendTests : IDisposable
{
    private const long Producer = 5;

    private readonly ReplicaCluster _cluster = new();

    private LeaderAppends Leader => _cluster[1].Partition.Producing;

    private long LogEndOffset => _cluster[1].End;

    private static byte[] Batch(short epoch = 0, int sequence = 0)
    {
        using var batch = new RecordBatchBuilder
        {
            ProducerId = Producer,
            ProducerEpoch = epoch,
            BaseSequence = sequence,
            IsTransactional = true,
        };
        batch.Append(1_000, default, "value"u8.ToArray());
        return batch.Build().ToArray();
    }

    private VerificationGuard? Guard(short epoch = 0, int sequence = 0) => Leader.StartVerification(Batch(epoch, sequence));

    private ErrorCode Append(short epoch = 0, int sequence = 0, VerificationGuard? verified = null) =>
        Leader.Append(Batch(epoch, sequence), acks: 1, produceVersion: 12, verified).Error;

    /// <summary>Appends a batch that its coordinator verifies at once.</summary>
    private void Begin(short epoch = 0) => Assert.Equal(ErrorCode.None, Append(epoch, verified: Guard(epoch)));

    private ProduceResult Mark(short epoch, bool hasOwnEpoch, int coordinatorEpoch = 3) =>
        Leader.Append(new TransactionMarker(Producer, epoch, new EndTransactionMarker(IsCommit: true, coordinatorEpoch), hasOwnEpoch));

    private long? OpenSince => _cluster[1].Partition.Log.FindProducer(Producer)?.TransactionFirstOffset;

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Only_the_first_batch_of_a_transaction_needs_a_verification()
    {
        Assert.Equal(ErrorCode.NotLeaderOrFollower, Append());
        var guard = Guard();
        Assert.NotNull(guard);
        Assert.Equal(ErrorCode.None, Append(verified: guard));
        Assert.Null(Guard(sequence: 1));
        Assert.Equal(ErrorCode.None, Append(sequence: 1));
        Assert.Equal((2, 0), (LogEndOffset, OpenSince));
    }

    [Fact]
    public void Batches_outside_of_transactions_and_unreadable_ones_need_none()
    {
        Assert.Null(Leader.StartVerification(ReplicaNode.Batch("a").Span));
        Assert.Null(Leader.StartVerification([1, 2, 3]));
        Assert.Null(Leader.StartVerification([]));
    }

    /// <summary>
    /// The coordinator verifies the partition; before the batch is appended, the transaction ends. A later batch would begin it again,
    /// without an end.
    /// </summary>
    [Theory]
    [InlineData(false, ErrorCode.InvalidTxnState)]
    [InlineData(true, ErrorCode.InvalidProducerEpoch)]
    public void A_batch_that_was_verified_before_the_end_is_refused_after_it(bool hasOwnEpoch, ErrorCode expected)
    {
        var guard = Guard();
        Assert.Equal(ErrorCode.None, Mark(hasOwnEpoch ? (short)1 : (short)0, hasOwnEpoch).Error);
        Assert.Equal(expected, Append(verified: guard));
        Begin(hasOwnEpoch ? (short)1 : (short)0);
        var late = Guard(sequence: 1);
        Assert.Equal(ErrorCode.None, Mark(hasOwnEpoch ? (short)2 : (short)0, hasOwnEpoch).Error);
        // It needed no verification at first. The producer tries again, and then it does.
        Assert.Equal(hasOwnEpoch ? expected : ErrorCode.NotLeaderOrFollower, Append(sequence: 1, verified: late));
        Assert.Null(OpenSince);
    }

    /// <summary>A log without an earlier batch of the producer takes any sequence.</summary>
    [Fact]
    public void A_transaction_waits_for_its_first_batch()
    {
        _cluster[1].Partition.Transactions.ExpectRetry(Producer, producerEpoch: 0, baseSequence: 3);
        _cluster[1].Partition.Transactions.ExpectRetry(Producer, producerEpoch: 0, baseSequence: 4);
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(sequence: 4, verified: Guard(sequence: 4)));
        Assert.Equal(ErrorCode.None, Append(sequence: 3, verified: Guard(sequence: 3)));
        Assert.Equal(ErrorCode.None, Append(sequence: 4));
    }

    [Fact]
    public void A_repeated_batch_gets_its_offset_even_after_the_end()
    {
        Begin();
        Mark(0, hasOwnEpoch: false);
        Assert.Null(Guard());
        var again = Leader.Append(Batch(), acks: 1, produceVersion: 11);
        Assert.Equal((ErrorCode.None, 0, 2), (again.Error, again.BaseOffset, LogEndOffset));
    }

    [Fact]
    public void A_repeated_marker_is_recognised_where_each_transaction_has_its_own_epoch()
    {
        Begin();
        var first = Mark(1, hasOwnEpoch: true);
        Assert.Equal((ErrorCode.None, 1, 2), (first.Error, first.BaseOffset, LogEndOffset));
        var again = Mark(1, hasOwnEpoch: true);
        // The caller waits until the first one is replicated.
        Assert.Equal((ErrorCode.None, 1, 2), (again.Error, again.LastOffset, LogEndOffset));
        Assert.Equal(ErrorCode.None, Mark(1, hasOwnEpoch: true, coordinatorEpoch: 4).Error);
    }

    [Fact]
    public void A_late_marker_cannot_end_the_next_transaction_where_each_has_its_own_epoch()
    {
        Begin();
        Mark(1, hasOwnEpoch: true);
        Begin(epoch: 1);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, Mark(1, hasOwnEpoch: true).Error);
        Assert.Equal(2, OpenSince);
        Assert.Equal(ErrorCode.None, Mark(2, hasOwnEpoch: true).Error);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, Mark(1, hasOwnEpoch: true).Error);
        Assert.Null(OpenSince);
    }

    [Fact]
    public void Producers_of_old_versions_end_their_transactions_with_the_same_epoch()
    {
        for (var round = 0; round < 2; round++)
        {
            Assert.Equal(ErrorCode.None, Append(sequence: round, verified: Guard(sequence: round)));
            Assert.Equal(ErrorCode.None, Mark(0, hasOwnEpoch: false).Error);
            Assert.Null(OpenSince);
        }

        // An abort after a timeout has the next epoch.
        Assert.Equal(ErrorCode.None, Append(sequence: 2, verified: Guard(sequence: 2)));
        Assert.Equal(ErrorCode.None, Mark(1, hasOwnEpoch: false).Error);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, Mark(0, hasOwnEpoch: false).Error);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, Append(sequence: 3, verified: Guard(sequence: 3)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Markers_of_a_former_coordinator_are_refused(bool hasOwnEpoch)
    {
        Begin();
        Assert.Equal(ErrorCode.None, Mark(1, hasOwnEpoch, coordinatorEpoch: 4).Error);
        Begin(epoch: 1);
        Assert.Equal(ErrorCode.TransactionCoordinatorFenced, Mark(2, hasOwnEpoch, coordinatorEpoch: 3).Error);
        Assert.Equal(2, OpenSince);
        Assert.Equal(ErrorCode.None, Mark(2, hasOwnEpoch, coordinatorEpoch: 5).Error);
    }

    [Fact]
    public void Only_the_leader_appends_markers()
    {
        Assert.Equal(
            ErrorCode.NotLeaderOrFollower,
            _cluster[2].Partition.Producing.Append(new TransactionMarker(Producer, 0, default, HasOwnEpoch: true)).Error
        );
        Assert.Null(_cluster[2].Partition.Producing.StartVerification(Batch()));
    }
}
