using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using static LogCluster.Coordinators.Tests.Replies;
using static LogCluster.Coordinators.Tests.Transactions.TransactionFixture;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>InitProducerId: which producer is the newest of its transactional id.</summary>
public sealed class ProducerInitTests
{
    private readonly TransactionFixture _transactions = new();

    [Fact]
    public void Each_producer_gets_the_next_epoch_and_fences_the_one_before()
    {
        var first = _transactions.Init();
        Assert.Equal((1_000L, 0), (first.ProducerId, first.ProducerEpoch));
        var second = _transactions.Init(timeoutMs: 7_000);
        Assert.Equal((1_000L, 1), (second.ProducerId, second.ProducerEpoch));
        Assert.Equal(7_000, _transactions.Describe().TransactionTimeoutMs);
        Assert.Equal(
            (ErrorCode.ProducerFenced, ErrorCode.ProducerFenced),
            (_transactions.Add(first, 0), _transactions.End(first).ErrorCode)
        );
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(first));
        Assert.Equal(ErrorCode.None, _transactions.Add(second, 0));
        Assert.Equal(1_001, _transactions.Init(id: "other").ProducerId);
    }

    [Fact]
    public void A_producer_that_names_its_epoch_gets_the_next_and_may_repeat_the_request()
    {
        var first = _transactions.Init();
        var second = _transactions.Init(first);
        Assert.Equal(1, second.ProducerEpoch);
        Assert.Equal(second, _transactions.Init(first));
        Assert.Equal(second, _transactions.Init(first));
        Assert.Equal(2, _transactions.Init(second).ProducerEpoch);
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(first));
    }

    [Fact]
    public void A_repeated_request_is_fenced_once_another_producer_began()
    {
        var first = _transactions.Init();
        _transactions.Init(first);
        _transactions.Init();
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(first));
    }

    [Fact]
    public void A_repeated_request_does_not_touch_a_transaction_that_began_since()
    {
        var first = _transactions.Init();
        var second = _transactions.Init(first);
        Assert.Equal(ErrorCode.None, _transactions.Add(second, 0));
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(first));
        Assert.Equal("Ongoing 1", _transactions.State());
    }

    [Fact]
    public void A_producer_with_an_unknown_transactional_id_begins_anew()
    {
        var producer = _transactions.Init(new TransactionalProducer(Id, 77, 5));
        Assert.Equal((1_000L, 0), (producer.ProducerId, producer.ProducerEpoch));
    }

    [Theory]
    [InlineData(1_000, 0)]
    [InlineData(1_000, 2)]
    [InlineData(1_001, 1)]
    public void A_producer_with_another_id_or_epoch_is_fenced(long producerId, short epoch)
    {
        _transactions.Init();
        _transactions.Init();
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.InitError(new TransactionalProducer(Id, producerId, epoch)));
        Assert.Equal("Empty 1", _transactions.State());
    }

    [Fact]
    public void An_open_transaction_is_aborted_before_the_next_producer_begins()
    {
        _transactions.MarksAtOnce = false;
        var first = _transactions.Init();
        _transactions.Add(first, 0, 1);
        var next = _transactions.BeginInit();
        Assert.Equal((false, "PrepareAbort 1"), (next.IsCompleted, _transactions.State()));
        var ending = Assert.Single(_transactions.Sent);
        Assert.Equal((false, true, 1), (ending.IsCommit, ending.HasOwnEpoch, ending.Producer.ProducerEpoch));
        _transactions.Mark(ending, 0, 1);
        Assert.Equal((ErrorCode.None, 2), (Result(next).ErrorCode, Result(next).ProducerEpoch));
        Assert.Equal("Empty 2", _transactions.State());
    }

    [Fact]
    public void A_producer_that_interrupts_its_own_transaction_goes_on_with_the_epoch_of_the_abort()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        Assert.Equal(1, _transactions.Init(producer).ProducerEpoch);
        Assert.Equal("Empty 1", _transactions.State());
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(900_000, true)]
    [InlineData(900_001, false)]
    [InlineData(0, false)]
    [InlineData(-1, false)]
    public void The_timeout_has_limits(int timeoutMs, bool isAccepted)
    {
        var response = Result(_transactions.BeginInit(timeoutMs: timeoutMs));
        Assert.Equal(isAccepted ? ErrorCode.None : ErrorCode.InvalidTransactionTimeout, response.ErrorCode);
    }

    [Fact]
    public void A_request_without_an_id_or_with_half_a_producer_is_invalid()
    {
        Assert.Equal(ErrorCode.InvalidRequest, _transactions.InitError(id: ""));
        Assert.Equal(ErrorCode.InvalidRequest, _transactions.InitError(new TransactionalProducer(Id, 5, -1)));
        Assert.Equal(ErrorCode.InvalidRequest, _transactions.InitError(new TransactionalProducer(Id, -1, 5)));
    }

    [Fact]
    public void Without_a_controller_a_new_transactional_id_has_to_wait()
    {
        _transactions.HasProducerIds = false;
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, _transactions.InitError());
        Assert.Equal("none", _transactions.State());
        _transactions.HasProducerIds = true;
        _transactions.Init();
    }
}
