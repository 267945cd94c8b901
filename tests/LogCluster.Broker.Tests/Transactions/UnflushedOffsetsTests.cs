using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>
/// Transactional offsets are flushed only if they depend on a durable topic (decision 0015). A power failure here truncates chosen
/// coordinator logs to their last flush and preserves the others entirely, as the failure of some nodes of a cluster would.
/// </summary>
public sealed class UnflushedOffsetsTests : IDisposable
{
    private const string Offsets = "__consumer_offsets";
    private const string Transactions = "__transaction_state";
    private const string Both = $"{Offsets},{Transactions}";

    private readonly TestBroker _broker = new(("offsets.topic.num.partitions", "1"), ("transaction.state.log.num.partitions", "1"));

    /// <summary>The flushed segments of the coordinator logs in order, each with its length.</summary>
    private readonly List<(string Topic, string Path, long Bytes)> _flushes = [];
    private readonly Dictionary<string, int> _sequences = [];
    private TransactionalProducer _producer;
    private bool _isOld;

    /// <summary>How many of the flushes have completed when the power fails.</summary>
    private int _flushLimit = int.MaxValue;

    public UnflushedOffsetsTests()
    {
        var disk = _broker.Machine.Disk;
        disk.Faults.Flushing = path =>
        {
            if (
                Array.Find([Offsets, Transactions], topic => path.Contains(topic, StringComparison.Ordinal)) is { } topic
                && path.EndsWith(".log", StringComparison.Ordinal)
            )
                _flushes.Add((topic, path, disk.Stat(path).LengthBytes));
        };
        _broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("plain");
            await connection.CreateTopicAsync("durable", 1, ("flush.policy", "group"));
            await connection.FindCoordinatorAsync("g");
            _producer = await connection.InitAsync("app");
        });
    }

    public static TheoryData<bool> Protocols => [false, true];

    public static TheoryData<bool, int, string, string> Failures
    {
        get
        {
            var rows = new TheoryData<bool, int, string, string>();
            foreach (
                var (isOld, earlierCount, lost, script) in from isOld in (bool[])[false, true]
                from earlierCount in (int[])[1, 2]
                from lost in (string[])[Offsets, Transactions, Both]
                from script in (string[])
                    [
                        "offset FAIL write commit",
                        "offset write FAIL commit",
                        "write FAIL offset commit",
                        "offset write commit FAIL",
                        "offset FAIL",
                    ]
                select (isOld, earlierCount, lost, script)
            )
                rows.Add(isOld, earlierCount, lost, script);
            foreach (var isOld in (bool[])[false, true])
                rows.Add(isOld, 2, Both, "offset write commit CUT FAIL");
            return rows;
        }
    }

    public void Dispose() => _broker.Dispose();

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Only_the_first_transaction_of_a_producer_flushes_beside_an_unrelated_durable_topic(bool isOld)
    {
        _isOld = isOld;
        Assert.NotEmpty(FlushesOf(() => CommitPlain(count: 1)));

        Assert.Empty(FlushesOf(() => CommitPlain(count: 20)));
        Assert.Equal(20, StableOffset());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void The_first_durable_write_flushes_the_offsets_before_the_outcome_and_later_offsets_at_once(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        Assert.True(SendOffset(100) && Write("durable"));

        Assert.Equal([Offsets, Transactions, Offsets], FlushesOf(() => Assert.True(EndTransaction())));
        Assert.Equal([Transactions, Offsets], FlushesOf(() => Assert.True(SendOffset(101))));
    }

    [Theory]
    [MemberData(nameof(Failures))]
    public void A_durable_write_and_its_offset_commit_together_or_not_at_all(bool isOld, int earlierCount, string lost, string script)
    {
        _isOld = isOld;
        CommitPlain(earlierCount);

        var isAcknowledged = RunScript(script, lost);
        Restart();

        Assert.Equal(isAcknowledged, StableOffset() == 100);
        _broker.Run(async connection => Assert.Equal(isAcknowledged ? 1 : 0, (await connection.ReadCommittedAsync("durable")).Length));
        Assert.True(isAcknowledged || !script.StartsWith("offset write commit", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(nameof(TransactionRules.MayEscalate), "offset FAIL write commit")]
    [InlineData(nameof(TransactionRules.MustFlushOffsets), "offset write commit CUT FAIL")]
    public void An_injected_bug_commits_a_durable_write_without_its_offset(string rule, string script)
    {
        _broker.Transactions = settings => settings with { Rules = new BrokenRule(rule) };
        LosePower(lost: "");
        CommitPlain(count: 1);

        Assert.True(RunScript(script, Both));
        Assert.Equal(1, StableOffset());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void The_offsets_of_a_transaction_that_also_consumes_a_durable_topic_survive(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        Assert.True(SendOffset(100) && SendOffset(7, topic: "durable") && EndTransaction());

        LosePower(Both);

        Assert.Equal((100, 7), (StableOffset(), StableOffset(topic: "durable")));
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Offsets_that_lost_their_transaction_are_discarded_without_a_producer(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 1);
        Assert.True(SendOffset(100));

        LosePower(Transactions);

        Assert.Equal(1, StableOffset());
        Assert.Contains(_broker.Log, entry => entry.EventId == EventIds.OrphanedOffsetsDiscarded);
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Offsets_that_lost_their_marker_are_not_committed_by_the_next_transaction(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 1);
        Assert.True(SendOffset(100));
        _broker.Run(connection => connection.CommitAsync("neighbour", "durable", (0, 1)));
        Assert.True(EndTransaction(isCommit: false));
        Settle();

        LosePower(Offsets);

        Assert.True(SendOffset(5, group: "other") && EndTransaction());
        Assert.Equal((1, 5), (StableOffset(), StableOffset(group: "other")));
    }

    [Theory]
    [InlineData(10)]
    [InlineData(OffsetDurabilities.CheckpointInterval + 10)]
    public void A_successor_keeps_the_producer_id_and_exceeds_the_epochs_that_the_coordinator_has_lost(int count)
    {
        CommitPlain(count);
        Assert.True(Write("plain") && SendOffset(5_000));
        var zombie = _producer;

        LosePower(Transactions);
        Restart();

        Assert.Equal(zombie.ProducerId, _producer.ProducerId);
        Assert.True(Write("plain") && SendOffset(6_000) && EndTransaction());
        Assert.Equal(6_000, StableOffset());
        _broker.Run(async connection =>
            Assert.Equal(ErrorCode.ProducerFenced, (await connection.CallAsync(End(zombie), EndVersion)).ErrorCode)
        );
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_timed_out_producer_stays_fenced(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        Assert.True(Write("plain") && SendOffset(100));
        _broker.Run(connection => connection.InitAsync("neighbour"));
        _broker.Run(connection => connection.CommitAsync("neighbour", "durable", (0, 1)));
        _broker.World.RunFor(TimeSpan.FromSeconds(75));

        LosePower(Both);

        Assert.False(EndTransaction());
        Assert.Equal(2, StableOffset());
    }

    [Fact]
    public void A_producer_that_times_out_after_a_failover_may_abort_and_continue()
    {
        CommitPlain(count: 2);
        Assert.True(SendOffset(100));
        LosePower(lost: "");
        _broker.World.RunFor(TimeSpan.FromSeconds(75));

        Assert.True(EndTransaction(isCommit: false) && SendOffset(101) && EndTransaction());
        Assert.Equal(101, StableOffset());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_write_to_an_exchange_with_a_durable_target_counts_as_durable(bool isOld)
    {
        _isOld = isOld;
        _broker.Run(connection => connection.CreateTopicAsync("x", 1, ("exchange.type", "fanout"), ("exchange.bindings", "durable")));
        CommitPlain(count: 2);
        Assert.True(Write("x") && SendOffset(100) && EndTransaction());

        LosePower(Both);

        Assert.Equal(100, StableOffset());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Pending_offsets_are_protected_once_their_topic_becomes_durable(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        Assert.True(SendOffset(100));
        Configure("plain", "flush.policy", "group");
        Assert.True(EndTransaction());

        LosePower(Both);

        Assert.Equal(100, StableOffset());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Flushing_pending_offsets_does_not_move_them_behind_a_later_commit(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        Assert.True(SendOffset(100));
        _broker.Run(connection => connection.CommitAsync("g", "plain", (0, 500)));

        Assert.True(Write("durable") && EndTransaction());
        Assert.Equal(500, StableOffset());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Offsets_of_a_deleted_topic_do_not_count_as_lost(bool isOld)
    {
        _isOld = isOld;
        _broker.Run(connection => connection.CreateTopicAsync("input"));
        CommitPlain(count: 2);
        Assert.True(SendOffset(100, topic: "input") && Write("durable"));
        _broker.Run(connection => connection.DeleteTopicAsync("input"));
        Settle();

        Assert.True(EndTransaction());
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void A_long_transaction_retains_its_unflushed_offsets_across_a_restart(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        Assert.True(SendOffset(100));

        LosePower(lost: "");
        _broker.World.RunFor(TimeSpan.FromSeconds(20));

        Assert.True(EndTransaction());
        Assert.Equal(100, StableOffset());
    }

    [Theory]
    [InlineData(false, "exchange")]
    [InlineData(true, "exchange")]
    [InlineData(false, "flush.policy")]
    [InlineData(true, "flush.policy")]
    [InlineData(false, "exchange.bindings")]
    public void A_successor_does_not_commit_abandoned_records_to_a_durable_topic(bool isOld, string cause)
    {
        _isOld = isOld;
        var (topic, target) = cause == "flush.policy" ? ("plain", "plain") : ("x", "durable");
        var binding = cause == "exchange" ? "durable" : "plain";
        _broker.Run(connection => connection.CreateTopicAsync("x", 1, ("exchange.type", "fanout"), ("exchange.bindings", binding)));
        Assert.True(SendOffset(1) && EndTransaction() && Write(topic) && SendOffset(100));
        if (cause != "exchange")
            Configure(topic, cause, cause == "flush.policy" ? "group" : "durable");

        LosePower(Transactions);
        Restart();
        Assert.True(Write(topic) && SendOffset(100) && EndTransaction());
        _broker.World.RunFor(TimeSpan.FromSeconds(10));

        _broker.Run(async connection => Assert.Single(await connection.ReadCommittedAsync(target)));
    }

    [Fact]
    public void A_rejected_offset_does_not_count_as_lost()
    {
        CommitPlain(count: 2);
        var request = Commit(_producer, "g", "plain", 100);
        request.Topics[0].Partitions[0].CommittedMetadata = new string('m', 5_000);
        Assert.False(Succeeds(async connection => (await connection.CallAsync(request, version: 5)).Topics[0].Partitions[0].ErrorCode));

        Assert.True(Write("durable") && EndTransaction());
    }

    private void Configure(string topic, string key, string value)
    {
        var resource = new IncrementalAlterConfigsRequest.AlterConfigsResource { ResourceType = 2, ResourceName = topic };
        resource.Configs.Add(new() { Name = key, Value = value });
        _broker.Run(connection => connection.CallAsync(new IncrementalAlterConfigsRequest { Resources = [resource] }, version: 1));
        Settle();
    }

    /// <summary>Runs the steps of a transaction until one fails. Returns true if its commit was acknowledged.</summary>
    /// <param name="script">FAIL is a power failure. CUT moves that failure to the moment when the outcome has just been flushed.</param>
    private bool RunScript(string script, string lost)
    {
        foreach (var step in script.Split(' '))
        {
            if (step == "FAIL")
                LosePower(lost);
            else if (step == "CUT")
                _flushLimit = _flushes.FindLastIndex(flush => flush.Topic == Transactions) + 1;
            else if (
                !(
                    step switch
                    {
                        "offset" => SendOffset(100),
                        "write" => Write("durable"),
                        _ => EndTransaction(),
                    }
                )
            )
                return false;
        }

        return script.Contains("commit", StringComparison.Ordinal);
    }

    private List<string> FlushesOf(Action action)
    {
        var count = _flushes.Count;
        action();
        Settle();
        return [.. _flushes.Skip(count).Select(flush => flush.Topic)];
    }

    private void Settle() => _broker.World.RunFor(TimeSpan.FromMilliseconds(100));

    /// <param name="lost">The topics that lose their unflushed records.</param>
    private void LosePower(string lost)
    {
        _broker.Kill();
        foreach (var topic in lost.Split(',', StringSplitOptions.RemoveEmptyEntries))
        {
            var (_, path, bytes) = _flushes.Take(_flushLimit).Last(flush => flush.Topic == topic);
            using var file = _broker.Machine.Disk.Open(path, DiskOpen.Existing);
            file.SetLength(bytes);
        }

        _broker.Start();
        Settle();
    }

    /// <summary>Replaces the producer, which aborts its open transaction.</summary>
    private void Restart()
    {
        _broker.Run(async connection => _producer = await connection.InitAsync("app"));
        _sequences.Clear();
    }

    /// <summary>Commits transactions on non-durable topics, with the offsets from 1 to the count.</summary>
    private void CommitPlain(int count)
    {
        for (var offset = 1; offset <= count; offset++)
            Assert.True(Write("plain") && SendOffset(offset) && EndTransaction());
    }

    private bool Write(string topic)
    {
        if (
            _isOld
            && !Succeeds(async connection =>
                (await connection.CallAsync(Add(_producer, AddVersion, topic, 0), AddVersion))
                    .ResultsByTopicV3AndBelow[0]
                    .ResultsByPartition[0]
                    .PartitionErrorCode
            )
        )
            return false;
        var (sequence, version) = (_sequences.GetValueOrDefault(topic), (short)(_isOld ? 11 : 12));
        _sequences[topic] = sequence + 1;
        return Succeeds(async connection =>
            (await connection.CallAsync(Produce(version, _producer, topic, Uuid.Zero, "x", sequence), version)).Only().ErrorCode
        );
    }

    private bool SendOffset(long offset, string group = "g", string topic = "plain")
    {
        var add = new AddOffsetsToTxnRequest
        {
            TransactionalId = _producer.TransactionalId,
            ProducerId = _producer.ProducerId,
            ProducerEpoch = _producer.ProducerEpoch,
            GroupId = group,
        };
        if (_isOld && !Succeeds(async connection => (await connection.CallAsync(add, version: 4)).ErrorCode))
            return false;
        return Succeeds(async connection =>
            (await connection.CallAsync(Commit(_producer, group, topic, offset), (short)(_isOld ? 4 : 5))).Topics[0].Partitions[0].ErrorCode
        );
    }

    private bool EndTransaction(bool isCommit = true) =>
        Succeeds(async connection =>
        {
            var response = await connection.CallAsync(End(_producer, isCommit), _isOld ? (short)4 : EndVersion);
            if (!_isOld && response.ErrorCode == ErrorCode.None)
            {
                _producer = _producer with { ProducerEpoch = response.ProducerEpoch };
                _sequences.Clear();
            }

            return response.ErrorCode;
        });

    private long StableOffset(string group = "g", string topic = "plain")
    {
        var request = new OffsetFetchRequest
        {
            RequireStable = true,
            Groups = [new() { GroupId = group, Topics = [new() { Name = topic, PartitionIndexes = [0] }] }],
        };
        var offset = -1L;
        Assert.True(
            Succeeds(async connection =>
            {
                var partition = (await connection.CallAsync(request, version: 9)).Groups[0].Topics[0].Partitions[0];
                offset = partition.CommittedOffset;
                return partition.ErrorCode;
            })
        );
        return offset;
    }

    /// <summary>Sends a request, and retries it for ten seconds as a client would.</summary>
    private bool Succeeds(Func<TestConnection, Task<ErrorCode>> send)
    {
        var error = ErrorCode.None;
        _broker.Run(async connection =>
        {
            for (var attempt = 0; attempt < 100; attempt++)
            {
                error = await send(connection);
                if (
                    error is not (ErrorCode.CoordinatorLoadInProgress or ErrorCode.ConcurrentTransactions or ErrorCode.UnstableOffsetCommit)
                )
                    return;
                await _broker.Delay(TimeSpan.FromMilliseconds(100));
            }

            Assert.Fail($"The request still fails with {error}.");
        });
        return error == ErrorCode.None;
    }

    private sealed class BrokenRule(string name) : TransactionRules
    {
        public override bool MayEscalate(bool hasSeenStart) => name == nameof(MayEscalate) || base.MayEscalate(hasSeenStart);

        public override bool MustFlushOffsets(int unflushedCount) =>
            name != nameof(MustFlushOffsets) && base.MustFlushOffsets(unflushedCount);
    }
}
