using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.StateMachines;
using static LogCluster.Coordinators.Tests.Replies;
using static LogCluster.Coordinators.Tests.Transactions.TransactionFixture;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>Coordinators that take over, appends that fail, and records that cannot be read.</summary>
public sealed class TransactionFailOverTests
{
    private TransactionFixture _transactions = new() { MarksAtOnce = false };

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_next_coordinator_sends_the_markers_again(bool isCommit)
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0, 1);
        _transactions.End(producer, isCommit);
        var first = _transactions.Sent.Single();
        _transactions.Mark(first, 0);
        _transactions.FailOver();
        var second = _transactions.Sent[1];
        Assert.Equal((2, isCommit, first.Producer), (second.CoordinatorEpoch, second.IsCommit, second.Producer));
        Assert.Equal(first.Partitions, second.Partitions);
        // The former coordinator has to leave the rest to this one.
        Assert.Equal(ErrorCode.NotCoordinator, _transactions.Mark(first, 0, 1));
        _transactions.Mark(second, 0, 1);
        Assert.Equal(isCommit ? "CompleteCommit 1" : "CompleteAbort 1", _transactions.State());
    }

    [Fact]
    public void Other_states_continue_as_they_were()
    {
        var idle = _transactions.Init(id: "idle");
        var open = _transactions.Init(id: "open");
        _transactions.Add(open, 3);
        _transactions.FailOver();
        Assert.Empty(_transactions.Sent);
        Assert.Equal((ErrorCode.None, ErrorCode.None), (_transactions.Add(idle, 0), _transactions.Add(open, 4)));
        _transactions.End(open);
        Assert.Equal([3, 4], _transactions.Sent.Single().Partitions.Select(partition => partition.Partition));
    }

    [Fact]
    public void Markers_are_sent_once_the_outcome_is_committed()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        _transactions.Log.CommitsAtOnce = false;
        var end = _transactions.Begin(coordinator =>
            coordinator.EndAsync(
                new EndTxnRequest
                {
                    TransactionalId = Id,
                    ProducerId = producer.ProducerId,
                    ProducerEpoch = producer.ProducerEpoch,
                    Committed = true,
                },
                hasOwnEpoch: true
            )
        );
        Assert.Equal((false, 0), (end.IsCompleted, _transactions.Sent.Count));
        _transactions.Log.Commit(_transactions.Log.LogEndOffset);
        _transactions.Pass(0);
        Assert.Equal((ErrorCode.None, 1), (Result(end).Response.ErrorCode, _transactions.Sent.Count));
    }

    /// <summary>A producer of an old version keeps its epoch, so a second marker could end its next transaction.</summary>
    [Fact]
    public void After_a_failed_append_markers_are_not_sent_again()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        _transactions.End(producer, hasOwnEpoch: false);
        _transactions.Log.NextFailure = new IOException("no space");
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, _transactions.InitError(id: "other"));
        Assert.Equal("PrepareCommit 0", _transactions.State());
        var ending = Assert.Single(_transactions.Sent);
        _transactions.Log.NextFailure = new IOException("no space");
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, _transactions.Mark(ending, 0));
        Assert.Equal(ErrorCode.None, _transactions.Mark(ending, 0));
        Assert.Equal("CompleteCommit 0", _transactions.State());
        Assert.Single(_transactions.Sent);
        // The markers of the next transaction are sent.
        _transactions.Add(producer, 0);
        _transactions.End(producer, hasOwnEpoch: false);
        Assert.Equal(2, _transactions.Sent.Count);
    }

    [Fact]
    public void Requests_are_rejected_without_a_coordinator()
    {
        var producer = _transactions.Init();
        _transactions.Coordinator.Resign(0);
        Assert.Equal((ErrorCode.NotCoordinator, ErrorCode.NotCoordinator), (_transactions.InitError(), _transactions.Add(producer, 0)));
        Assert.Equal(
            (ErrorCode.NotCoordinator, ErrorCode.NotCoordinator),
            (_transactions.End(producer).ErrorCode, _transactions.Describe().ErrorCode)
        );
        Assert.Empty(_transactions.Call(coordinator => coordinator.ListAsync(new ListTransactionsRequest())).TransactionStates);
    }

    [Fact]
    public void Unreadable_records_are_reported_and_skipped()
    {
        var transactions = new TransactionFixture { MayFail = true };
        var producer = transactions.Init();
        var first = transactions.Log.LogEndOffset;
        var key = Bytes(new TransactionLogKey { TransactionalId = "other" }, version: 0);
        var unknownState = Bytes(new TransactionLogValue { TransactionStatus = 6 }, version: 1);
        transactions.Append(new StateRecord(null, unknownState));
        foreach (
            var (badKey, value) in new (byte[], byte[])[]
            {
                ([], [1]),
                ([0, 9, 1], [1]),
                (key, []),
                (key, [0, 9]),
                (key, [0, 0, 1]),
                (key, unknownState),
            }
        )
            transactions.Append(new StateRecord(badKey, value));

        transactions.FailOver();
        Assert.Equal(
            Enumerable.Range((int)first, 7).Select(offset => $"The record at offset {offset} cannot be read"),
            transactions.Failures.Select(failure => failure.Message[..failure.Message.IndexOf(" and was", StringComparison.Ordinal)])
        );
        Assert.Equal(("Empty 0", "none"), (transactions.State(), transactions.State("other")));
        Assert.Equal(ErrorCode.None, transactions.Add(producer, 0));
    }

    private static byte[] Bytes<T>(T message, short version)
        where T : IMessage<T>
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, message, version);
        return writer.WrittenSpan.ToArray();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public void The_next_coordinator_accepts_a_retried_epoch_bump_until_another_producer_takes_over(short version)
    {
        _transactions.Version = version;
        var producer = _transactions.Init();
        var bumped = _transactions.Init(producer);
        _transactions.FailOver();
        Assert.Equal(bumped, _transactions.Init(producer));

        _transactions.Init();
        _transactions.FailOver();
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(producer));
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(bumped));
    }

    [Fact]
    public void The_injected_bug_that_forgets_the_replaced_epoch_is_caught()
    {
        _transactions = new(new TransactionSettings { Rules = new ForgetsReplacedEpoch() });
        Assert.Throws<Xunit.Sdk.EqualException>(() =>
            The_next_coordinator_accepts_a_retried_epoch_bump_until_another_producer_takes_over(2)
        );
    }

    [Fact]
    public void A_producer_recovers_from_a_transaction_timeout_at_the_next_coordinator()
    {
        _transactions.MarksAtOnce = true;
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        _transactions.Pass(2 * TimeoutMs);
        _transactions.FailOver();
        Assert.Equal(producer.ProducerEpoch + 1, _transactions.Init(producer).ProducerEpoch);
    }

    private sealed class ForgetsReplacedEpoch : TransactionRules
    {
        public override Transaction Stored(Transaction transaction) => transaction with { ReplacedEpoch = Transaction.NoEpoch };
    }
}
