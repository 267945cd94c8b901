using LogCluster.Coordinators.Transactions;
using LogCluster.Core;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>
/// EndTxn in every state, for each outcome and epoch. The responses are those of Kafka 4.3.1, except while markers are in progress.
/// </summary>
public sealed class TransactionEndTests
{
    /// <summary>The producer has epoch 1. After the arrow: error, next epoch, and the state.</summary>
    private const string WithoutOwnEpochs = """
        Empty commit 0 -> ProducerFenced -1, Empty 1
        Empty commit 1 -> InvalidTxnState -1, Empty 1
        Empty commit 2 -> ProducerFenced -1, Empty 1
        Empty abort 0 -> ProducerFenced -1, Empty 1
        Empty abort 1 -> InvalidTxnState -1, Empty 1
        Empty abort 2 -> ProducerFenced -1, Empty 1
        Ongoing commit 0 -> ProducerFenced -1, Ongoing 1
        Ongoing commit 1 -> None 1, PrepareCommit 1
        Ongoing commit 2 -> ProducerFenced -1, Ongoing 1
        Ongoing abort 0 -> ProducerFenced -1, Ongoing 1
        Ongoing abort 1 -> None 1, PrepareAbort 1
        Ongoing abort 2 -> ProducerFenced -1, Ongoing 1
        PrepareCommit commit 0 -> ProducerFenced -1, PrepareCommit 1
        PrepareCommit commit 1 -> None 1, PrepareCommit 1
        PrepareCommit commit 2 -> ProducerFenced -1, PrepareCommit 1
        PrepareCommit abort 0 -> ProducerFenced -1, PrepareCommit 1
        PrepareCommit abort 1 -> InvalidTxnState -1, PrepareCommit 1
        PrepareCommit abort 2 -> ProducerFenced -1, PrepareCommit 1
        PrepareAbort commit 0 -> ProducerFenced -1, PrepareAbort 1
        PrepareAbort commit 1 -> InvalidTxnState -1, PrepareAbort 1
        PrepareAbort commit 2 -> ProducerFenced -1, PrepareAbort 1
        PrepareAbort abort 0 -> ProducerFenced -1, PrepareAbort 1
        PrepareAbort abort 1 -> None 1, PrepareAbort 1
        PrepareAbort abort 2 -> ProducerFenced -1, PrepareAbort 1
        CompleteCommit commit 0 -> ProducerFenced -1, CompleteCommit 1
        CompleteCommit commit 1 -> None 1, CompleteCommit 1
        CompleteCommit commit 2 -> ProducerFenced -1, CompleteCommit 1
        CompleteCommit abort 0 -> ProducerFenced -1, CompleteCommit 1
        CompleteCommit abort 1 -> InvalidTxnState -1, CompleteCommit 1
        CompleteCommit abort 2 -> ProducerFenced -1, CompleteCommit 1
        CompleteAbort commit 0 -> ProducerFenced -1, CompleteAbort 1
        CompleteAbort commit 1 -> InvalidTxnState -1, CompleteAbort 1
        CompleteAbort commit 2 -> ProducerFenced -1, CompleteAbort 1
        CompleteAbort abort 0 -> ProducerFenced -1, CompleteAbort 1
        CompleteAbort abort 1 -> None 1, CompleteAbort 1
        CompleteAbort abort 2 -> ProducerFenced -1, CompleteAbort 1
        """;

    /// <summary>
    /// Ended transactions have epoch 2. A request with epoch 1 repeats the end, one with epoch 2 belongs to the next transaction (KIP-890).
    /// </summary>
    private const string WithOwnEpochs = """
        Empty commit 0 -> ProducerFenced -1, Empty 1
        Empty commit 1 -> InvalidTxnState -1, Empty 1
        Empty commit 2 -> ProducerFenced -1, Empty 1
        Empty abort 0 -> ProducerFenced -1, Empty 1
        Empty abort 1 -> None 2, CompleteAbort 2
        Empty abort 2 -> ProducerFenced -1, Empty 1
        Ongoing commit 0 -> ProducerFenced -1, Ongoing 1
        Ongoing commit 1 -> None 2, PrepareCommit 2
        Ongoing commit 2 -> ProducerFenced -1, Ongoing 1
        Ongoing abort 0 -> ProducerFenced -1, Ongoing 1
        Ongoing abort 1 -> None 2, PrepareAbort 2
        Ongoing abort 2 -> ProducerFenced -1, Ongoing 1
        PrepareCommit commit 0 -> ProducerFenced -1, PrepareCommit 2
        PrepareCommit commit 1 -> None 2, PrepareCommit 2
        PrepareCommit commit 2 -> ConcurrentTransactions -1, PrepareCommit 2
        PrepareCommit abort 0 -> ProducerFenced -1, PrepareCommit 2
        PrepareCommit abort 1 -> InvalidTxnState -1, PrepareCommit 2
        PrepareCommit abort 2 -> ConcurrentTransactions -1, PrepareCommit 2
        PrepareAbort commit 0 -> ProducerFenced -1, PrepareAbort 2
        PrepareAbort commit 1 -> ProducerFenced -1, PrepareAbort 2
        PrepareAbort commit 2 -> ConcurrentTransactions -1, PrepareAbort 2
        PrepareAbort abort 0 -> ProducerFenced -1, PrepareAbort 2
        PrepareAbort abort 1 -> None 2, PrepareAbort 2
        PrepareAbort abort 2 -> ConcurrentTransactions -1, PrepareAbort 2
        CompleteCommit commit 0 -> ProducerFenced -1, CompleteCommit 2
        CompleteCommit commit 1 -> None 2, CompleteCommit 2
        CompleteCommit commit 2 -> InvalidTxnState -1, CompleteCommit 2
        CompleteCommit abort 0 -> ProducerFenced -1, CompleteCommit 2
        CompleteCommit abort 1 -> InvalidTxnState -1, CompleteCommit 2
        CompleteCommit abort 2 -> None 3, CompleteAbort 3
        CompleteAbort commit 0 -> ProducerFenced -1, CompleteAbort 2
        CompleteAbort commit 1 -> ProducerFenced -1, CompleteAbort 2
        CompleteAbort commit 2 -> InvalidTxnState -1, CompleteAbort 2
        CompleteAbort abort 0 -> ProducerFenced -1, CompleteAbort 2
        CompleteAbort abort 1 -> None 2, CompleteAbort 2
        CompleteAbort abort 2 -> None 3, CompleteAbort 3
        """;

