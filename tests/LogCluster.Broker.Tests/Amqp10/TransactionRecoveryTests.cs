using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Transaction;

namespace LogCluster.Broker.Tests.Amqp10;

[Trait("Category", "Slow")]
public sealed class TransactionRecoveryTests
{
    private const string StateTopic = "__transaction_state";

    public static IEnumerable<object[]> Crashes =>
        from phase in Enum.GetValues<CommitPhase>()
        from victim in (string[])["client", "power", "in", "out", StateTopic]
        select new object[] { phase, victim };

    /// <param name="victim">The client's node, all nodes, or the leader of a topic.</param>
    [Theory]
    [MemberData(nameof(Crashes))]
    public void A_commit_is_atomic_through_a_crash_in_any_phase(CommitPhase phase, string victim)
    {
        var gate = new PhaseGate(phase);
        using var cluster = Start(gate);
        var losesClient = victim is "client" or "power";
        cluster.Run(async () =>
        {
            var victimId = losesClient
                ? 1
                : cluster.Image.FindTopic(victim == StateTopic ? victim : $"{victim}-queue")!.Partitions[0].Leader.Value;
            var survivorId = (victimId % 3) + 1;
            var committing = await gate.SuspendAsync(cluster, losesClient ? victimId : survivorId);
            int[] crashed = victim == "power" ? [1, 2, 3] : [victimId];
            Array.ForEach(crashed, id => cluster.Machine(id).Crash(powerLoss: true));
            gate.Open();
            if (victim == "power")
                await Task.WhenAll(crashed.Select(cluster.Begin));
            if (!losesClient)
                Assert.Null(await committing);

            // This is less than the transaction timeout, so only the fencing can have aborted the transaction.
            await cluster.Delay(TimeSpan.FromSeconds(15));
            await ExpectAsync(await cluster.OpenAmqpAsync(survivorId), isCommitted: !losesClient || phase == CommitPhase.Complete);
        });
        Assert.Empty(cluster.Failures);
    }

