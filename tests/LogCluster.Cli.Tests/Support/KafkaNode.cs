namespace LogCluster.Cli.Tests.Support;

/// <summary>A single Apache Kafka node for the tests of a class, if Kafka is installed. Disposing kills it.</summary>
public sealed class KafkaNode : IAsyncLifetime, IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-kafka-").FullName;
    private NodeProcess? _process;
    private int _names;

    internal Logctl Logctl { get; private set; } = new();

    internal string Bootstrap { get; private set; } = "";

    public string NewName(string stem) => $"{stem}-{Interlocked.Increment(ref _names)}";

    public async Task InitializeAsync()
    {
        if (KafkaTools.Missing is not null)
            return;
        var client = Ports.Free();
        var controller = Ports.Free();
        var properties = Path.Combine(_directory, "server.properties");
        await File.WriteAllTextAsync(
            properties,
            $"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@127.0.0.1:{controller}
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
            log.dirs={_directory}/data
            offsets.topic.replication.factor=1
            transaction.state.log.replication.factor=1
            transaction.state.log.min.isr=1
            share.coordinator.state.topic.replication.factor=1
            share.coordinator.state.topic.min.isr=1
            share.coordinator.state.topic.num.partitions=2
            group.initial.rebalance.delay.ms=0
            """
        );
        await KafkaTools.Run("storage", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAg", "-c", properties).RunAsync();
        _process = new NodeProcess(KafkaTools.NodeCommand("server", properties));
        await _process.ReadyAsync();
        Bootstrap = $"127.0.0.1:{client}";
        Logctl = new Logctl(Bootstrap);
    }

    public Task DisposeAsync() => Task.CompletedTask;

    public void Dispose()
    {
        _process?.Dispose();
        Directory.Delete(_directory, recursive: true);
    }
}
