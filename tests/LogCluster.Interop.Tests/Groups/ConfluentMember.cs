using Confluent.Kafka;

namespace LogCluster.Interop.Groups;

/// <summary>A member with Confluent.Kafka on its own thread, static if it has an instance id. It commits after each record.</summary>
internal sealed class ConfluentMember : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;
    private volatile bool _leaves = true;

    public ConfluentMember(
        string bootstrap,
        string topic,
        string group,
        string name,
        string? instanceId,
        GroupLog log,
        GroupProtocol protocol = GroupProtocol.Classic
    )
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            GroupId = group,
            ClientId = name,
            GroupInstanceId = instanceId,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = false,
            GroupProtocol = protocol,
            ReconnectBackoffMs = 20,
            ReconnectBackoffMaxMs = 500,
        };
        if (protocol == GroupProtocol.Classic)
        {
            // If librdkafka finds no coordinator for the length of a session, it forgets its member id, and then fences itself.
            config.SessionTimeoutMs = 30_000;
            config.HeartbeatIntervalMs = 1_000;
            config.PartitionAssignmentStrategy = PartitionAssignmentStrategy.RoundRobin;
        }

        _run = Task.Run(() => Run(config, topic, name, log));
    }

    private void Run(ConsumerConfig config, string topic, string name, GroupLog log)
    {
        using var consumer = new ConsumerBuilder<Ignore, string>(config)
            .SetLogHandler((_, _) => { })
            .SetErrorHandler((_, _) => { })
            .Build();
        consumer.Subscribe(topic);
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                if (consumer.Consume(TimeSpan.FromMilliseconds(200)) is not { } read)
                    continue;
                log.OnRead(name, read.Message.Value);
                consumer.Commit(read);
                log.OnCommitted(NowMs, name, read.Partition, read.Offset + 1);
            }
            catch (KafkaException e) when (!e.Error.IsFatal)
            {
                // During a rebalance, or while the broker is down, a commit may fail. Then a member reads these records again.
            }
        }

        // A restarting static member does not leave. The coordinator keeps its assignment until the session times out.
        if (_leaves)
            consumer.Close();
    }

    private static long NowMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    /// <summary>Stops without leaving the group, like a process that restarts.</summary>
    public Task StopWithoutLeavingAsync()
    {
        _leaves = false;
        return DisposeAsync().AsTask();
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
