using System.Diagnostics;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.LoadGenerator;

/// <summary>Writes and reads one topic with a request for each batch, at less cost than a stock client has.</summary>
/// <param name="port">The port of any node. Requests for a partition go to its leader.</param>
internal sealed class BatchLoad(int port, string topic, int partitions)
{
    public const int RecordBytes = 1_000;
    private static readonly byte[] Value = Payload.Of(RecordBytes)[0];
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(120);

    public async Task CreateAsync(int replicas, params (string Key, string Value)[] configs)
    {
        using var client = await ConnectAsync(port);
        var wanted = new CreateTopicsRequest.CreatableTopic
        {
            Name = topic,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };
        for (var index = 0; index < partitions; index++)
            wanted.Assignments.Add(new() { PartitionIndex = index, BrokerIds = [.. Enumerable.Range(1, replicas)] });
        foreach (var (key, value) in configs)
            wanted.Configs.Add(new() { Name = key, Value = value });
        var request = new CreateTopicsRequest { TimeoutMs = (int)Timeout.TotalMilliseconds, Topics = [wanted] };
        using var response = await client.SendAsync(request, version: 5, Timeout);
        Check(response.Body.Topics[0].ErrorCode);
    }

    /// <summary>Gives each user quotas that no load reaches, so that the node has to count.</summary>
    public async Task SetQuotasAsync()
    {
        using var client = await ConnectAsync(port);
        var entry = new AlterClientQuotasRequest.EntryData { Entity = [new() { EntityType = "user", EntityName = null }] };
        foreach (var key in (string[])["producer_byte_rate", "consumer_byte_rate", "request_percentage"])
            entry.Ops.Add(new() { Key = key, Value = 1e12 });
        using var response = await client.SendAsync(new AlterClientQuotasRequest { Entries = [entry] }, version: 1, Timeout);
        Check(response.Body.Entries[0].ErrorCode);
    }

    /// <summary>Sends batches of so many records with acks=all, and returns how many were acknowledged in that time.</summary>
    public async Task<(int Batches, Latencies Latencies)> ProduceAsync(int records, int connections, int inFlight, TimeSpan time)
    {
        PageCache.Flush();
        using var builder = new RecordBatchBuilder();
        for (var i = 0; i < records; i++)
            builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), NullableBytes.Null, Value);
        var batch = builder.Build();
        return await RepeatAsync(connections, inFlight, time, async (client, index) =>
        {
            var request = new ProduceRequest
            {
                Acks = -1,
                TimeoutMs = (int)Timeout.TotalMilliseconds,
                TopicData = [new() { Name = topic, PartitionData = [new() { Index = index, Records = new RecordData(batch) }] }],
            };
            using var response = await client.SendAsync(request, version: 7, Timeout);
            return response.Body.Responses[0].PartitionResponses[0].ErrorCode;
        });
    }

    /// <summary>Reads the first batch of each partition again and again.</summary>
    public Task<(int Batches, Latencies Latencies)> FetchAsync(int connections, TimeSpan time) =>
        RepeatAsync(connections, inFlight: 1, time, async (client, index) =>
        {
            var request = new FetchRequest
            {
                Topics = [new() { Topic = topic, Partitions = [new() { Partition = index, PartitionMaxBytes = 1 }] }],
            };
            using var response = await client.SendAsync(request, version: 12, Timeout);
            return response.Body.Responses[0].Partitions[0].ErrorCode;
        });

    /// <summary>The connections are spread over the leaders. Each calls its leader's partitions in turn.</summary>
    private async Task<(int, Latencies)> RepeatAsync(
        int connections,
        int inFlight,
        TimeSpan time,
        Func<BrokerClient, int, Task<ErrorCode>> call
    )
    {
        var leaders = await FindLeadersAsync();
        var (latencies, clock) = (new Latencies(), Stopwatch.StartNew());
        await Task.WhenAll(Enumerable.Range(0, connections).Select(RunConnectionAsync));
        return ((int)latencies.Count, latencies);

        async Task RunConnectionAsync(int connection)
        {
            var (leaderPort, led) = leaders[connection % leaders.Count];
            var (next, step) = (connection / leaders.Count, Math.Max(1, connections / leaders.Count));
            using var client = await ConnectAsync(leaderPort);
            await Task.WhenAll(Enumerable.Range(0, inFlight).Select(_ => RunCallsAsync()));

            async Task RunCallsAsync()
            {
                while (clock.Elapsed < time)
                    Check(await latencies.TimeAsync(() => call(client, led[Interlocked.Add(ref next, step) % led.Length])));
            }
        }
    }

    private async Task<List<(int Port, int[] Partitions)>> FindLeadersAsync()
    {
        using var client = await ConnectAsync(port);
        var request = new MetadataRequest { Topics = [new() { Name = topic }], AllowAutoTopicCreation = false };
        using var response = await client.SendAsync(request, version: 9, Timeout);
        var described = response.Body.Topics[0];
        Check(described.ErrorCode);
        described.Partitions.ForEach(partition => Check(partition.ErrorCode));
        return
        [
            .. from broker in response.Body.Brokers
            join partition in described.Partitions on broker.NodeId equals partition.LeaderId into led
            where led.Any()
            select (broker.Port, led.Select(partition => partition.PartitionIndex).Order().ToArray()),
        ];
    }

    private static Task<BrokerClient> ConnectAsync(int port) =>
        BrokerClient.ConnectAsync(new TcpNetwork(new TcpNetworkOptions()), new("127.0.0.1", port), "bench", TimeProvider.System, Timeout);

    private static void Check(ErrorCode error)
    {
        if (error != ErrorCode.None)
            throw new InvalidOperationException($"the broker returned {error}");
    }
}
