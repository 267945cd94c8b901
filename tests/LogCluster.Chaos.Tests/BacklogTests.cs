using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Tests;

public sealed class BacklogTests
{
    private readonly Backlog _backlog = new();

    public BacklogTests() => _backlog.Note(new ReaderStarted("r", ["t-0"]));

    [Fact]
    public void A_record_is_missing_until_it_is_read()
    {
        Assert.True(_backlog.IsEmpty);
        Write(5);
        Assert.False(_backlog.IsEmpty);
        _backlog.Note(new RecordRead("r", "t-0", 5, "p.1/0", 0));
        Assert.True(_backlog.IsEmpty);
    }

    [Fact]
    public void Other_partitions_do_not_matter()
    {
        _backlog.Note(new Produced("p", "t-1", "p.1/0", 0, 0, Outcome.Ok, 5));
        Assert.True(_backlog.IsEmpty);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_records_of_a_transaction_count_when_it_is_committed(bool isCommitted)
    {
        Write(5, "transaction");
        Assert.True(_backlog.IsEmpty);
        _backlog.Note(new TransactionEnded("p", "transaction", 0, 0, isCommitted ? Outcome.Ok : Outcome.Failed));
        Assert.Equal(!isCommitted, _backlog.IsEmpty);
    }

    private void Write(long offset, string? transaction = null) =>
        _backlog.Note(new Produced("p", "t-0", "p.1/0", 0, 0, Outcome.Ok, offset, transaction));
}
