using System.Diagnostics;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>
/// Topics come, go and move under load, with real threads. The simulator has only one thread, so it lets code overtake other code only at
/// chosen points.
/// </summary>
[Trait("Category", "Timing")]
public sealed class TopicStressTests
{
    private const int Nodes = 3;
    private const string Kept = "kept";

    private static readonly TimeSpan Duration = TimeSpan.FromSeconds(4);
    private static readonly string[] Names = ["a", "b", Kept];

    private readonly Stopwatch _clock = new();
    private ThreadedCluster _cluster = null!;
    private volatile bool _hasAcknowledged;

    /// <summary>A busy machine may need longer for the first record.</summary>
    private bool GoesOn => _clock.Elapsed < (_hasAcknowledged ? Duration : Duration * 10);

    [Fact]
    public async Task Topics_that_come_go_and_move_cost_no_node_and_no_record()
    {
        await using (_cluster = await ThreadedCluster.StartAsync(Nodes))
        {
            using (var connection = await _cluster.ConnectAsync(1))
                await connection.CallAsync(Creation(Kept), CreateTopicsVersion);
            _clock.Start();
            var acknowledged = Task.Run(ProduceKeptAsync);
            await Task.WhenAll([
                Repeat(1, CreateOrDeleteAsync),
                Repeat(2, CreateOrDeleteAsync),
                Repeat(3, MoveAsync),
                .. Enumerable.Range(4, 3).Select(seed => Repeat(seed, ProduceAsync)),
                .. Enumerable.Range(7, 3).Select(seed => Repeat(seed, FetchAsync)),
            ]);
            Assert.NotEmpty(await acknowledged);
            Assert.Empty((await acknowledged).Except(await ReadKeptAsync()));
        }

        Assert.Empty(_cluster.Failures);
    }

    private Task Repeat(int seed, Func<TestConnection, Random, Task> step) =>
        Task.Run(async () =>
        {
            var random = new Random(seed);
            while (GoesOn)
            {
                using var connection = await _cluster.ConnectAsync(random.Next(1, Nodes + 1));
                for (var i = 0; i < 10; i++)
                    await step(connection, random);
            }
        });

    private static string Any(Random random) => Names[random.Next(Names.Length)];

    private static CreateTopicsRequest Creation(string name)
    {
        var request = CreateTopic(name, partitions: 2);
        (request.Topics[0].ReplicationFactor, request.TimeoutMs) = (2, 5_000);
        return request;
    }

    private static async Task CreateOrDeleteAsync(TestConnection connection, Random random)
    {
        var name = Names[random.Next(Names.Length - 1)];
        if (random.Next(2) == 0)
            await connection.CallAsync(Creation(name), CreateTopicsVersion);
        else
            await connection.CallAsync(new DeleteTopicsRequest { TopicNames = [name], TimeoutMs = 5_000 }, version: 5);
    }

    private static async Task MoveAsync(TestConnection connection, Random random)
    {
        var first = random.Next(Nodes);
        await connection.CallAsync(
            new AlterPartitionReassignmentsRequest
            {
                TimeoutMs = 5_000,
                Topics =
                [
                    new()
                    {
                        Name = Any(random),
                        Partitions = [new() { PartitionIndex = random.Next(2), Replicas = [first + 1, ((first + 1) % Nodes) + 1] }],
                    },
                ],
            },
            version: 1
        );
        await RealTime.PassAsync(random.Next(100));
    }

    private static async Task ProduceAsync(TestConnection connection, Random random) =>
        await connection.ProduceAsync(Any(random), Batches.Of("load"), acks: 1, partition: random.Next(2));

    private static async Task FetchAsync(TestConnection connection, Random random) =>
        await connection.CallAsync(
            Fetch(LastFetchVersionByName, Any(random), Uuid.Zero, offset: random.Next(20), random.Next(2)),
            LastFetchVersionByName
        );

    /// <summary>Returns the values that were acknowledged with acks=all.</summary>
    private async Task<List<string>> ProduceKeptAsync()
    {
        var acknowledged = new List<string>();
        for (var i = 0; GoesOn; i++)
        {
            using var connection = await ConnectToLeaderAsync();
            while ((await connection.ProduceAsync(Kept, Batches.Of($"{i}"))).ErrorCode == ErrorCode.None && GoesOn)
            {
                acknowledged.Add($"{i++}");
                _hasAcknowledged = true;
            }
        }

        return acknowledged;
    }

    /// <summary>The last moves may still be in progress. A leader that commits one more record can also read all before it.</summary>
    private async Task<List<string>> ReadKeptAsync()
    {
        while (true)
        {
            using var connection = await ConnectToLeaderAsync();
            if (
                (await connection.ProduceAsync(Kept, Batches.Of("last"))).ErrorCode == ErrorCode.None
                && await TryReadKeptAsync(connection) is { } values
            )
                return values;
        }
    }

    private static async Task<List<string>?> TryReadKeptAsync(TestConnection connection)
    {
        var (values, offset) = (new List<string>(), 0L);
        while (true)
        {
            var read = (await connection.CallAsync(Fetch(LastFetchVersionByName, Kept, Uuid.Zero, offset), LastFetchVersionByName)).Only();
            if (read.ErrorCode != ErrorCode.None)
                return null;
            if (read.Records.Length == 0)
                return values;
            values.AddRange(Batches.ValuesOf(read.Records));
            foreach (var batch in new RecordBatchEnumerator(read.Records.Memory.Span))
                offset = batch.Header.NextOffset;
        }
    }

    private async Task<TestConnection> ConnectToLeaderAsync()
    {
        using var any = await _cluster.ConnectAsync(1);
        var metadata = await Wait.ForAsync(
            () => any.CallAsync(new MetadataRequest { Topics = [new() { Name = Kept }] }, version: 12),
            response => LeaderIn(response) > 0
        );
        return await _cluster.ConnectAsync(LeaderIn(metadata));

        static int LeaderIn(MetadataResponse response) =>
            response.Topics[0].Partitions.Find(partition => partition.PartitionIndex == 0)?.LeaderId ?? -1;
    }
}
