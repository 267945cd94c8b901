using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.SettingEffects;

/// <summary>A cluster with the topic t, on which a probe looks for the effect of a key. Node 1 is the controller.</summary>
internal sealed class Trial : IDisposable
{
    public const string Topic = "t";
    public const string LogPath = "/data/t-0";

    /// <summary>Background work must come within the seconds of a probe.</summary>
    private static readonly (string Key, string Value)[] Quick =
    [
        ("log.initial.task.delay.ms", "1000"),
        ("log.retention.check.interval.ms", "1000"),
        ("log.cleaner.backoff.ms", "1000"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.min.isr", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ];

    private readonly int _nodeCount;
    private int _names;

    /// <param name="replicas">Of the topic.</param>
    public Trial(int[] replicas, IEnumerable<(string Key, string Value)> ofNodes, params (string Key, string? Value)[] ofTopic)
    {
        _nodeCount = replicas.Max();
        Cluster = new TestCluster(
            [ClusterNodes.BothRoles, .. Enumerable.Repeat(ClusterNodes.BrokerRole, _nodeCount - 1)],
            [.. Quick, .. ofNodes]
        );
        var request = CreateTopic(Topic, -1, ofTopic);
        request.Topics[0].ReplicationFactor = -1;
        request.Topics[0].Assignments = [new() { PartitionIndex = 0, BrokerIds = [.. replicas] }];
        Cluster.Run(async () => Assert.Equal(ErrorCode.None, (await CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode));
    }

    public TestCluster Cluster { get; }

    /// <summary>A setting that probes give to each group that they create.</summary>
    public (string Key, string Value)? OfNewGroups { get; set; }

    public SimulatedNode Machine => Cluster.Machine(1);

    /// <summary>By the clock of node 1.</summary>
    public long NowMs => Machine.Time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>For a topic, a group or a transaction that no earlier probe has used.</summary>
    public string NewName() => $"name-{++_names}";

    public object Observe(Probe probe)
    {
        object? seen = null;
        Cluster.Run(async () =>
        {
            await WaitAsync(2);
            seen = await probe(this);
        });
        return seen!;
    }

    public void Restart()
    {
        for (var id = _nodeCount; id >= 1; id--)
            Cluster.Stop(id);
        for (var id = 1; id <= _nodeCount; id++)
            Cluster.Start(id);
    }

    public void Change(sbyte type, string name, string key, string value) => Cluster.Run(() => ChangeAsync(type, name, key, value));

    public async Task ChangeAsync(sbyte type, string name, string key, string value)
    {
        var request = new IncrementalAlterConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = type,
                    ResourceName = name,
                    Configs = [new() { Name = key, Value = value }],
                },
            ],
        };
        Assert.Null((await CallAsync(request, version: 1)).Responses[0].ErrorMessage);
    }

    /// <summary>Assigns these replicas, and waits until the first one leads and every node knows it.</summary>
    public async Task LeadAsync(params int[] replicas)
    {
        var request = new AlterPartitionReassignmentsRequest
        {
            TimeoutMs = 5_000,
            Topics = [new() { Name = Topic, Partitions = [new() { PartitionIndex = 0, Replicas = [.. replicas] }] }],
        };
        Assert.Equal(ErrorCode.None, (await CallAsync(request, version: 0)).Responses[0].Partitions[0].ErrorCode);
        for (var id = 1; id <= _nodeCount; id++)
        {
            while ((await Cluster.DescribeAsync(id, Topic)).LeaderId != replicas[0])
            {
                await CallAsync(new ElectLeadersRequest { TopicPartitions = null, TimeoutMs = 5_000 }, version: 2);
                await Cluster.Delay(TimeSpan.FromMilliseconds(50));
            }
        }
    }

    /// <summary>Returns the values of all committed records, which a node leads.</summary>
    public async Task<List<string>> ReadAsync(int leader)
    {
        var values = new List<string>();
        using var connection = await Cluster.ConnectAsync(leader);
        while (true)
        {
            var fetched = (
                await connection.CallAsync(Fetch(LastFetchVersionByName, Topic, Uuid.Zero, values.Count), LastFetchVersionByName)
            ).Only();
            Assert.Equal(ErrorCode.None, fetched.ErrorCode);
            if (fetched.Records.Length == 0)
                return values;
            values.AddRange(Batches.ValuesOf(fetched.Records));
        }
    }

    public async Task<TResult> UseAsync<TResult>(Func<TestConnection, Task<TResult>> use, int node = 1)
    {
        using var connection = await Cluster.ConnectAsync(node);
        return await use(connection);
    }

    public Task<TResponse> CallAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> => UseAsync(connection => connection.CallAsync(request, version));

    public Task<ProduceResponse.PartitionProduceResponse> ProduceAsync(byte[] batch) =>
        UseAsync(leader => leader.ProduceAsync(Topic, batch));

    /// <summary>Appends one record, and returns its offset.</summary>
    public async Task<long> PutAsync(int valueBytes = 1, string key = "k")
    {
        var response = await ProduceAsync(Batches.Keyed(NowMs, key, valueBytes < 0 ? null : new string('x', valueBytes)));
        Assert.Equal(ErrorCode.None, response.ErrorCode);
        return response.BaseOffset;
    }

    public async Task<FetchResponse.PartitionData> FetchAsync(long offset) =>
        (await CallAsync(Fetch(LastFetchVersionByName, Topic, Uuid.Zero, offset), LastFetchVersionByName)).Only();

    public Task WaitAsync(int seconds) => Cluster.Delay(TimeSpan.FromSeconds(seconds));

    /// <summary>Steps the wall clock of node 1, and accepts the new time. That costs nothing, unlike hours of heartbeats.</summary>
    public void Skip(int hours) => Cluster.SkipTime(TimeSpan.FromHours(hours), 1);

    public void Dispose() => Cluster.Dispose();
}

/// <summary>Does something that a client does, and returns what it sees. It may run several times on the same cluster.</summary>
internal delegate Task<object> Probe(Trial trial);

/// <summary>With <paramref name="Value"/> the probe sees <paramref name="Seen"/>, and without it something else.</summary>
/// <param name="Seen">Null for a figure that only has to be the same each time.</param>
/// <param name="With">Other settings that the probe needs, as KEY=VALUE.</param>
internal sealed record KeyEffect(string Key, string Value, Probe Probe, object? Seen, params string[] With)
{
    public int[] Replicas { get; init; } = [1];

    public IEnumerable<(string Key, string Value)> Others => With.Select(setting => (setting.Split('=')[0], setting.Split('=')[1]));
}
