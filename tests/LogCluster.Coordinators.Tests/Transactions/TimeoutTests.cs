using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using static LogCluster.Coordinators.Tests.Transactions.TransactionFixture;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>Transactions that take too long, and transactional ids that are no longer used.</summary>
public sealed class TimeoutTests
{
    private const int CheckMs = 1_000;
    private const int ExpirationMs = 3_600_000;

    private readonly TransactionFixture _transactions = new(
        new TransactionSettings
        {
            TimeoutCheckIntervalMs = CheckMs,
            ExpiryCheckIntervalMs = CheckMs,
            IdExpirationMs = ExpirationMs,
        }
    );

    /// <summary>A producer whose transaction took too long.</summary>
    private TransactionalProducer TimeOut()
    {
        var producer = _transactions.Init();
        _transactions.Add(producer, 0);
        _transactions.Pass(TimeoutMs - CheckMs);
        Assert.Equal("Ongoing 0", _transactions.State());
        _transactions.Pass(2 * CheckMs);
        Assert.Equal("CompleteAbort 1", _transactions.State());
        return producer;
    }

    [Fact]
    public void A_two_phase_commit_that_kafka_has_begun_never_times_out() =>
        Assert.False(TransactionRules.Default.HasTimedOut(new Transaction(Id) { TimeoutMs = int.MaxValue }, openMs: long.MaxValue));

    [Theory]
    [InlineData((short)2)]
    [InlineData((short)0)]
    public void A_transaction_that_takes_too_long_is_aborted_and_its_producer_cannot_commit(short version)
    {
        _transactions.Version = version;
        var producer = TimeOut();
        Assert.Equal(ErrorCode.ProducerFenced, _transactions.End(producer, hasOwnEpoch: version == 2).ErrorCode);
        var ending = Assert.Single(_transactions.Sent);
        Assert.Equal((false, version == 2, 1), (ending.IsCommit, ending.HasOwnEpoch, ending.Producer.ProducerEpoch));
    }

    [Fact]
    public void After_a_timeout_the_producer_aborts_and_goes_on()
    {
        var producer = TimeOut();
        var aborted = _transactions.End(producer, isCommit: false);
        Assert.Equal((ErrorCode.None, 1), (aborted.ErrorCode, aborted.ProducerEpoch));
        Assert.Equal(ErrorCode.None, _transactions.Add(producer with { ProducerEpoch = 1 }, 0));
    }

    [Fact]
    public void After_a_timeout_the_producer_may_ask_for_the_next_epoch()
    {
        Assert.Equal(1, _transactions.Init(TimeOut()).ProducerEpoch);
        Assert.Equal("Empty 1", _transactions.State());
    }

    [Fact]
    public void Many_transactions_time_out_together()
    {
        for (var i = 0; i < 450; i++)
            _transactions.Add(_transactions.Init(id: $"tx-{i}"), 0);
        _transactions.Pass(TimeoutMs + (3 * CheckMs));
        Assert.Equal(450, _transactions.Sent.Count);
        Assert.All([0, 199, 200, 449], i => Assert.Equal("CompleteAbort 1", _transactions.State($"tx-{i}")));
    }

    [Fact]
    public void Only_an_id_without_an_open_transaction_expires()
    {
        _transactions.Init(id: "idle");
        var ended = _transactions.Init(id: "ended");
        _transactions.Add(ended, 0);
        _transactions.End(ended);
        _transactions.MarksAtOnce = false;
        var ending = _transactions.Init(id: "ending");
        _transactions.Add(ending, 0);
        _transactions.End(ending);
        _transactions.Pass(ExpirationMs / 2);
        _transactions.Init(id: "used");
        _transactions.Pass((ExpirationMs / 2) + CheckMs);
        Assert.Equal(
            ["none", "none", "PrepareCommit 1", "Empty 0"],
            new[] { "idle", "ended", "ending", "used" }.Select(_transactions.State)
        );
        _transactions.FailOver();
        Assert.Equal(
            ["none", "none", "PrepareCommit 1", "Empty 0"],
            new[] { "idle", "ended", "ending", "used" }.Select(_transactions.State)
        );
        Assert.Equal(ErrorCode.InvalidProducerIdMapping, _transactions.Add(ended with { ProducerEpoch = 1 }, 0));
    }

    [Fact]
    public void Many_ids_expire_together()
    {
        for (var i = 0; i < 450; i++)
            _transactions.Init(id: $"tx-{i}");
        _transactions.Pass(ExpirationMs + (2 * CheckMs));
        Assert.All([0, 199, 200, 449], i => Assert.Equal("none", _transactions.State($"tx-{i}")));
    }

    [Fact]
    public void Transactions_time_out_and_expire_although_their_records_exceed_a_segment()
    {
        _transactions.Log.BatchBytesMax = 1 << 20;
        var ids = Enumerable.Range(0, 100).Select(i => $"{i}".PadRight(32_000, 'x')).ToList();
        foreach (var id in ids)
            _transactions.Add(_transactions.Init(id: id), 0);
        _transactions.Pass(TimeoutMs + (3 * CheckMs));
        Assert.Equal(["CompleteAbort 1"], ids.Select(_transactions.State).Distinct(StringComparer.Ordinal));
        _transactions.Pass(ExpirationMs + (2 * CheckMs));
        Assert.Equal(["none"], ids.Select(_transactions.State).Distinct(StringComparer.Ordinal));
    }
}
