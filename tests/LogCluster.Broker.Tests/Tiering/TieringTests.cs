using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Buckets;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>What clients and operators see of a topic whose old segments are in a bucket.</summary>
[Trait("Category", "Slow")]
public sealed class TieringTests
{
    /// <summary>Forty records, of which the disks keep the last segment.</summary>
    private static TestCluster Filled(int nodeCount, params (string Key, string? Value)[] configs)
    {
        var cluster = Create(nodeCount);
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync(configs);
            await cluster.FillAsync(0, 40);
            await cluster.UntilAsync(() => Enumerable.Range(1, nodeCount).All(node => cluster.LogOf(node).LocalStartOffset == 36));
        });
        return cluster;
    }

    [Fact]
    public void Old_segments_leave_the_disk_and_are_read_and_searched_also_after_a_power_loss()
    {
        using var cluster = Filled(1);
        cluster.LogOf(1).Flush();
        cluster.Machine(1).Crash(powerLoss: true);
        cluster.Start(1);
        cluster.Run(async () =>
        {
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
            Assert.Equal(ValuesOf(6, 40), await cluster.ReadAsync(6));
            foreach (var offset in Enumerable.Range(0, 40))
                Assert.Equal((ErrorCode.None, offset), await cluster.ListAsync(Batches.FirstTimestampMs + offset));
            long[] queries =
            [
                OffsetQuery.Earliest,
                OffsetQuery.MaxTimestamp,
                OffsetQuery.EarliestLocal,
                OffsetQuery.LatestTiered,
                OffsetQuery.EarliestPendingUpload,
            ];
            foreach (var (query, offset) in queries.Zip([0L, 39, 36, 35, 36]))
                Assert.Equal((ErrorCode.None, offset), await cluster.ListAsync(query));
        });
        cluster.Stop(1);
        Assert.Equal(0, cluster.Node(1).Budgets!.Downloads.UsedBytes);
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_node_that_has_lost_its_address_of_the_bucket_refuses_to_start()
    {
        using var cluster = Filled(1);
        cluster.Stop(1);
        cluster.Overrides = _ => [("logcluster.remote.log.storage.url", "")];
        Assert.Contains(
            "are in tiered storage",
            Assert.Throws<InvalidDataException>(() => cluster.Start(1)).Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void A_log_that_has_lost_its_leader_epochs_gets_them_from_the_list_of_segments()
    {
        using var cluster = Filled(1);
        var directory = cluster.LogOf(1).Directory;
        cluster.Stop(1);
        cluster.Machine(1).Disk.DeleteFile($"{directory}/leader-epoch-checkpoint");
        cluster.Start(1);
        cluster.Run(async () => Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync()));
    }

    [Theory]
    [InlineData(BucketFault.Refuses)]
    [InlineData(BucketFault.LosesResponse)]
    [InlineData(BucketFault.Hangs)]
    public void A_bucket_that_is_away_costs_only_the_reads_of_old_records(BucketFault fault)
    {
        using var cluster = Filled(1);
        cluster.Bucket.Faults = (_, _) => fault;
        cluster.Run(1, async connection =>
        {
            await cluster.FillAsync(40, 60);
            for (var second = 0; second < 70; second += 10)
            {
                var old = await connection.FetchAsync(0);
                Assert.True(old is { ErrorCode: ErrorCode.None, Records.Length: 0, HighWatermark: 60 }, $"{old.ErrorCode}");
                await cluster.Delay(TimeSpan.FromSeconds(10));
            }

            Assert.Equal(ValuesOf(36, 60), await cluster.ReadAsync(36));
            Assert.NotEqual(ErrorCode.None, (await cluster.ListAsync(Batches.FirstTimestampMs)).Error);
            Assert.Equal(36, cluster.LogOf(1).LocalStartOffset);
            Assert.NotNull(cluster.LogOf(1).Tier.Remote!.Status.Problem);
            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 56 && cluster.SegmentCount() == 14, seconds: 120);
            Assert.Equal(ValuesOf(0, 60), await cluster.ReadAsync());
            await cluster.UntilAsync(() => cluster.Bucket.UnfinishedPuts.Count == 0, seconds: 60);
        });
        Assert.Equal(14 * 3, cluster.Bucket.Objects.Count);
    }

    [Theory]
    [InlineData(".log", 7)]
    [InlineData(".log", 15)]
    [InlineData(".log", 200)]
    [InlineData(".indexes", 20)]
    [InlineData(".rsm-manifest", 200)]
    public void A_damaged_object_is_an_error_and_never_wrong_records(string ending, int position)
    {
        using var cluster = Filled(1);
        cluster.Bucket.Objects.First(entry => entry.Key.EndsWith(ending, StringComparison.Ordinal)).Value[position] ^= 1;
        cluster.Run(1, async connection =>
        {
            Assert.Equal(ErrorCode.CorruptMessage, (await connection.FetchAsync(0)).ErrorCode);
            Assert.Equal(ValuesOf(4, 40), await cluster.ReadAsync(4));
        });
    }

    [Fact]
    public void Aborted_records_stay_hidden_when_their_marker_is_in_a_later_segment_or_on_disk()
    {
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            foreach (var (id, from) in new[] { ("first", 0), ("second", 20) })
            {
                var producer = await connection.InitAsync(id);
                await connection.CallAsync(TransactionRequests.Add(producer, 3, Name, 0), version: 3);
                Assert.Equal(
                    ErrorCode.None,
                    (await connection.CallAsync(TransactionRequests.Produce(11, producer, Name, Uuid.Zero, "aborted"), version: 11))
                        .Only()
                        .ErrorCode
                );
                await cluster.FillAsync(from, from + 20);
                await connection.CallAsync(TransactionRequests.End(producer, isCommit: false), version: 3);
            }

            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset > 30 && cluster.LogOf(1).SegmentCount == 1);
            Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync());
        });
    }

    [Fact]
    public void Retention_counts_each_offset_once_and_goes_on_while_the_bucket_is_away()
    {
        using var cluster = Filled(3);
        cluster.Run(async () =>
        {
            Assert.Equal(ErrorCode.None, await cluster.AlterAsync(ConfigResource.Topic(Name), ("retention.bytes", "9000")));
            await cluster.UntilAsync(() => cluster.SegmentCount() == 4);
            Assert.Equal(ValuesOf(20, 40), await cluster.ReadAsync(20));
            cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
            await cluster.FillAsync(40, 80);
            await cluster.UntilAsync(() =>
                Enumerable.Range(1, 3).All(node => cluster.LogOf(node) is { LogStartOffset: 60, SegmentCount: 5 })
            );
        });
    }

    [Fact]
    public void The_largest_timestamp_is_that_of_a_record_that_is_not_deleted_in_the_bucket_and_on_disk()
    {
        int[] times = [99, 10, 90, 20, 80, 11, 12, 13, 14, 70, 15, 16, 60, 17, 50, 18];
        using var cluster = Create(1);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            foreach (var time in times)
                await connection.ProduceAsync(Name, Batches.At(Batches.FirstTimestampMs + time, ValueOf(time)));
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 12);
            for (var start = 0; start < times.Length; start++)
            {
                var request = new DeleteRecordsRequest { TimeoutMs = 5_000 };
                request.Topics.Add(new() { Name = Name, Partitions = [new() { Offset = start }] });
                await connection.CallAsync(request, version: 2);
                var expected = Array.IndexOf(times, times.Skip(start).Max());
                Assert.Equal((ErrorCode.None, expected), await cluster.ListAsync(OffsetQuery.MaxTimestamp));
            }
        });
    }

    [Fact]
    public void A_leader_tells_only_those_who_ask_which_records_a_failing_bucket_holds_back()
    {
        using var cluster = Filled(1);
        cluster.Run(1, async connection =>
        {
            Assert.Equal(0, await AskAsync(wantsUnreadable: true));
            cluster.Bucket.Faults = (_, _) => BucketFault.Refuses;
            await connection.FetchAsync(0);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal((36, 0), (await AskAsync(wantsUnreadable: true), await AskAsync(wantsUnreadable: false)));

            async Task<long> AskAsync(bool wantsUnreadable)
            {
                var request = new ListOffsetsRequest { ReplicaId = -1, WantsUnreadable = wantsUnreadable };
                request.Topics.Add(new() { Name = Name, Partitions = [new() { Timestamp = OffsetQuery.Earliest }] });
                return (await connection.CallAsync(request, version: 9)).Topics[0].Partitions[0].UnreadableEndOffset;
            }
        });
    }

    [Fact]
    public void Deleted_records_and_deleted_topics_leave_the_bucket()
    {
        using var cluster = Filled(3);
        cluster.Run(cluster.Leader(), async connection =>
        {
            await connection.CallAsync(
                new DeleteRecordsRequest { TimeoutMs = 5_000, Topics = [new() { Name = Name, Partitions = [new() { Offset = 10 }] }] },
                version: 2
            );
            await cluster.UntilAsync(() => cluster.SegmentCount() == 7);
            Assert.Equal(ErrorCode.OffsetOutOfRange, (await connection.FetchAsync(9)).ErrorCode);
            Assert.Equal(ValuesOf(10, 40), await cluster.ReadAsync(10));
            var refused = await connection.CallAsync(new DeleteTopicsRequest { TopicNames = ["__remote_log_metadata"] }, version: 5);
            Assert.Equal(ErrorCode.PolicyViolation, refused.Responses[0].ErrorCode);
            await connection.DeleteTopicAsync(Name);
            await cluster.UntilAsync(() => cluster.Bucket.Objects.Count == 0);
        });
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_replica_that_was_away_copies_only_what_the_bucket_lacks_and_can_then_serve_all()
    {
        using var cluster = Filled(3);
        var away = (cluster.Leader() % 3) + 1;
        cluster.Stop(away);
        cluster.Run(async () =>
        {
            await cluster.FillAsync(40, 80);
            await cluster.UntilAsync(() => cluster.LogOf(cluster.Leader()).LocalStartOffset == 76);
        });
        cluster.Start(away);
        var first = cluster.Leader();
        cluster.Run(() => cluster.UntilInSyncAsync(first, Name, 3));
        Assert.Equal((0, 76), (cluster.LogOf(away).LogStartOffset, cluster.LogOf(away).LocalStartOffset));
        for (var round = 0; round < 4 && cluster.Leader() != away; round++)
        {
            var other = cluster.Leader();
            cluster.Stop(other);
            cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(1)));
            if (cluster.Leader() != away)
                cluster.Start(other);
        }

        Assert.Equal(away, cluster.Leader());
        cluster.Run(async () => Assert.Equal(ValuesOf(0, 80), await cluster.ReadAsync()));
    }

    /// <summary>Nodes die and lose power in the middle of copies, while each fifth call of the bucket goes wrong.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void No_record_is_lost_and_no_object_is_left_when_nodes_and_the_bucket_fail(int seed)
    {
        using var cluster = TestCluster.Seeded(seed, 3, [.. Settings, .. ReplicasFor(3)]);
        var random = new Random(seed);
        cluster.Run(() => cluster.CreateTieredAsync(("min.insync.replicas", "2")));
        cluster.Bucket.Faults = (_, _) => random.Next(5) == 0 ? (BucketFault)random.Next(1, 4) : BucketFault.None;
        for (var round = 0; round < 8; round++)
        {
            var from = round * 15;
            cluster.Run(async () =>
            {
                await cluster.FillAsync(from, from + 15);
                await cluster.Delay(TimeSpan.FromMilliseconds(random.Next(1_500)));
            });
            var victim = random.Next(2) == 0 ? cluster.Leader() : random.Next(1, 4);
            cluster.Machine(victim).Crash(powerLoss: random.Next(2) == 0);
            cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(random.Next(15))));
            cluster.Start(victim);
            cluster.Run(async () =>
            {
                await cluster.Delay(TimeSpan.FromSeconds(2));
                await cluster.UntilInSyncAsync(victim, Name, 3);
            });
        }

        cluster.Bucket.Faults = (_, _) => BucketFault.None;
        cluster.Run(1, async connection =>
        {
            // After a recovery, a follower's segments may begin at other offsets, so one of them reaches into the leader's active segment.
            await cluster.UntilAsync(
                () => Enumerable.Range(1, 3).All(node => cluster.LogOf(node).SegmentCount <= (node == cluster.Leader() ? 1 : 2)),
                seconds: 60
            );
            Assert.Equal(ValuesOf(0, 120), await cluster.ReadAsync());
            await connection.DeleteTopicAsync(Name);
            await cluster.UntilAsync(() => cluster.Bucket.Objects.Count + cluster.Bucket.UnfinishedPuts.Count == 0, seconds: 60);
        });
        Assert.Empty(cluster.Failures);
    }
}
