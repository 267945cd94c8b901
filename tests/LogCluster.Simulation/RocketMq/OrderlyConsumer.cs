using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.RocketMq;

/// <summary>
/// Competes for the lock of one queue. Like the Java client, it relies on a lock for 30 s, also while it is disconnected. No two consumers
/// may do so at once, and each must find the last acknowledged commit, or one whose outcome is unknown.
/// </summary>
internal sealed class OrderlyConsumer(ClusterWorkload workload, OrderlyConsumer.Ledger ledger, string name) : RocketMqActor(workload, name)
{
    private const string Group = "orderly";

    private static readonly TimeSpan Lease = TimeSpan.FromSeconds(30);

    private Command? _lastUnlock;

    protected override async Task StepAsync(RocketMqClient client)
    {
        await client.HeartbeatAsync(Group, Topic);
        if (!await client.TryLockAsync(Group, Topic))
            return;
        if (ledger.Owner != Name && World.Now < ledger.OwnedUntil)
            throw World.Fail($"{Name} got the lock on which {ledger.Owner} still relies");
        (ledger.Owner, ledger.OwnedUntil) = (Name, World.Now + Lease);
        ledger.GrantCount++;
        // Another node may have delayed this request.
        if (_lastUnlock is not null && Random.Next(5) == 0)
            await client.CallAsync(_lastUnlock);
        await ConsumeAsync(client);
        if (Random.Next(10) > 0)
            return;
        ledger.OwnedUntil = World.Now;
        await client.CallAsync(_lastUnlock = client.LockRequestOf(RequestCode.UnlockQueues, Group, Topic));
    }

    private async Task ConsumeAsync(RocketMqClient client)
    {
        var offset = await client.CommittedAsync(Group, Topic);
        if (offset != ledger.Committed && !ledger.Uncertain.Contains(offset))
            throw World.Fail($"{Name} found the offset {offset}, although {ledger.Committed} was committed");
        var pulled = await client.PullAsync(Group, Topic, Math.Max(0, offset));
        if (pulled.Code == (int)ResponseCode.OffsetMoved)
            throw World.Fail($"the committed offset {offset} is outside the log");
        if (pulled.Code != 0)
            return;
        var next = pulled.Long("nextBeginOffset");
        if (next != Math.Max(0, offset) + RocketMqClient.MessagesOf(pulled).Count)
            throw World.Fail($"a pull from offset {offset} has skipped messages before {next}");
        ledger.Uncertain.Add(next);
        await client.CommitAsync(Group, Topic, next);
        ledger.Uncertain.Remove(next);
        ledger.Committed = next;
    }

    /// <summary>What the consumers of the queue have observed.</summary>
    internal sealed class Ledger
    {
        public string? Owner { get; set; }

        public TimeSpan OwnedUntil { get; set; }

        public int GrantCount { get; set; }

        public long Committed { get; set; } = -1;

        public List<long> Uncertain { get; } = [];
    }
}
