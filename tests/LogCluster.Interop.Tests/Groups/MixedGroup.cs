namespace LogCluster.Interop.Groups;

/// <summary>
/// One group of different clients reads twelve partitions, while members join, leave, die and restart, and every node is killed and
/// stopped. The members must read every record, but never one again after its offset was committed. Committed offsets only grow.
/// </summary>
public abstract class MixedGroup : IAsyncLifetime
{
    protected const int Partitions = CheckedGroup.Partitions;

    private IBrokers? _brokers;

    private IBrokers Brokers => _brokers!;

    private protected abstract Task<IBrokers> StartAsync();

    public async Task InitializeAsync() => _brokers = await StartAsync();

    public async Task DisposeAsync() => await Brokers.DisposeAsync();

    [Fact]
    public async Task Every_record_is_read_and_none_again_after_its_commit()
    {
        await using var group = await CheckedGroup.StartAsync(Brokers.Bootstrap, Brokers.ReplicationFactor);

        await using var first = group.Confluent("confluent");
        await using var kafkajs = group.Script("kafkajs", "node", "kafkajs-member.cjs");
        await using var python = group.Script("python", "/usr/bin/python3", "python-member.py");
        var standing = group.Confluent("static", "instance-1");
        await group.UntilReadAsync(kafkajs, "confluent", "kafkajs", "python", "static");

        await python.LeaveAsync();
        await using var platformatic = group.Script("platformatic", "node", "platformatic-member.mjs");
        await using var kcat = group.Kcat();
        await group.UntilReadAsync(platformatic, "platformatic", "kcat");

        await standing.StopWithoutLeavingAsync();
        await using var restarted = group.Confluent("static again", "instance-1");
        await group.UntilReadAsync(kcat, "static again");

        await Brokers.RestartAsync(killed: true);
        await using var java = KafkaTools.Missing is null ? group.ClassicJava() : null;
        if (java is not null)
            await group.UntilReadAsync(java, "java");
        await Brokers.RestartAsync(killed: false);

        await group.CheckAsync();
    }
}

/// <summary>Repeats on one node what <see cref="ClusterMixedGroupTests"/> does on three.</summary>
[Trait("Category", "Long")]
public sealed class MixedGroupTests : MixedGroup
{
    private protected override async Task<IBrokers> StartAsync() => await BrokerProcess.StartAsync($"num.partitions={Partitions}");
}

/// <summary>Runs on three nodes, which all have replicas of the topic and of the offsets.</summary>
public sealed class ClusterMixedGroupTests : MixedGroup
{
    private protected override async Task<IBrokers> StartAsync() => await BrokerCluster.StartAsync($"num.partitions={Partitions}");
}
