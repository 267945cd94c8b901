using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using static LogCluster.Coordinators.Tests.Replies;
using static LogCluster.Coordinators.Tests.Transactions.TransactionFixture;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>The next transaction of a producer waits until every partition has the marker of the last one.</summary>
public sealed class WaitingTests
{
    private readonly TransactionFixture _transactions = new() { MarksAtOnce = false };

    private static TopicPartition[] Partitions(params int[] indexes) => [.. indexes.Select(Partition)];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Requests_for_the_next_transaction_wait_for_the_end_of_the_last(bool hasOwnEpoch)
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        var next = producer with { ProducerEpoch = _transactions.End(producer, hasOwnEpoch: hasOwnEpoch).ProducerEpoch };
        var add = _transactions.BeginAdd(next, hasOwnEpoch, partitions: 5);
        var init = _transactions.BeginInit(next);
        _transactions.Pass(900);
        Assert.Equal((false, false), (add.IsCompleted, init.IsCompleted));
        _transactions.Mark(_transactions.Sent[0], 0);
        Assert.Equal(ErrorCode.None, Result(add));
        // Its own transaction is open by now, and has to be aborted first.
        Assert.False(init.IsCompleted);
        Assert.Equal(Partitions(5), _transactions.Sent[1].Partitions);
        _transactions.Mark(_transactions.Sent[1], 5);
        Assert.Equal(ErrorCode.None, Result(init).ErrorCode);
    }

    /// <summary>The client may have sent nothing yet, but does not know that for sure.</summary>
    [Fact]
    public void An_abort_right_after_a_commit_waits_for_its_end()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        var next = producer with { ProducerEpoch = _transactions.End(producer).ProducerEpoch };
        var abort = _transactions.BeginEnd(next, isCommit: false);
        Assert.False(abort.IsCompleted);
        _transactions.Mark(_transactions.Sent[0], 0);
        Assert.Equal((ErrorCode.None, 2), (Result(abort).ErrorCode, Result(abort).ProducerEpoch));
    }

    [Fact]
    public void A_client_retries_when_the_end_takes_more_than_a_second()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        var next = producer with { ProducerEpoch = _transactions.End(producer).ProducerEpoch };
        var (add, init) = (_transactions.BeginAdd(next, partitions: 0), _transactions.BeginInit());
        _transactions.Pass(1_000);
        Assert.Equal((ErrorCode.ConcurrentTransactions, ErrorCode.ConcurrentTransactions), (Result(add), Result(init).ErrorCode));
        Assert.Equal("PrepareCommit 1", _transactions.State());
    }

    [Fact]
    public void Only_the_newest_requests_wait()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        var next = producer with { ProducerEpoch = _transactions.End(producer).ProducerEpoch };
        var adding = Enumerable.Range(0, TransactionEntry.WaitingMax + 2).Select(_ => _transactions.BeginAdd(next, partitions: 1)).ToList();
        _transactions.Pass(1);
        Assert.Equal([true, true, false], adding.Take(3).Select(add => add.IsCompleted));
        Assert.Equal(ErrorCode.ConcurrentTransactions, Result(adding[0]));
        _transactions.Mark(_transactions.Sent[0], 0);
        Assert.All(adding.Skip(2), add => Assert.Equal(ErrorCode.None, Result(add)));
    }

    [Fact]
    public void Other_brokers_get_their_response_at_once()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        var next = producer with { ProducerEpoch = _transactions.End(producer).ProducerEpoch };
        Assert.Equal(ErrorCode.ConcurrentTransactions, Result(_transactions.BeginAdd(next, waits: false, partitions: 0)));
        Assert.Equal(ErrorCode.ConcurrentTransactions, _transactions.Call(coordinator => coordinator.VerifyPartitionsAsync(next)).Error);
    }

    [Fact]
    public void Partitions_are_added_once_and_may_be_verified()
    {
        var producer = _transactions.Init();
        Assert.Empty(_transactions.Call(coordinator => coordinator.VerifyPartitionsAsync(producer)).Added);
        Assert.Equal((ErrorCode.None, ErrorCode.None), (_transactions.Add(producer, 2, 0), _transactions.Add(producer, 1)));
        var end = _transactions.Log.LogEndOffset;
        Assert.Equal(ErrorCode.None, _transactions.Add(producer, 0, 1));
        Assert.Equal(end, _transactions.Log.LogEndOffset);
        Assert.Equal(
            (ErrorCode.None, 3),
            _transactions.Call(coordinator => coordinator.VerifyPartitionsAsync(producer)) is var (error, added)
                ? (error, added.Count)
                : default
        );
        Assert.Equal(Partitions(0, 1, 2), _transactions.Call(coordinator => coordinator.VerifyPartitionsAsync(producer)).Added);
    }

    [Fact]
    public void Only_the_current_producer_adds_or_verifies_partitions()
    {
        var old = _transactions.Init();
        var producer = _transactions.Init();
        foreach (
            var (asked, expected) in new[]
            {
                (old, ErrorCode.ProducerFenced),
                (producer with { ProducerEpoch = 2 }, ErrorCode.ProducerFenced),
                (producer with { ProducerId = 7 }, ErrorCode.InvalidProducerIdMapping),
                (producer with { TransactionalId = "other" }, ErrorCode.InvalidProducerIdMapping),
                (producer with { TransactionalId = "" }, ErrorCode.InvalidRequest),
            }
        )
        {
            Assert.Equal(expected, _transactions.Add(asked, 0));
            Assert.Equal(expected, _transactions.Call(coordinator => coordinator.VerifyPartitionsAsync(asked)).Error);
        }

        Assert.Equal("Empty 1", _transactions.State());
    }
}
