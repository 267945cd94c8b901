using System.Text;
using LogCluster.Core;
using LogCluster.Interop.Mixed;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;
using Acks = Confluent.Kafka.Acks;

namespace LogCluster.Interop.Comparison;

/// <summary>
/// Injects the same fault into Apache Kafka and into LogCluster, and requires that only Kafka loses data or fences its client. The high
/// availability guide lists these cases. If a Kafka release fixes one, update that list.
/// </summary>
[Trait("Category", "Long")]
public sealed class SaferThanKafkaTests : IAsyncLifetime
{
    private const string Topic = "t";

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-safer-").FullName;
    private readonly int[] _ports = [Ports.Free(), Ports.Free()];
    private readonly int _controllerPort = Ports.Free();
    private readonly MixedNode[] _nodes;

    public SaferThanKafkaTests() => _nodes = [.. _ports.Select((port, i) => new MixedNode(i + 1, port, Path.Combine(_directory, $"{i}")))];

    public static TheoryData<bool> Brokers => [false, true];

    private string Bootstrap => _nodes[0].Bootstrap;

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        foreach (var node in _nodes)
            await node.DisposeAsync();
        Directory.Delete(_directory, recursive: true);
    }

    [KafkaToolsTheory]
    [MemberData(nameof(Brokers))]
    public async Task A_deleted_key_returns_after_a_long_outage(bool isKafka)
    {
        await StartAsync(isKafka, nodeCount: 2, "log.cleaner.backoff.ms=200", "log.cleaner.min.cleanable.ratio=0");
        await CreateTopicAsync(
            [2, 1],
            new()
            {
                ["cleanup.policy"] = "compact",
                ["segment.ms"] = "500",
                ["delete.retention.ms"] = "500",
            }
        );
        using var producer = StockClient.Producer(Bootstrap);
        await producer.ProduceAsync(Topic, new() { Key = "deleted", Value = "old" });
        await _nodes[1].StopAsync();
        await producer.ProduceAsync(Topic, new() { Key = "deleted", Value = null! });
        await Wait.ForAsync(() => producer.ProduceAsync(Topic, new() { Key = "other", Value = "" }), _ => !ReadKeys().Contains("deleted"));

        await ReturnAndLeadAsync();

        Assert.Equal(isKafka, ReadKeys().Contains("deleted"));
    }

    [KafkaToolsTheory]
    [MemberData(nameof(Brokers))]
    public async Task A_preferred_election_discards_a_backlog(bool isKafka)
    {
        const int BacklogCount = 40;
        // A follower copies one batch per fetch, and each fetch waits for half a second.
        await StartAsync(isKafka, nodeCount: 2, "replica.fetch.max.bytes=1", "replica.fetch.min.bytes=1000000");
        await CreateTopicAsync([2, 1], new() { ["min.insync.replicas"] = "2" });
        await _nodes[1].StopAsync();
        using var producer = StockClient.Producer(Bootstrap, Acks.Leader);
        for (var i = 0; i < BacklogCount; i++)
            await producer.ProduceAsync(Topic, new() { Value = "backlog" });

        await ReturnAndLeadAsync();

        Assert.Equal(isKafka, (await producer.ProduceAsync(Topic, new() { Value = "next" })).Offset < BacklogCount);
    }

    [KafkaToolsTheory]
    [MemberData(nameof(Brokers))]
    public async Task A_clock_step_of_the_leader_deletes_records(bool isKafka)
    {
        var (library, switches) = (Path.Combine(_directory, "preload.so"), Path.Combine(_directory, "switches"));
        await new Tool("cc", "-shared", "-fPIC", "-o", library, Path.Combine(Repository.Root, "chaos-tests/preload.c")).RunAsync();
        await File.WriteAllBytesAsync(switches, new byte[3 * sizeof(long)]);
        _nodes[1].Launcher = ["env", $"LD_PRELOAD={library}", $"CHAOS_SWITCHES={switches}"];
        await StartAsync(isKafka, nodeCount: 2, "log.retention.check.interval.ms=200");
        await CreateTopicAsync([2, 1], []);
        using (var producer = StockClient.Producer(Bootstrap))
            await producer.ProduceAsync(Topic, new() { Key = "recent", Value = "" });

        using (var clockOffset = File.OpenHandle(switches, access: FileAccess.Write))
        {
            await RandomAccess.WriteAsync(clockOffset, BitConverter.GetBytes(30 * TimeSpan.MillisecondsPerDay), 0);
            await RealTime.PassAsync(TimeSpan.FromSeconds(6));
            await RandomAccess.WriteAsync(clockOffset, new byte[sizeof(long)], 0);
        }

        await _nodes[1].StopAsync();
        Assert.Equal(isKafka, ReadKeys().Count == 0);
    }

    [KafkaToolsTheory]
    [MemberData(nameof(Brokers))]
    public async Task An_overtaken_first_batch_is_rejected(bool isKafka)
    {
        await StartAsync(isKafka, nodeCount: 2);
        await CreateTopicAsync([1, 2], new() { ["min.insync.replicas"] = "2" });
        Assert.Equal(ErrorCode.None, await ProduceAsync(producerId: 1, sequence: 0));
        await _nodes[1].StopAsync();
        await UntilPartitionAsync(partition => partition.InSyncReplicas.Length == 1);
        Assert.Equal(ErrorCode.NotEnoughReplicas, await ProduceAsync(producerId: 2, sequence: 0));
        await _nodes[1].StartAsync(_nodes[1].Program);
        await UntilPartitionAsync(partition => partition.InSyncReplicas.Length == 2);

        await ProduceAsync(producerId: 2, sequence: 1);

        Assert.Equal(isKafka ? ErrorCode.OutOfOrderSequenceNumber : ErrorCode.None, await ProduceAsync(producerId: 2, sequence: 0));
    }

    [KafkaToolsTheory]
    [MemberData(nameof(Brokers))]
    public async Task A_coordinator_restart_fences_a_retried_epoch_bump(bool isKafka)
    {
        await StartAsync(isKafka, nodeCount: 1);
        await CallAsync(new FindCoordinatorRequest { Key = "id", KeyType = 1 }, 2);
        var request = new InitProducerIdRequest { TransactionalId = "id", TransactionTimeoutMs = 60_000 };
        var first = await InitAsync();
        (request.ProducerId, request.ProducerEpoch) = (first.ProducerId, first.ProducerEpoch);
        Assert.Equal(ErrorCode.None, (await InitAsync()).ErrorCode);

        await _nodes[0].StopAsync();
        await _nodes[0].StartAsync(_nodes[0].Program);

        Assert.Equal(isKafka ? ErrorCode.ProducerFenced : ErrorCode.None, (await InitAsync()).ErrorCode);

        Task<InitProducerIdResponse> InitAsync() =>
            Wait.ForAsync(() => CallAsync(request, 5), response => !response.ErrorCode.IsRetriable());
    }

    /// <summary>Starts a cluster in which node 1 is the only controller.</summary>
    private async Task StartAsync(bool isKafka, int nodeCount, params string[] settings)
    {
        foreach (var node in _nodes.Take(nodeCount))
        {
            await node.ConfigureAsync([
                $"node.id={node.Id}",
                $"process.roles=broker{(node.Id == 1 ? ",controller" : "")}",
                $"listeners=PLAINTEXT://{node.Bootstrap}{(node.Id == 1 ? $",CONTROLLER://127.0.0.1:{_controllerPort}" : "")}",
                $"controller.quorum.voters=1@127.0.0.1:{_controllerPort}",
                "controller.listener.names=CONTROLLER",
                $"log.dirs={node.DataDirectory}",
                "log.initial.task.delay.ms=0",
                "auto.leader.rebalance.enable=false",
                "min.insync.replicas=1",
                "offsets.topic.num.partitions=1",
                "transaction.state.log.num.partitions=1",
                "transaction.state.log.replication.factor=1",
                "transaction.state.log.min.isr=1",
                .. settings,
            ]);
            await node.FormatAsync("e3xtC2ZqSVWV-9h0vCPgYA");
            await node.StartAsync(isKafka ? NodeProgram.Kafka : NodeProgram.LogCluster);
        }
    }

    private async Task CreateTopicAsync(List<int> replicas, Dictionary<string, string> settings)
    {
        using var admin = StockClient.Admin(Bootstrap);
        await admin.CreateTopicsAsync([
            new()
            {
                Name = Topic,
                NumPartitions = 1,
                ReplicasAssignments = new() { [0] = replicas },
                Configs = settings,
            },
        ]);
        await UntilPartitionAsync(partition => partition.Leader == replicas[0]);
        Assert.Empty(ReadKeys());
    }

    /// <summary>Starts node 2, and elects it as soon as it is in the ISR.</summary>
    private async Task ReturnAndLeadAsync()
    {
        await _nodes[1].StartAsync(_nodes[1].Program);
        await UntilPartitionAsync(partition => partition.InSyncReplicas.Length == 2);
        await CallAsync(new ElectLeadersRequest { TopicPartitions = null }, 2);
        await UntilPartitionAsync(partition => partition.Leader == 2);
    }

    private async Task UntilPartitionAsync(Func<Confluent.Kafka.PartitionMetadata, bool> isReached)
    {
        using var admin = StockClient.Admin(Bootstrap);
        await Wait.UntilAsync(
            () => admin.GetMetadata(Topic, Wait.DefaultTimeout).Topics[0].Partitions.Any(isReached),
            timeout: Wait.LongTimeout
        );
    }

    private List<string> ReadKeys()
    {
        using var consumer = StockClient.Consumer(Bootstrap, Topic, reportsEnds: true);
        var keys = new List<string>();
        while ((consumer.Consume(Wait.DefaultTimeout) ?? throw new TimeoutException()) is { IsPartitionEOF: false } record)
            keys.Add(Encoding.UTF8.GetString(record.Message.Key));
        return keys;
    }

    private async Task<ErrorCode> ProduceAsync(long producerId, int sequence)
    {
        using var batch = new RecordBatchBuilder
        {
            ProducerId = producerId,
            ProducerEpoch = 0,
            BaseSequence = sequence,
        };
        batch.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), "key"u8.ToArray(), "value"u8.ToArray(), []);
        var request = new ProduceRequest { Acks = -1, TimeoutMs = 30_000 };
        request.TopicData.Add(new() { Name = Topic, PartitionData = [new() { Records = batch.Build().ToArray() }] });
        return (await CallAsync(request, 11)).Responses[0].PartitionResponses[0].ErrorCode;
    }

    private async Task<TResponse> CallAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var network = new TcpNetwork(new TcpNetworkOptions());
        using var client = await BrokerClient.ConnectAsync(
            network,
            new("127.0.0.1", _ports[0]),
            "test",
            TimeProvider.System,
            Wait.DefaultTimeout
        );
        using var response = await client.SendAsync(request, version, Wait.DefaultTimeout);
        return response.Body;
    }
}
