using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>One broker with default settings and metrics, and a connection to it.</summary>
internal sealed record GroupSite(TestCluster Cluster, TestConnection Connection)
{
    public const long Latest = -1;
    public const long Earliest = -2;

    /// <summary>Runs the steps in order, and kills and restarts the broker between them.</summary>
    public static void Run(params Func<GroupSite, Task>[] steps) => Run(memoryBytes: 4L << 30, steps);

    public static void Run(long memoryBytes, params Func<GroupSite, Task>[] steps)
    {
        using var cluster = TestCluster.Unstarted(1, ("offsets.topic.num.partitions", "2"), ("log.initial.task.delay.ms", "30000"));
        cluster.Limits = cluster.Limits with { MemoryBytes = memoryBytes };
        foreach (var step in steps)
        {
            using var meters = cluster.Meters[1] = new NodeMeters();
            cluster.Start(1);
            cluster.Run(1, async connection =>
            {
                await connection.FindCoordinatorAsync("g");
                await step(new(cluster, connection));
            });
            cluster.Kill(1);
        }

        Assert.Empty(cluster.Failures);
    }

    /// <summary>Waits, and keeps the connection from becoming idle.</summary>
    public async Task PassAsync(int seconds = 1)
    {
        for (; seconds > 0; seconds -= 300)
        {
            await Cluster.Delay(TimeSpan.FromSeconds(Math.Min(seconds, 300)));
            await ListAsync();
        }
    }

    /// <summary>Skips time, and waits for the coordinator's next expiry check.</summary>
    public Task SkipAsync(TimeSpan time)
    {
        Cluster.SkipTime(time, 1);
        return PassAsync(610);
    }

    public async Task CreateAsync(string topic, int partitionCount = 1, int recordCount = 50)
    {
        await PassAsync();
        await Connection.CreateTopicAsync(topic, partitionCount);
        for (var partition = 0; partition < partitionCount && recordCount > 0; partition++)
            await WriteAsync(topic, recordCount, partition);
        await PassAsync();
    }

    public async Task WriteAsync(string topic, int count, int partition = 0)
    {
        var request = Requests.Produce(12, topic, Uuid.Zero, Batches.Of([.. Enumerable.Repeat("v", count)]), partition: partition);
        Assert.Equal(ErrorCode.None, (await Connection.CallAsync(request, 12)).Only().ErrorCode);
    }

    public async Task TrimAsync(string topic, long offset, int partition = 0)
    {
        var request = new DeleteRecordsRequest
        {
            TimeoutMs = 5_000,
            Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = partition, Offset = offset }] }],
        };
        Assert.Equal(ErrorCode.None, (await Connection.CallAsync(request, 2)).Topics[0].Partitions[0].ErrorCode);
    }

    public async Task<long> LookUpAsync(string topic, long policy, int partition = 0)
    {
        var request = new ListOffsetsRequest
        {
            ReplicaId = -1,
            Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = partition, Timestamp = policy }] }],
        };
        return (await Connection.CallAsync(request, 7)).Topics[0].Partitions[0].Offset;
    }

    public async Task FetchAsync(string topic, long offset, int partition = 0)
    {
        var request = Requests.Fetch(12, topic, Uuid.Zero, offset, partition);
        request.MaxWaitMs = 0;
        await Connection.CallAsync(request, 12);
    }

    public async Task<List<string>> ListAsync() =>
        (await Connection.CallAsync(new ListGroupsRequest(), 5)).Groups.ConvertAll(group => group.GroupId);

    public async Task<HealthCheck> CheckGroupsAsync()
    {
        using var admin = Cluster.OpenAdmin(1);
        return (await HealthReport.RunAsync(admin, diskPercentMax: 100, CancellationToken.None)).Single(check => check.Area == "groups");
    }

    public async Task<long> MetricAsync(string name, string group = "g")
    {
        await Cluster.Machine(1).Run(Cluster.Node(1).RefreshMetricsAsync);
        return Cluster.Meters[1].Read($"logcluster.group.{name}", group);
    }
}
