using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using static LogCluster.Coordinators.Tests.Transactions.TransactionFixture;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>ListTransactions and DescribeTransactions (KIP-664).</summary>
public sealed class TransactionListTests
{
    private readonly TransactionFixture _transactions = new();

    public TransactionListTests()
    {
        _transactions.Init(id: "empty");
        var committed = _transactions.Init(id: "committed");
        _transactions.Add(committed, 0);
        _transactions.End(committed);
        _transactions.Add(_transactions.Init(id: "open-old"), 0);
        _transactions.Pass(5_000);
        _transactions.Add(_transactions.Init(id: "open-new"), 2, 1);
    }

    private ListTransactionsResponse List(ListTransactionsRequest request) =>
        _transactions.Call(coordinator => coordinator.ListAsync(request));

    private IEnumerable<string> Ids(ListTransactionsRequest request) =>
        List(request).TransactionStates.Select(listed => listed.TransactionalId);

    [Fact]
    public void Transactions_are_listed_by_id() =>
        Assert.Equal(
            ["committed 1001 CompleteCommit", "empty 1000 Empty", "open-new 1003 Ongoing", "open-old 1002 Ongoing"],
            List(new()).TransactionStates.Select(listed => $"{listed.TransactionalId} {listed.ProducerId} {listed.TransactionState}")
        );

    [Fact]
    public void Filters_select_transactions_that_pass_all_of_them()
    {
        Assert.Equal(["open-new", "open-old"], Ids(new() { StateFilters = ["Ongoing"] }));
        Assert.Equal(["committed", "empty"], Ids(new() { StateFilters = ["Empty", "CompleteCommit"] }));
        Assert.Equal(["committed", "empty"], Ids(new() { ProducerIdFilters = [1_000, 1_001, 7] }));
        Assert.Equal(["committed", "open-old"], Ids(new() { DurationFilter = 4_000 }));
        Assert.Equal(["open-old"], Ids(new() { DurationFilter = 4_000, StateFilters = ["Ongoing"] }));
        Assert.Equal(["open-new", "open-old"], Ids(new() { TransactionalIdPattern = "open-.*" }));
        Assert.Empty(Ids(new() { TransactionalIdPattern = "open" }));
        Assert.Empty(Ids(new() { TransactionalIdPattern = "open-.*", StateFilters = ["Empty"] }));
    }

    [Fact]
    public void Unknown_states_are_named_once()
    {
        var response = List(new() { StateFilters = ["ongoing", "Dead", "PrepareEpochFence", "ongoing", ""] });
        Assert.Equal(["ongoing", ""], response.UnknownStateFilters);
        Assert.Empty(response.TransactionStates);
    }

    [Theory]
    [InlineData("[")]
    [InlineData("(a)\\1")]
    [InlineData("a(?=b)")]
    public void A_pattern_that_is_no_regular_expression_is_rejected(string pattern) =>
        Assert.Equal(ErrorCode.InvalidRegularExpression, List(new() { TransactionalIdPattern = pattern }).ErrorCode);

    [Fact]
    public void A_pattern_that_is_too_long_is_rejected() =>
        Assert.Equal(
            ErrorCode.InvalidRegularExpression,
            List(new() { TransactionalIdPattern = $"{new string('(', 10_000)}a{new string(')', 10_000)}" }).ErrorCode
        );

    [Fact]
    public void A_pattern_that_takes_too_many_steps_is_rejected()
    {
        var random = new Random(1);
        _transactions.Init(id: random.GetString("ab", 32_000));
        Assert.Equal(ErrorCode.InvalidRegularExpression, List(new() { TransactionalIdPattern = "(.*a.{0,40}){1,40}x" }).ErrorCode);
    }

    [Fact]
    public async Task Only_a_request_with_a_pattern_waits_for_the_pattern_of_another()
    {
        var oneAtATime = new AsyncLock();
        Task<bool> waiting;
        using (await oneAtATime.AcquireAsync())
        {
            waiting = new TransactionFilter(new() { TransactionalIdPattern = "a" }).TryApplyPatternAsync([], oneAtATime);
            Assert.False(waiting.IsCompleted);
            Assert.True(new TransactionFilter(new()).TryApplyPatternAsync([], oneAtATime).IsCompleted);
        }

        Assert.True(await waiting);
    }

    [Fact]
    public void A_transaction_is_described_with_its_partitions()
    {
        var described = _transactions.Describe("open-new");
        Assert.Equal(
            (1_003L, 0, TimeoutMs, "Ongoing"),
            (described.ProducerId, described.ProducerEpoch, described.TransactionTimeoutMs, described.TransactionState)
        );
        Assert.Equal([1, 2], Assert.Single(described.Topics).Partitions);
        Assert.InRange(described.TransactionStartTimeMs, _transactions.NowMs - 100, _transactions.NowMs);
        Assert.Equal(-1, _transactions.Describe("empty").TransactionStartTimeMs);
    }

    [Fact]
    public void A_repeated_or_unknown_id_is_described_once()
    {
        var response = _transactions.Call(coordinator =>
            coordinator.DescribeAsync(new DescribeTransactionsRequest { TransactionalIds = ["empty", "none", "", "empty"] })
        );
        Assert.Equal(
            [("empty", ErrorCode.None), ("none", ErrorCode.TransactionalIdNotFound), ("", ErrorCode.InvalidRequest)],
            response.TransactionStates.Select(described => (described.TransactionalId, described.ErrorCode))
        );
    }
}
