using LogCluster.Core;
using LogCluster.Golden.DataDirectories;
using LogCluster.Replication.InSync;
using LogCluster.Simulation;
using LogCluster.StateMachines;
using LogCluster.Storage;

namespace LogCluster.Coordinators.Tests;

/// <summary>State machines that have read the partitions of an internal topic that Kafka wrote.</summary>
internal static class GoldenShards
{
    /// <summary>One machine for each partition, in their order.</summary>
    public static List<TMachine> Load<TMachine>(OpenedArchive archive, string topic, Func<TMachine> create)
        where TMachine : class, IStateMachine
    {
        var world = new SimulatedWorld(seed: 1);
        var node = world.AddNode("node");
        var machines = new List<TMachine>();
        var count = archive.Partitions.Count(line => OpenedArchive.PartitionOf(line).Topic == topic);
        for (var partition = 0; partition < count; partition++)
        {
            var log = archive.FindLeader(new TopicPartition(topic, partition))!;
            var machine = create();
            var host = new StateMachineHost<TMachine>(
                new PartitionReplicatedLog(Follower(log, node.Time), new LeaderEpoch(99)),
                machine,
                node.Time
            );
            _ = node.Run(() => host.Start());
            world.RunFor(TimeSpan.FromSeconds(1));
            Assert.Equal(log.LogEndOffset, host.Applied.Current);
            machines.Add(machine);
        }

        return machines;
    }

    private static Partition Follower(PartitionLog log, TimeProvider time)
    {
        var leadership = new PartitionLeadership(new NodeId(9), new LeaderEpoch(99), 0, [new NodeId(1), new NodeId(9)], [new NodeId(9)]);
        var context = new ReplicationContext(new NodeId(1), time, new NoOtherBrokers());
        return new Partition(
            log.TopicId ?? Uuid.Zero,
            log,
            PartitionSettings.Default,
            leadership,
            context,
            highWatermark: log.LogEndOffset
        );
    }

    private sealed class NoOtherBrokers : IReplicaBrokers
    {
        public long OwnEpoch => InSyncMember.UnknownEpoch;

        public long? EligibleEpochOf(NodeId broker) => null;
    }
}