    [Theory]
    [InlineData(false, WithoutOwnEpochs)]
    [InlineData(true, WithOwnEpochs)]
    public void A_transaction_ends_as_its_state_permits(bool hasOwnEpoch, string expected) =>
        Assert.Equal(
            expected.Split('\n'),
            Enum.GetValues<TransactionState>()
                .SelectMany(state =>
                    new[] { true, false }.SelectMany(isCommit =>
                        new short[] { 0, 1, 2 }.Select(epoch => Outcome(hasOwnEpoch, state, isCommit, epoch))
                    )
                )
        );

    private static string Outcome(bool hasOwnEpoch, TransactionState state, bool isCommit, short epoch)
    {
        var transactions = new TransactionFixture
        {
            MarksAtOnce = state is TransactionState.CompleteCommit or TransactionState.CompleteAbort,
        };
        transactions.Init();
        var producer = transactions.Init();
        if (state != TransactionState.Empty)
            transactions.Add(producer, 0);
        if (state is not TransactionState.Empty and not TransactionState.Ongoing)
            transactions.End(producer, state is TransactionState.PrepareCommit or TransactionState.CompleteCommit, hasOwnEpoch);
        var response = transactions.BeginEnd(producer with { ProducerEpoch = epoch }, isCommit, hasOwnEpoch);
        transactions.Pass(1_000);
        return $"{state} {(isCommit ? "commit" : "abort")} {epoch} -> {Replies.Result(response).ErrorCode} "
            + $"{Replies.Result(response).ProducerEpoch}, {transactions.State()}";
    }

    [Fact]
    public void Unknown_producers_are_rejected()
    {
        var transactions = new TransactionFixture();
        var producer = transactions.Init();
        transactions.Add(producer, 0);
        Assert.Equal(ErrorCode.InvalidRequest, transactions.End(producer with { TransactionalId = "" }).ErrorCode);
        Assert.Equal(ErrorCode.InvalidProducerIdMapping, transactions.End(producer with { TransactionalId = "other" }).ErrorCode);
        Assert.Equal(ErrorCode.InvalidProducerIdMapping, transactions.End(producer with { ProducerId = 7 }).ErrorCode);
        Assert.Equal("Ongoing 0", transactions.State());
    }

    [Fact]
    public void The_transaction_is_complete_when_every_partition_has_its_marker()
    {
        var transactions = new TransactionFixture { MarksAtOnce = false };
        var producer = transactions.Init();
        transactions.Add(producer, 0, 1);
        transactions.Add(producer, 1, 2);
        transactions.End(producer);
        var ending = Assert.Single(transactions.Sent);
        Assert.Equal((true, true, producer with { ProducerEpoch = 1 }), (ending.IsCommit, ending.HasOwnEpoch, ending.Producer));
        Assert.Equal([0, 1, 2], ending.Partitions.Select(partition => partition.Partition));
        transactions.Mark(ending, 1);
        Assert.Equal([0, 2], Assert.Single(transactions.Describe().Topics).Partitions);
        transactions.Mark(ending, 0, 1, 2);
        Assert.Equal("CompleteCommit 1", transactions.State());
        // A late report concerns no other transaction.
        Assert.Equal(ErrorCode.None, transactions.Add(producer with { ProducerEpoch = 1 }, 0));
        transactions.End(producer with { ProducerEpoch = 1 });
        Assert.Equal(ErrorCode.None, transactions.Mark(ending, 0));
        Assert.Equal("PrepareCommit 2", transactions.State());
    }
}