    [Theory]
    [InlineData(CommitPhase.Complete, false)]
    [InlineData(CommitPhase.Complete, true)]
    [InlineData(CommitPhase.Decide, true)]
    public void Participants_receive_the_outcome_when_the_producer_epoch_overflows(CommitPhase phase, bool crashes)
    {
        var gate = new PhaseGate(phase);
        using var cluster = Start(gate, Transaction.EpochMax);
        cluster.Run(async () =>
        {
            _ = await gate.SuspendAsync(cluster, 2);
            int[] crashed = crashes ? [1, 2, 3] : [];
            Array.ForEach(crashed, id => cluster.Machine(id).Crash(powerLoss: true));
            gate.Open();
            await Task.WhenAll(crashed.Select(cluster.Begin));
            await cluster.Delay(TimeSpan.FromSeconds(15));
            var channel = await cluster.OpenAmqpAsync(1);
            await ExpectAsync(channel, isCommitted: phase == CommitPhase.Complete);

            await channel.FillAsync("in", "a", "b");
            Assert.Null(await TransferAsync(await cluster.OpenAmqp10Async(2), count: 2));

            // A participant that has missed a commit would requeue its message after the transaction timeout.
            await cluster.Delay(TimeSpan.FromMinutes(1));
            Assert.Empty(await channel.DrainAsync("in"));
            Assert.Equal(["a", "b"], await channel.DrainAsync("out"));
        });
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void No_message_overtakes_a_prepared_message_of_its_group()
    {
        var gate = new PhaseGate(CommitPhase.Decide);
        using var cluster = Start(gate);
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DrainAsync("in");
            var client = await cluster.OpenAmqp10Async(1);
            var sender = await client.SenderAsync("in");
            foreach (var body in new[] { "a", "b" })
                await sender.SendAsync(body, Amqp10Client.Composite(Descriptor.Properties, [.. new object?[10], "group"]));
            _ = await gate.SuspendAsync(cluster, 2);
            gate.Client!.Dispose();

            var successor = await client.ReceiverAsync("in");

            Assert.Equal(("a", "b"), ((await successor.NextAsync()).Body, (await successor.NextAsync()).Body));
        });
    }

    [Fact]
    public void A_prepared_message_survives_a_purge_and_the_loss_of_its_consumer()
    {
        var gate = new PhaseGate(CommitPhase.Decide);
        using var cluster = Start(gate);
        cluster.RunAmqp(1, async channel =>
        {
            _ = await gate.SuspendAsync(cluster, 2);
            gate.Client!.Dispose();
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Empty(await channel.DrainAsync("in"));
            await channel.CallAsync("queue.purge", "in");
            await cluster.Delay(TimeSpan.FromSeconds(30));
            gate.Open();
            await ExpectAsync(channel, isCommitted: false);
        });
    }

    [Fact]
    public void A_prepare_that_arrives_after_the_abort_is_released()
    {
        var gate = new PhaseGate(CommitPhase.Prepare);
        using var cluster = Start(gate);
        cluster.RunAmqp(1, async channel =>
        {
            var committing = await gate.SuspendAsync(cluster, 2);
            await cluster.Delay(TimeSpan.FromSeconds(50));
            gate.Open();
            Assert.Matches("^amqp:transaction:rollback", await committing);
            await cluster.Delay(TimeSpan.FromSeconds(35));
            await ExpectAsync(channel, isCommitted: false);
        });
    }

    [Fact]
    public void An_unknown_outcome_closes_the_connection()
    {
        var gate = new PhaseGate(CommitPhase.Decide);
        using var cluster = Start(gate);
        cluster.Run(async () =>
        {
            var committing = await gate.SuspendAsync(cluster, 1);
            cluster.Kill(2);
            cluster.Kill(3);
            gate.Open();
            Assert.Matches("^Close ", await committing.ErrorAsync());
        });
    }

    [Fact]
    public void A_restore_aborts_a_prepared_transaction()
    {
        var gate = new PhaseGate(CommitPhase.Decide);
        using var source = Start(gate, config: ("logcluster.backup.url", BackedUpCluster.Address));
        source.Run(async () =>
        {
            _ = await gate.SuspendAsync(source, 2);
            await source.BackUpAsync();
        });
        using var target = source.Successor(1);
        target.RunAmqp(1, async channel =>
        {
            await target.RestoreAsync(BackedUpCluster.Everything());
            await ExpectAsync(channel, isCommitted: false);
        });
    }

    /// <summary>Without the pause, only some restore points split a transaction, so the test takes one at several moments.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Only_the_commit_pause_keeps_concurrent_transactions_whole_in_a_backup(bool pauses) =>
        Assert.Equal(pauses, Array.TrueForAll([370, 350, 330], waitingCount => RestoresWholeTransactions(pauses, waitingCount)));

    /// <summary>Requests a restore point when concurrent transfers have left this many of 400 orders, and restores it.</summary>
    private static bool RestoresWholeTransactions(bool pauses, int waitingCount)
    {
        using var source = BackedUpCluster.WithBackup(3);
        source.RestartWith(new() { PausesCommits = pauses });
        var orders = Enumerable.Range(100, 400).Select(number => $"{number}").ToList();
        source.RunAmqp(1, async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("in"), orders);
            Assert.Null(await TransferAsync(await source.OpenAmqp10Async(1)));
            await source.BackUpAsync();
            var tellers = Enumerable
                .Range(0, 9)
                .Select(async id => await TransferAsync(await source.OpenAmqp10Async((id % 3) + 1), count: 40))
                .ToList();
            while (await channel.CountAsync("in") > waitingCount)
                await source.Delay(TimeSpan.FromMilliseconds(5));
            await source.BackUpAsync();
            Assert.All(await Task.WhenAll(tellers), Assert.Null);
        });
        using var target = source.Successor(1);
        var isWhole = false;
        target.RunAmqp(1, async channel =>
        {
            await target.RestoreAsync(BackedUpCluster.Everything());
            var (waiting, booked) = (await channel.DrainAsync("in"), await channel.DrainAsync("out"));
            Assert.InRange(booked.Count, 10, 350);
            isWhole = orders.SequenceEqual(waiting.Concat(booked).Order(StringComparer.Ordinal), StringComparer.Ordinal);
        });
        return isWhole;
    }

    /// <summary>Starts three nodes that have committed one transaction, and have one order waiting.</summary>
    private static TestCluster Start(PhaseGate gate, short firstEpoch = 0, params (string, string)[] config)
    {
        var cluster = TestCluster.Unstarted(
            3,
            [
                AmqpNodes.Listener,
                ("transaction.state.log.num.partitions", "1"),
                ("offsets.topic.num.partitions", "1"),
                ("share.coordinator.state.topic.num.partitions", "3"),
                .. config,
            ]
        );
        cluster.FirstProducerEpoch = firstEpoch;
        cluster.Amqp = new() { BeforeCommitPhase = gate.PassAsync };
        cluster.Run(() => Task.WhenAll(Enumerable.Range(1, 3).Select(cluster.Begin)));
        cluster.RunAmqp(1, async channel =>
        {
            var client = await cluster.OpenAmqp10Async(1);
            await client.SenderAsync("in");
            await channel.FillAsync("in", "first", "order");
            Assert.Null(await TransferAsync(client));
        });
        return cluster;
    }

    /// <summary>Moves messages from one queue to another, each in its own transaction. Returns the first failure.</summary>
    private static async Task<string?> TransferAsync(Amqp10Client client, int count = 1)
    {
        var (source, target) = (await client.ReceiverAsync("in", credit: 0), await client.SenderAsync("out"));
        for (var i = 0; i < count; i++)
        {
            source.Grant(1);
            var (transaction, delivery) = (await DeclareAsync(client), await source.NextAsync());
            transaction.Settle(source, delivery);
            await transaction.SendAsync(target, delivery.Body);
            if (await transaction.DischargeAsync() is { } failure)
                return failure;
        }

        return null;
    }

    private static async Task ExpectAsync(AmqpChannel channel, bool isCommitted)
    {
        await channel.FillAsync("out", "last");
        Assert.Equal(isCommitted ? ["first", "order", "last"] : ["first", "last"], await channel.DrainAsync("out"));
        Assert.Equal(isCommitted ? [] : ["order"], await channel.DrainAsync("in"));
    }

    /// <summary>Suspends a commit before one of its phases.</summary>
    private sealed class PhaseGate(CommitPhase phase)
    {
        private readonly TaskCompletionSource _reached = new();
        private readonly TaskCompletionSource _opened = new();

        public Amqp10Client? Client { get; private set; }

        /// <summary>Starts a transfer through a node, and returns its result task once the commit has reached the phase.</summary>
        public async Task<Task<string?>> SuspendAsync(TestCluster cluster, int id)
        {
            Client = await cluster.OpenAmqp10Async(id);
            var committing = TransferAsync(Client);
            await _reached.Task;
            return committing;
        }

        public Task PassAsync(CommitPhase next)
        {
            if (next != phase || Client is null)
                return Task.CompletedTask;
            _reached.TrySetResult();
            return _opened.Task;
        }

        public void Open() => _opened.SetResult();
    }
}
