using LogCluster.Broker.Parts;
using LogCluster.Coordinators.Groups;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Groups;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.RocketMq;

/// <summary>Checks RocketMQ queue locks, committed offsets, offset resets and half messages, under faults and moves.</summary>
public static class RocketMqScenario
{
    private static readonly Dictionary<string, NodeProbe> Probes = new(StringComparer.Ordinal)
    {
        ["locks-end-with-the-connection"] = GroupBug.OfRules(new ReleasesOnDisconnect()).Probe,
        ["locks-end-with-the-coordinator"] = GroupBug.OfRules(new ForgetsLocks()).Probe,
        ["delayed-unlock-applies"] = GroupBug.OfRules(new UnlocksInAnyOrder()).Probe,
        ["commit-overwrites-a-reset"] = GroupBug.OfRules(new OverwritesResets()).Probe,
        ["half-messages-share-an-id"] = new() { Injected = [new RocketMqFailpoints { IssuesUniqueTokens = false }] },
        ["check-back-is-not-repeated"] = new() { Injected = [new RocketMqFailpoints { RepeatsCheckBacks = false }] },
    };

    public static IReadOnlyList<string> Bugs { get; } = [.. Probes.Keys];

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var workload = MessageScenario.Create(
            world,
            bug is null ? new() : Probes[bug],
            [RocketMqActor.Topic],
            [ClusterFault.ClockJump],
            RocketMqClient.Listener
        );
        var (producer, ledger) = (new HalfMessageProducer(workload), new OrderlyConsumer.Ledger());
        RocketMqActor[] actors =
        [
            producer,
            new Rewinder(workload),
            .. Enumerable.Range(0, 3).Select(id => new OrderlyConsumer(workload, ledger, $"consumer{id}")),
        ];
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, new Application(workload, actors)));
        return new(seed, violation, world.TraceHash, world.EventCount, producer.ExpectedCount, ledger.GrantCount, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload, RocketMqActor[] actors) : RetryingClient(workload, "application")
    {
        protected override async Task RunAsync()
        {
            var running = Array.ConvertAll(actors, actor => actor.Start());
            for (; !Shared.IsEnding; await Delay(Random.Next(6_000)))
                await MoveAnyAsync();
            await Task.WhenAll(running);
        }
    }

    /// <summary>Resets its own group, and commits its old position before it follows the reset.</summary>
    private sealed class Rewinder(ClusterWorkload workload) : RocketMqActor(workload, "rewinder")
    {
        private const string Group = "rewound";

        protected override async Task StepAsync(RocketMqClient client)
        {
            await client.HeartbeatAsync(Group, Topic);
            RocketMqClient.Require(
                await client.CallAsync(RequestCode.ResetOffsets, $"group={Group} topic={Topic} timestamp={client.LastRequestId}")
            );
            await client.CommitAsync(Group, Topic, offset: 1);
            if (await client.CommittedAsync(Group, Topic) != 0)
                throw World.Fail("a stale commit has overwritten an offset reset");
            await client.PullAsync(Group, Topic, offset: 0);
            await client.CommitAsync(Group, Topic, offset: 1);
        }
    }

    private sealed class ReleasesOnDisconnect : GroupRules
    {
        public override bool MayRemoveDisconnected(bool holdsLocks) => true;
    }

    private sealed class ForgetsLocks : GroupRules
    {
        public override int QueueLockAfterLoadingMs => 0;
    }

    private sealed class UnlocksInAnyOrder : GroupRules
    {
        public override bool MayUnlock(bool followsLastLock) => true;
    }

    private sealed class OverwritesResets : GroupRules
    {
        public override bool MayOverwriteReset(bool hasFollowed) => true;
    }
}
