using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>
/// Transactions under power failures, on nodes with flush.policy=async and one durable topic
/// (docs/internals/coordinators.md#internal-state). A power failure here truncates chosen coordinator logs to their last flush and
/// preserves the others, as the failure of some nodes of a cluster would.
/// </summary>
public sealed class OffsetFlushTests : IDisposable
{
    private const string Offsets = "__consumer_offsets";
    private const string Transactions = "__transaction_state";
    private const string Both = $"{Offsets},{Transactions}";

    private readonly TestBroker _broker = new(
        ("log.flush.policy", "async"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1")
    );

    /// <summary>The flushed segments of the coordinator logs in order, each with its length.</summary>
    private readonly List<(string Topic, string Path, long Bytes)> _flushes = [];
    private readonly Dictionary<string, int> _sequences = [];
    private TransactionalProducer _producer;
    private bool _isOld;

    /// <summary>How many of the flushes have completed when the power fails.</summary>
    private int _flushLimit = int.MaxValue;

    /// <summary>Whether the coordinator stores its records as release 0.12 did for a producer that it exempted from flushes.</summary>
    private bool _isExempt;

    public OffsetFlushTests()
    {
        _broker.Transactions = settings => settings with { Rules = new ExemptingRules(() => _isExempt) };
        _broker.Stop();
        // Only a cluster whose upgrade is not finalized can have a 0.12 coordinator.
        StoppedMetadataLog.Append(_broker.Machine, MetadataLogs.OwnLevel(3));
        _broker.Start();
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

    public static TheoryData<bool, string, string> Failures
    {
        get
        {
            var rows = new TheoryData<bool, string, string>();
            foreach (
                var (isOld, lost, script) in from isOld in (bool[])[false, true]
                from lost in (string[])[Offsets, Transactions, Both]
                from script in (string[])
                    [
                        "offset FAIL write commit",
                        "offset write FAIL commit",
                        "write FAIL offset commit",
                        "offset write commit FAIL",
                        "offset FAIL",
                    ]
                select (isOld, lost, script)
            )
                rows.Add(isOld, lost, script);
            foreach (var isOld in (bool[])[false, true])
                rows.Add(isOld, Both, "offset write commit CUT FAIL");
            return rows;
        }
    }

    public void Dispose() => _broker.Dispose();

    [Theory]
    [MemberData(nameof(Failures))]
    public void A_durable_write_and_its_offset_commit_together_or_not_at_all(bool isOld, string lost, string script)
    {
        _isOld = isOld;
        CommitPlain(count: 2);

        var isAcknowledged = RunScript(script, lost);
        Restart();

        Assert.Equal(isAcknowledged, StableOffset() == 100);
        _broker.Run(async connection => Assert.Equal(isAcknowledged ? 1 : 0, (await connection.ReadCommittedAsync("durable")).Length));
        Assert.Equal(script.Contains("commit", StringComparison.Ordinal), isAcknowledged);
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
    public void Exempt_offsets_that_lost_their_transaction_are_discarded_without_a_producer(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 1);
        RunExempt(() => Assert.True(Write("plain") && SendOffset(100)));

        LosePower(Transactions);

        Assert.Equal(1, StableOffset());
        Assert.Contains(_broker.Log, entry => entry.EventId == EventIds.OrphanedOffsetsDiscarded);
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void Exempt_offsets_that_lost_their_marker_are_not_committed_by_the_next_transaction(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 1);
        RunExempt(() => Assert.True(Write("plain") && SendOffset(100)), isFlushed: true);
        RunExempt(() => Assert.True(EndTransaction(isCommit: false)));

        LosePower(Offsets);

        Assert.True(SendOffset(5, group: "other") && EndTransaction());
        Assert.Equal((1, 5), (StableOffset(), StableOffset(group: "other")));
    }

    [Theory]
    [InlineData(false, "plain", true)]
    [InlineData(true, "plain", true)]
    [InlineData(false, "durable", false)]
    [InlineData(true, "durable", false)]
    public void An_exempt_transaction_commits_after_the_upgrade_unless_it_may_lack_the_offsets_of_durable_output(
        bool isOld,
        string output,
        bool commits
    )
    {
        _isOld = isOld;
        CommitPlain(count: 1);
        RunExempt(() => Assert.True(Write("plain") && SendOffset(99)), isFlushed: true);
        LosePower(lost: "");

        Assert.True(SendOffset(100) && Write(output));

        Assert.Equal(commits, EndTransaction());
        Assert.Equal(commits ? 100 : 1, StableOffset());
        Assert.Equal(!commits, _broker.Log.Exists(entry => entry.EventId == EventIds.TransactionOffsetsUnconfirmed));
    }

    [Theory]
    [MemberData(nameof(Protocols))]
    public void The_next_transaction_of_an_exempt_producer_may_write_to_a_durable_topic(bool isOld)
    {
        _isOld = isOld;
        RunExempt(() => CommitPlain(count: 2), isFlushed: true);
        LosePower(lost: "");

        Assert.True(SendOffset(100) && Write("durable") && EndTransaction());
        LosePower(Both);

        Assert.Equal(100, StableOffset());
    }

    [Fact]
    public void The_successor_of_an_exempt_producer_exceeds_the_epochs_that_the_coordinator_has_lost()
    {
        RunExempt(() => Assert.True(Write("durable")), isFlushed: true);
        RunExempt(() => Assert.True(EndTransaction(isCommit: false)));
        RunExempt(() =>
        {
            CommitPlain(count: 10);
            Assert.True(Write("plain") && SendOffset(5_000));
        });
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
    public void A_long_exempt_transaction_retains_its_offsets_across_a_restart(bool isOld)
    {
        _isOld = isOld;
        CommitPlain(count: 2);
        RunExempt(() => Assert.True(Write("plain") && SendOffset(100)), isFlushed: true);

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

    /// <summary>Runs requests as release 0.12 served them for an exempt producer.</summary>
    /// <param name="isFlushed">Whether their records reach the disk anyway. If not, the next power failure may lose them.</param>
    private void RunExempt(Action requests, bool isFlushed = false)
    {
        _flushLimit = isFlushed ? int.MaxValue : Math.Min(_flushLimit, _flushes.Count);
        _isExempt = true;
        requests();
        Settle();
        _isExempt = false;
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

        _flushLimit = int.MaxValue;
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

    private sealed class ExemptingRules(Func<bool> isExempt) : TransactionRules
    {
        public override Transaction Stored(Transaction transaction) =>
            isExempt() ? transaction with { Exemption = FlushExemption.Granted } : transaction;
    }
}
