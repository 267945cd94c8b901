using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>
/// Replicas that move between the log directories of their broker (KIP-113, KIP-858), and directories that get no new partitions
/// (KIP-1066).
/// </summary>
public sealed class DirectoryMovesTests
{
    /// <summary>A slash at the end must make no difference.</summary>
    private static readonly (string Key, string Value)[] TwoDirectories =
    [
        ("log.dirs", "/a/,/b"),
        ("broker.heartbeat.interval.ms", "500"),
        ("broker.session.timeout.ms", "3000"),
    ];

    private static AlterReplicaLogDirsRequest MoveTo(string path, string topic = "t", params int[] partitions) =>
        new() { Dirs = [new() { Path = path, Topics = [new() { Name = topic, Partitions = [.. partitions] }] }] };

    private static async Task<ErrorCode> MoveAsync(
        TestConnection connection,
        string path,
        string topic = "t",
        int partition = 0,
        short version = 2
    ) => (await connection.CallAsync(MoveTo(path, topic, partition), version)).Results[0].Partitions[0].ErrorCode;

    /// <summary>The places of partition 0 of topic t.</summary>
    private static async Task<List<(string Path, DescribeLogDirsResponse.DescribeLogDirsPartition Log)>> PlacesAsync(
        TestConnection connection
    )
    {
        var described = await connection.CallAsync(
            new DescribeLogDirsRequest { Topics = [new() { Topic = "t", Partitions = [0] }] },
            version: 5
        );
        return
        [
            .. described.Results.SelectMany(directory =>
                directory.Topics.SelectMany(topic => topic.Partitions.Select(log => (directory.LogDir, log)))
            ),
        ];
    }

    private static async Task<string> OtherDirectoryAsync(TestConnection connection) =>
        (await PlacesAsync(connection))[0].Path == "/a" ? "/b" : "/a";

