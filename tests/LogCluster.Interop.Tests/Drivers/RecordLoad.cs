using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Drivers;

/// <summary>
/// A stock producer that sends records one after the other to a topic with one partition, until the test verifies them. It must see no
/// error, whatever happens to the nodes.
/// </summary>
internal sealed class RecordLoad : IDisposable
{
    /// <summary>Enough to show a loss or a duplicate.</summary>
    private const int RecordsMin = 100;

    /// <summary>A record must outlive the minute for which librdkafka waits on a leader that has vanished.</summary>
    private const int MessageTimeoutMs = 120_000;

    private readonly string _bootstrap;
    private readonly string _topic;
    private readonly IProducer<string?, string> _producer;
    private readonly Task _producing;
    private volatile bool _isOver;
    private int _sent;

    private RecordLoad(string bootstrap, string topic)
    {
        (_bootstrap, _topic) = (bootstrap, topic);
        _producer = StockClient.Producer(bootstrap, idempotent: true, messageTimeoutMs: MessageTimeoutMs);
        _producing = Task.Run(ProduceAsync);
    }

    public int AcknowledgedCount => Volatile.Read(ref _sent);

    /// <summary>Creates the topic, with replicas on these nodes or any three, and starts.</summary>
    public static async Task<RecordLoad> StartAsync(string bootstrap, string topic, params int[] replicas)
    {
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync([
            replicas.Length > 0
                ? new TopicSpecification
                {
                    Name = topic,
                    NumPartitions = 1,
                    ReplicasAssignments = new() { [0] = [.. replicas] },
                }
                : new TopicSpecification
                {
                    Name = topic,
                    NumPartitions = 1,
                    ReplicationFactor = 3,
                },
        ]);
        return new RecordLoad(bootstrap, topic);
    }

    private async Task ProduceAsync()
    {
        while (!_isOver)
        {
            await _producer.ProduceAsync(new TopicPartition(_topic, 0), new() { Value = $"{_sent}" });
            Volatile.Write(ref _sent, _sent + 1);
        }
    }

    /// <summary>Completes when every replica is in sync again.</summary>
    public async Task InSyncAsync()
    {
        using var admin = StockClient.Admin(_bootstrap);
        await Wait.UntilAsync(() =>
            admin.GetMetadata(_topic, Wait.DefaultTimeout).Topics.Single().Partitions is [var only]
            && only.InSyncReplicas.Length == only.Replicas.Length
        );
    }

    /// <summary>Completes when more records are acknowledged, so the cluster works.</summary>
    /// <param name="timeoutMax">
    /// Null for the usual time. A machine that vanishes closes no connection, and librdkafka waits a minute for its response.
    /// </param>
    public Task WaitForProgressAsync(TimeSpan? timeoutMax = null) =>
        WaitForAsync(AcknowledgedCount + 20, timeoutMax ?? Wait.DefaultTimeout);

    private async Task WaitForAsync(int acknowledgedCount, TimeSpan timeoutMax)
    {
        await Wait.UntilAsync(() => AcknowledgedCount >= acknowledgedCount || _producing.IsCompleted, timeout: timeoutMax);
        if (_producing.IsCompleted)
            await _producing;
    }

    /// <summary>Stops the load, and checks that each acknowledged record exists once at its offset.</summary>
    public async Task VerifyAsync()
    {
        await WaitForAsync(RecordsMin, Wait.DefaultTimeout);
        _isOver = true;
        await _producing;
        Assert.Equal(Enumerable.Range(0, _sent).Select(i => $"{i}"), StockClient.Values(_bootstrap, _topic, _sent));
        Assert.Equal(_sent, StockClient.EndOffset(_bootstrap, _topic));
    }

    public void Dispose()
    {
        _isOver = true;
        _producer.Dispose();
    }
}
