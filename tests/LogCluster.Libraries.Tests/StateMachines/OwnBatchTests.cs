using LogCluster.Records;

namespace LogCluster.StateMachines.Tests;

/// <summary>Commands that write a part of a transaction, and work that follows a commit.</summary>
public sealed class OwnBatchTests
{
    private readonly List<Exception> _reported = [];
    private readonly HostFixture<DoorMachine> _fixture;

    public OwnBatchTests() => _fixture = new HostFixture<DoorMachine>(new DoorMachine(), failureReport: _reported.Add);

    private Task<int> Plain(string door) => _fixture.Host.ExecuteAsync((machine, _) => machine.Push(door));

    private Task<int> Alone(Func<DoorMachine, Decision<int>> decide) =>
        _fixture.Host.ExecuteAsync((machine, _) => decide(machine), hasOwnBatch: true);

    private Task<int> Part(string door, long producerId = 7) =>
        Alone(machine => machine.Push(door) with { Transaction = new TransactionPart(producerId, 3) });

    private Task<int> End(bool isCommit) =>
        Alone(_ => new Decision<int>([], 0)
        {
            Transaction = new TransactionPart(7, 4, new EndTransactionMarker(isCommit, CoordinatorEpoch: 9)),
        });

    private string Header(long offset) =>
        _fixture.Log.HeaderAt(offset) is var batch
            ? $"{batch.ProducerId} {batch.ProducerEpoch} {(batch.IsTransactional ? "transactional" : "plain")} "
                + $"{(batch.IsControl ? "marker" : "data")}"
            : "";

    [Fact]
    public void Parts_of_transactions_have_batches_of_their_own_even_in_one_turn()
    {
        Task[] replies =
        [
            Plain("a"),
            Plain("b"),
            Part("c"),
            Part("d", producerId: 8),
            Plain("e"),
            Plain("f"),
            End(isCommit: true),
            Plain("g"),
        ];
        _fixture.Start();
        Assert.All(replies, reply => Assert.True(reply.IsCompletedSuccessfully));
        Assert.Equal([2, 1, 1, 2, 1, 1], _fixture.Log.BatchSizes);
        Assert.Equal(
            [
                "-1 -1 plain data",
                "7 3 transactional data",
                "8 3 transactional data",
                "-1 -1 plain data",
                "7 4 transactional marker",
                "-1 -1 plain data",
            ],
            new long[] { 0, 2, 3, 4, 6, 7 }.Select(Header)
        );
        Assert.Equal(["c 7", "d 8"], _fixture.Machine.Pending);
        Assert.Equal(["7 commit 6"], _fixture.Machine.Ends);
        Assert.Equal(["a", "b", "e", "f", "g"], _fixture.Machine.Open);
        _fixture.Stop();
    }

    [Fact]
    public void A_command_that_writes_no_part_after_all_appends_nothing()
    {
        Task<int>[] replies = [Plain("a"), Alone(_ => new Decision<int>([], 5)), Plain("b")];
        _fixture.Start();
        Assert.Equal([0, 5, 0], replies.Select(HostFixture<DoorMachine>.ResultOf));
        Assert.Equal([1, 1], _fixture.Log.BatchSizes);
        _fixture.Stop();
    }

    [Fact]
    public void A_failed_append_fails_the_command_that_waits_for_its_own_batch()
    {
        _fixture.Log.NextFailure = new IOException("no space");
        Task<int>[] failed = [Plain("a"), Part("b")];
        _fixture.Start();
        Assert.All(failed, reply => Assert.IsType<IOException>(reply.Exception?.InnerException));
        Assert.Equal((0, 0), (_fixture.Log.BatchSizes.Count, _fixture.Machine.Pending.Count));
        Assert.True(_fixture.Execute(machine => machine.Push("c")).IsCompletedSuccessfully);
        _fixture.Stop();
    }

    [Fact]
    public void A_failed_append_of_a_part_fails_that_command_alone()
    {
        _fixture.Start();
        Assert.True(_fixture.Execute(machine => machine.Push("a")).IsCompletedSuccessfully);
        _fixture.Log.NextFailure = new IOException("no space");
        var part = Part("b");
        _fixture.Pass(TimeSpan.Zero);
        Assert.IsType<IOException>(part.Exception!.InnerException);
        Assert.Equal(["a"], _fixture.Machine.Open);
        Assert.True(_fixture.Execute(machine => machine.Push("c")).IsCompletedSuccessfully);
        _fixture.Stop();
    }

    [Fact]
    public void A_part_whose_command_throws_fails_alone()
    {
        var (before, thrown, after) = (Plain("a"), Alone(_ => throw new FormatException("odd")), Plain("b"));
        _fixture.Start();
        Assert.IsType<CommandFailedException>(thrown.Exception!.InnerException);
        Assert.True(before.IsCompletedSuccessfully && after.IsCompletedSuccessfully);
        Assert.Equal([1, 1], _fixture.Log.BatchSizes);
        Assert.IsType<FormatException>(Assert.Single(_reported));
        _fixture.Stop();
    }

    [Fact]
    public void Work_that_follows_a_commit_runs_once_after_the_reply()
    {
        var runs = new List<bool>();
        Task<int>? reply = null;
        _fixture.Log.CommitsAtOnce = false;
        _fixture.Start();
        reply = _fixture.Execute(machine => machine.Push("a") with { Committed = () => runs.Add(reply!.IsCompletedSuccessfully) });
        Assert.Empty(runs);
        _fixture.Log.Commit(1);
        _fixture.Pass(TimeSpan.Zero);
        Assert.Equal([true], runs);
        _fixture.Stop();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Work_that_follows_a_commit_does_not_run_when_leadership_ends_first(bool isEpochChange)
    {
        var runs = 0;
        _fixture.Log.CommitsAtOnce = false;
        _fixture.Start();
        _ = _fixture.Execute(machine => machine.Push("a") with { Committed = () => runs++ });
        if (isEpochChange)
            _fixture.Log.LeaderEpoch = new(2);
        else
            _fixture.Log.IsLeader = false;
        _fixture.Log.Commit(1);
        _fixture.Pass(TimeSpan.FromSeconds(1));
        Assert.Equal(0, runs);
        _fixture.Stop();
    }
}