    private static async Task SetAsync(
        TestConnection connection,
        string broker,
        string key,
        string? value,
        ErrorCode expected = ErrorCode.None
    )
    {
        var request = new IncrementalAlterConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = 4,
                    ResourceName = broker,
                    Configs =
                    [
                        new()
                        {
                            Name = key,
                            Value = value,
                            ConfigOperation = value is null ? (sbyte)1 : (sbyte)0,
                        },
                    ],
                },
            ],
        };
        Assert.Equal(expected, (await connection.CallAsync(request, version: 1)).Responses[0].ErrorCode);
    }

    [Fact]
    public void Leaders_and_followers_move_while_clients_use_the_partition()
    {
        using var cluster = TestCluster.Combined(3, TwoDirectories);
        cluster.Run(async () =>
        {
            var leader = await cluster.CreateReplicatedAsync("t");
            using var connection = await cluster.ConnectAsync(leader);
            var count = 0;
            async Task ProduceAsync()
            {
                var produced = await connection.ProduceAsync("t", Batches.Idempotent(4_000, 0, count, $"{count}"));
                Assert.Equal((ErrorCode.None, count++), (produced.ErrorCode, produced.BaseOffset));
            }

            for (var i = 0; i < 20; i++)
                await ProduceAsync();
            foreach (var node in new[] { leader, leader == 1 ? 2 : 1 })
            {
                var before = cluster.Image.FindTopic("t")!.Partitions[0].DirectoryOf(new NodeId(node));
                using var admin = await cluster.ConnectAsync(node);
                var target = await OtherDirectoryAsync(admin);
                Assert.Equal(ErrorCode.None, await MoveAsync(admin, target));
                while (await PlacesAsync(admin) is not [var place] || place.Path != target)
                    await ProduceAsync();
                await ProduceAsync();
                Assert.NotEqual(before, cluster.Image.FindTopic("t")!.Partitions[0].DirectoryOf(new NodeId(node)));
            }

            var fetched = (await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only();
            var offsets = new List<long>();
            foreach (var batch in new RecordBatchEnumerator(fetched.Records.Memory.Span))
                offsets.Add(batch.BaseOffset);
            Assert.Equal(Enumerable.Range(0, count).Select(offset => (long)offset), offsets);
            await cluster.UntilInSyncAsync(leader, "t", 3);
        });
        Assert.Equal(2, cluster.Log.Count(entry => entry.EventId == EventIds.ReplicaMoved));
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_throttled_move_shows_how_far_it_is_and_goes_on_after_a_crash()
    {
        const string Rate = "replica.alter.log.dirs.io.max.bytes.per.second";
        using var broker = new TestBroker(TwoDirectories);
        var target = "";
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            for (var i = 0; i < 50; i++)
                await connection.ProduceAsync("t", Batches.OfSize(100_000));
            await SetAsync(connection, "1", Rate, "100000");
            target = await OtherDirectoryAsync(connection);
            Assert.Equal(ErrorCode.None, await MoveAsync(connection, target));
            await broker.Delay(TimeSpan.FromSeconds(15));
            var places = await PlacesAsync(connection);
            var future = Assert.Single(places, place => place.Log.IsFutureKey);
            Assert.Equal((2, target), (places.Count, future.Path));
            Assert.InRange(future.Log.OffsetLag, 1, 49);
            Assert.InRange(future.Log.PartitionSize, 1, 4_900_000);
        });
        broker.Kill();
        broker.Start();
        broker.Run(async connection =>
        {
            Assert.Equal(2, (await PlacesAsync(connection)).Count);
            await SetAsync(connection, "1", Rate, null);
            while (await PlacesAsync(connection) is not [var place] || place.Path != target)
                await broker.Delay(TimeSpan.FromMilliseconds(50));
            Assert.Equal(50, (await connection.ProduceAsync("t", Batches.Of("a"))).BaseOffset);
        });
    }

    [Fact]
    public void Another_replica_takes_over_when_a_directory_fails_just_before_a_log_leaves_it()
    {
        using var cluster = TestCluster.Combined(3, [.. TwoDirectories, ("cordoned.log.dirs", "/a")]);
        cluster.Run(async () =>
        {
            var leader = await cluster.CreateReplicatedAsync("t");
            // The node notices the failure when it writes a record of this topic.
            var noticing = await cluster.CreateReplicatedAsync("noticing");
            using var connection = await cluster.ConnectAsync(leader);
            await PrepareMoveAsync(connection, $"{leader}", "/b", cluster.Delay);
            var before = Known();
            Assert.Equal(ErrorCode.None, await MoveAsync(connection, "/a"));
            while (Known() == before)
                await cluster.Delay(TimeSpan.FromMilliseconds(50));
            cluster.Machine(leader).Disk.Faults.BrokenDirectory = "/b";
            using var elsewhere = await cluster.ConnectAsync(noticing);
            await elsewhere.ProduceAsync("noticing", Batches.Of("a"));
            Assert.NotEqual(leader, await cluster.UntilLedByAnotherAsync(leader == 1 ? 2 : 1, "t", leader));

            Uuid Known() => cluster.Image.FindTopic("t")!.Partitions[0].DirectoryOf(new NodeId(leader));
        });
    }

    /// <summary>Writes a record, and lets a move copy it, but then not finish for ten seconds.</summary>
    private static async Task PrepareMoveAsync(TestConnection connection, string broker, string cordoned, Func<TimeSpan, Task> delay)
    {
        Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
        await SetAsync(connection, broker, "cordoned.log.dirs", cordoned);
        await SetAsync(connection, broker, "replica.alter.log.dirs.io.max.bytes.per.second", "1");
        await delay(TimeSpan.FromSeconds(1));
    }

    [Fact]
    public void Partitions_stay_in_use_when_the_directory_fails_to_which_they_move()
    {
        using var broker = new TestBroker([.. TwoDirectories, ("cordoned.log.dirs", "/b")]);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.CreateTopicAsync("empty");
            await PrepareMoveAsync(connection, "1", "/a", broker.Delay);
            await connection.CreateTopicAsync("noticing");
            Assert.Equal(ErrorCode.None, await MoveAsync(connection, "/b"));
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(ErrorCode.None, await MoveAsync(connection, "/b", "empty"));
            broker.Machine.Disk.Faults.BrokenDirectory = "/b";
            Assert.Equal(ErrorCode.KafkaStorageError, (await connection.ProduceAsync("noticing", Batches.Of("a"))).ErrorCode);
            for (var second = 0; second < 20; second++)
            {
                await broker.Delay(TimeSpan.FromSeconds(1));
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("empty", Batches.Of("a"))).ErrorCode);
            }
        });
        broker.Failures.Clear();
    }

    [Fact]
    public void A_copy_survives_a_start_that_cannot_open_its_log()
    {
        using var broker = new TestBroker([.. TwoDirectories, ("cordoned.log.dirs", "/a")]);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await PrepareMoveAsync(connection, "1", "/b", broker.Delay);
            Assert.Equal(ErrorCode.None, await MoveAsync(connection, "/a"));
            await broker.Delay(TimeSpan.FromSeconds(1));
        });
        broker.Kill();
        broker.Machine.Disk.Faults.Unreadable = path => path.StartsWith("/b/t-0/", StringComparison.Ordinal);
        broker.Start();
        broker.Run(async connection =>
            Assert.Equal(ErrorCode.KafkaStorageError, (await connection.ProduceAsync("t", Batches.Of("b"))).ErrorCode)
        );
        broker.Kill();
        broker.Machine.Disk.DeleteDirectory("/b/t-0");
        broker.Start();
        broker.Run(async connection => Assert.Equal((ErrorCode.None, 1), await ProduceAsync(connection)));
        broker.Failures.Clear();

        static async Task<(ErrorCode, long)> ProduceAsync(TestConnection connection)
        {
            var produced = await connection.ProduceAsync("t", Batches.Of("b"));
            return (produced.ErrorCode, produced.BaseOffset);
        }
    }

    [Theory]
    [ReleasedVersions(ApiKey.AlterReplicaLogDirs)]
    public void Moves_that_are_not_possible_are_refused(short version)
    {
        using var broker = new TestBroker(TwoDirectories);
        broker.Run(async connection =>
        {
            var longest = new string('x', 249);
            await connection.CreateTopicAsync("t");
            await connection.CreateTopicAsync(longest);
            var target = await OtherDirectoryAsync(connection);
            Assert.Equal(ErrorCode.LogDirNotFound, await MoveAsync(connection, "/c", version: version));
            Assert.Equal(ErrorCode.UnknownTopicOrPartition, await MoveAsync(connection, target, "none", version: version));
            Assert.Equal(ErrorCode.UnknownTopicOrPartition, await MoveAsync(connection, target, partition: 1, version: version));
            Assert.Equal(ErrorCode.InvalidTopicException, await MoveAsync(connection, target, longest, version: version));
            await SetAsync(connection, "1", "cordoned.log.dirs", target);
            Assert.Equal(ErrorCode.InvalidReplicaAssignment, await MoveAsync(connection, target, version: version));
            await SetAsync(connection, "1", "cordoned.log.dirs", null);
            Assert.Equal(ErrorCode.None, await MoveAsync(connection, target, version: version));
            broker.Machine.Disk.Faults.BrokenDirectory = "/b";
            await connection.ProduceAsync("t", Batches.Of("a"));
            while (
                (await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, version: 5)).Results[1].ErrorCode
                == ErrorCode.None
            )
                await broker.Delay(TimeSpan.FromMilliseconds(50));
            Assert.Equal(ErrorCode.KafkaStorageError, await MoveAsync(connection, "/b", version: version));
        });
        broker.Failures.Clear();
    }

    [Fact]
    public void A_replica_that_comes_later_is_created_in_the_chosen_directory()
    {
        using var cluster = TestCluster.Combined(3, TwoDirectories);
        cluster.Run(async () =>
        {
            using var one = await cluster.ConnectAsync(1);
            await one.CreateTopicAsync("t");
            var leader = (await cluster.DescribeAsync(1, "t")).LeaderId;
            var other = leader == 1 ? 2 : 1;
            using var admin = await cluster.ConnectAsync(other);
            foreach (var path in new[] { "/a", "/b" })
            {
                while (await MoveAsync(admin, path) != ErrorCode.ReplicaNotAvailable)
                    await cluster.Delay(TimeSpan.FromMilliseconds(50));
                await ReassignAsync(leader, other);
                Assert.Equal(path, Assert.Single(await PlacesAsync(admin)).Path);
                await ReassignAsync(leader);
            }

            async Task ReassignAsync(params int[] replicas)
            {
                var request = new AlterPartitionReassignmentsRequest
                {
                    TimeoutMs = 10_000,
                    Topics = [new() { Name = "t", Partitions = [new() { PartitionIndex = 0, Replicas = [.. replicas] }] }],
                };
                Assert.Equal(ErrorCode.None, (await one.CallAsync(request, version: 0)).Responses[0].Partitions[0].ErrorCode);
                await cluster.UntilInSyncAsync(other, "t", replicas.Length);
            }
        });
    }

    [Fact]
    public void Cordoned_directories_get_no_new_partitions()
    {
        using var broker = new TestBroker([.. TwoDirectories, ("cordoned.log.dirs", "/a")]);
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("one", 4);
            Assert.Equal([("/a", true, 0), ("/b", false, 4)], await DirectoriesAsync());
            await SetAsync(connection, "1", "cordoned.log.dirs", "/c", ErrorCode.InvalidRequest);
            await SetAsync(connection, "1", "cordoned.log.dirs", "*,/a", ErrorCode.InvalidRequest);
            await SetAsync(connection, "", "cordoned.log.dirs", "/b", ErrorCode.InvalidRequest);
            await SetAsync(connection, "1", "cordoned.log.dirs", "/b");
            await connection.CreateTopicAsync("two", 3);
            Assert.Equal([("/a", false, 3), ("/b", true, 4)], await DirectoriesAsync());
            await SetAsync(connection, "1", "cordoned.log.dirs", "*");
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(
                ErrorCode.InvalidReplicationFactor,
                (await connection.CallAsync(CreateTopic("three"), CreateTopicsVersion)).Topics[0].ErrorCode
            );
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("one", Batches.Of("a"))).ErrorCode);

            async Task<List<(string, bool, int)>> DirectoriesAsync() =>
                [
                    .. (await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, version: 5)).Results.Select(directory =>
                        (directory.LogDir, directory.IsCordoned, directory.Topics.Sum(topic => topic.Partitions.Count))
                    ),
                ];
        });
        // The controller knows it as soon as the broker is back.
        broker.Stop();
        broker.Start();
        broker.Run(async connection =>
            Assert.Equal(
                ErrorCode.InvalidReplicationFactor,
                (await connection.CallAsync(CreateTopic("three"), CreateTopicsVersion)).Topics[0].ErrorCode
            )
        );
    }

    [Fact]
    public void A_broker_ignores_cordoned_directories_that_it_does_not_have()
    {
        using var cluster = TestCluster.Combined(3, TwoDirectories);
        cluster.Run(async () =>
        {
            var controller = cluster.ActiveController();
            var other = controller == 1 ? 2 : 1;
            using var admin = await cluster.ConnectAsync(controller, TestCluster.ControllerPort);
            // A controller cannot check the directories of another node.
            await SetAsync(admin, $"{other}", "cordoned.log.dirs", "/b,/\0");
            using var connection = await cluster.ConnectAsync(other);
            while (!(await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, version: 5)).Results[1].IsCordoned)
                await cluster.Delay(TimeSpan.FromMilliseconds(50));
        });
        Assert.Empty(cluster.Failures);
    }
}
