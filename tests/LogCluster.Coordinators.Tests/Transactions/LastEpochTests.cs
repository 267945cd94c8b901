using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using static LogCluster.Coordinators.Tests.Transactions.TransactionFixture;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>Producers whose epochs are used up get another id. One more epoch remains for the coordinator.</summary>
public sealed class LastEpochTests
{
    private const short Last = Transaction.EpochMax;

    private readonly TransactionFixture _transactions = new();
    private readonly TransactionalProducer _worn = new(Id, 5, Last);

    private void Load(TransactionState state, params int[] partitions) =>
        _transactions.Load(
            new Transaction(Id)
            {
                ProducerId = _worn.ProducerId,
                PreviousProducerId = _worn.ProducerId,
                ProducerEpoch = Last,
                TimeoutMs = TimeoutMs,
                State = state,
                Partitions = [.. partitions.Select(Partition)],
                StartedMs = partitions.Length > 0 ? _transactions.NowMs : -1,
                UpdatedMs = _transactions.NowMs,
                ClientVersion = Transaction.OwnEpochVersion,
            }
        );

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_next_producer_gets_another_id(bool isKnown)
    {
        Load(TransactionState.Empty);
        var next = _transactions.Init(isKnown ? _worn : null);
        Assert.Equal((1_000L, 0), (next.ProducerId, next.ProducerEpoch));
        if (isKnown)
            Assert.Equal((next, next), (_transactions.Init(_worn), _transactions.Init(_worn)));
        else
            Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(_worn));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_response_to_the_end_has_the_new_id_even_when_it_is_repeated(bool isCommit)
    {
        Load(TransactionState.Ongoing, 0);
        _transactions.MarksAtOnce = false;
        var ended = _transactions.End(_worn, isCommit);
        Assert.Equal((ErrorCode.None, 1_000L, 0), (ended.ErrorCode, ended.ProducerId, ended.ProducerEpoch));
        var ending = Assert.Single(_transactions.Sent);
        // The markers belong to the old id, and have the epoch that no producer gets.
        Assert.Equal((5L, short.MaxValue), (ending.Producer.ProducerId, ending.Producer.ProducerEpoch));
        Repeat();
        // The client may begin its next transaction at once.
        var next = new TransactionalProducer(Id, 1_000, 0);
        Assert.Equal(ErrorCode.ConcurrentTransactions, Replies.Result(_transactions.BeginAdd(next, waits: false, partitions: 0)));
        _transactions.FailOver();
        Repeat();
        _transactions.Mark(_transactions.Sent[^1], 0);
        Repeat();
        Assert.Equal(ErrorCode.None, _transactions.Add(next, 0));
        Assert.Equal(ErrorCode.InvalidProducerIdMapping, _transactions.Add(_worn, 0));

        void Repeat()
        {
            var again = _transactions.End(_worn, isCommit);
            Assert.Equal((ErrorCode.None, 1_000L, 0), (again.ErrorCode, again.ProducerId, again.ProducerEpoch));
            Assert.Equal(isCommit ? ErrorCode.InvalidTxnState : ErrorCode.ProducerFenced, _transactions.End(_worn, !isCommit).ErrorCode);
        }
    }

    [Fact]
    public void An_abort_without_partitions_gets_the_new_id_too()
    {
        Load(TransactionState.Empty);
        var ended = _transactions.End(_worn, isCommit: false);
        Assert.Equal((ErrorCode.None, 1_000L, 0), (ended.ErrorCode, ended.ProducerId, ended.ProducerEpoch));
        Assert.Equal("CompleteAbort 0", _transactions.State());
    }

    [Fact]
    public void An_old_producer_keeps_its_last_epoch()
    {
        Load(TransactionState.Ongoing, 0);
        Assert.Equal(ErrorCode.None, _transactions.End(_worn, hasOwnEpoch: false).ErrorCode);
        Assert.Equal($"CompleteCommit {Last}", _transactions.State());
    }

    [Fact]
    public void After_a_timeout_in_the_last_epoch_only_the_next_request_for_an_epoch_succeeds()
    {
        Load(TransactionState.Ongoing, 0);
        _transactions.Pass(TimeoutMs + 10_000);
        Assert.Equal($"CompleteAbort {short.MaxValue}", _transactions.State());
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.End(_worn, isCommit: false).ErrorCode);
        var next = _transactions.Init(_worn);
        Assert.Equal((1_000L, 0), (next.ProducerId, next.ProducerEpoch));
        Assert.Equal(next, _transactions.Init(_worn));
    }
}
