using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>A cache misses a tombstone while its monotonic clock hardly advances, as on a suspended machine.</summary>
public sealed class CompactedCacheTests : IDisposable
{
    private readonly TestCluster _cluster = AmqpNodes.Three(
        RegistryCalls.On,
        ("log.initial.task.delay.ms", "0"),
        ("log.cleaner.backoff.ms", "200"),
        ("log.cleaner.min.cleanable.ratio", "0"),
        ("log.roll.ms", "500")
    );

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void The_topology_cache_drops_a_binding_whose_tombstone_it_missed()
    {
        for (var id = 1; id <= 3; id++)
            _cluster.RunAmqp(id, channel => channel.DeclareAsync("former"));
        var (leader, other) = RolesIn("__amqp_topology");
        _cluster.RunAmqp(other, channel => channel.BindAsync("former", "amq.topic", "payroll"));
        _cluster.Machine(other).Pause(TimeSpan.FromSeconds(60));
        _cluster.World.RunFor(TimeSpan.FromSeconds(20));
        _cluster.RunAmqp(leader, channel => channel.CallAsync("queue.unbind", "former", "amq.topic", "payroll", null));
        ExpireTombstones("__amqp_topology", day => _cluster.RunAmqp(leader, channel => channel.DeclareExchangeAsync($"e{day}", "direct")));
        _cluster.World.RunFor(TimeSpan.FromSeconds(40));

        _cluster.RunAmqp(other, async channel =>
        {
            await channel.PublishAsync("amq.topic", "payroll", "salaries");
            Assert.Empty(await channel.DrainAsync("former"));
        });
    }

    [Fact]
    public void The_schema_cache_drops_a_setting_whose_tombstone_it_missed()
    {
        const string Level = "{'compatibility':'NONE'}";
        _cluster.Run(1, node => node.ExpectAsync("NONE", "PUT /config/former", Level));
        var (leader, other) = RolesIn("_schemas");
        _cluster.Run(other, node => node.ExpectAsync("NONE", "GET /config/former"));
        _cluster.Run(leader, node => node.AskAsync("DELETE /config/former"));
        ExpireTombstones("_schemas", day => _cluster.Run(leader, node => node.ExpectAsync("NONE", $"PUT /config/s{day}", Level)));

        _cluster.Run(other, node => node.RefusesAsync(40408, "GET /config/former"));
    }

    private (int Leader, int Other) RolesIn(string topic)
    {
        var leader = _cluster.Image.Topics[topic].Partitions[0].Leader.Value;
        return (leader, (leader % 3) + 1);
    }

    private void ExpireTombstones(string topic, Action<int> write)
    {
        for (var day = 1; day <= 4; day++)
        {
            for (var id = 1; id <= 3; id++)
                _cluster.Machine(id).ClockSkew = TimeSpan.FromDays(day);
            // Tombstones expire only after the nodes have confirmed the new time.
            _cluster.World.RunFor(TimeSpan.FromSeconds(4));
            write(day);
            _cluster.World.RunFor(TimeSpan.FromSeconds(4));
        }

        Assert.NotEqual(0, _cluster.Node(RolesIn(topic).Leader).Replicas!.Partitions.Find(topic, 0)!.Log.Marks.Current.EndOffset);
    }
}
