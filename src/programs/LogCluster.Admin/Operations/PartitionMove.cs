using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Starts or cancels the reassignment of partitions to a list of brokers. The controller completes the reassignment.</summary>
public sealed class PartitionMove(AdminClient admin, IReadOnlyCollection<TopicPartition> partitions)
{
    /// <summary>Plans a reassignment, and rejects it if it could never complete.</summary>
    /// <param name="brokers">The new replicas, preferred leader first; empty to retain the current replicas.</param>
    public async Task<PartitionMovePlan> PlanAsync(IReadOnlyList<int> brokers)
    {
        var (layout, _) = await LayoutReader.ReadAsync(admin);
        if (brokers.Except(layout.Brokers.Select(broker => broker.Id)).ToList() is [var unknown, ..])
            throw new AdminException($"Broker {unknown} is not part of the cluster.");
        if (brokers.Distinct().Count() < brokers.Count)
            throw new AdminException("A broker can have only one replica of a partition.");
        var moves = layout
            .Partitions.IntersectBy(partitions, one => one.Id)
            .Select(one => new ReplicaMove(one, brokers.Count > 0 ? brokers : one.Replicas))
            .ToList();
        if (moves.Find(move => !move.Partition.HasLeader) is { } offline)
            throw new AdminException(
                $"{offline.Partition.Id} has no leader from which a new replica could copy. Start one of its brokers."
            );
        var warnings = new List<PlanWarning>();
        if (moves.Exists(move => move.Adding.Any()))
            warnings.Add(new PlanWarning.ReplicasCopied(moves.Sum(move => move.Bytes)));
        if (moves.Exists(move => move.Target.Count < move.Partition.Replicas.Count))
            warnings.Add(new PlanWarning.FewerReplicas(brokers.Count));
        return new(moves.RequireTargetsInService(layout), warnings);
    }

    public Task ApplyAsync(PartitionMovePlan plan) =>
        ReassignAsync(plan.Moves.Select(move => (move.Partition.Id, (IReadOnlyList<int>?)move.Target)));

    public async Task<List<MoveUnderWay>> PlanCancelAsync() =>
        [.. (await admin.Reassignments.ListAsync()).IntersectBy(partitions, move => move.Partition)];

    public async Task CancelAsync(List<MoveUnderWay> moves)
    {
        if (moves.Count == 0)
            throw new AdminException("None of these partitions is being reassigned.");
        await ReassignAsync(moves.Select(move => (move.Partition, (IReadOnlyList<int>?)null)));
        await new MoveThrottle(admin, bytesPerSecond: null).OnCancelledAsync(moves);
    }

    private async Task ReassignAsync(IEnumerable<(TopicPartition, IReadOnlyList<int>?)> targets)
    {
        var refused = await admin.Reassignments.ReassignAsync(targets);
        if (refused.Count > 0)
            throw new AdminException($"{Excerpt.OfNames([.. refused.Select(one => $"{one.Key}: {one.Value.Reason}")])}.");
    }
}

/// <summary>The replicas of some partitions before and after a move.</summary>
public sealed record PartitionMovePlan(IReadOnlyList<ReplicaMove> Moves, IReadOnlyList<PlanWarning> Warnings)
{
    public bool HasChanges => Moves.Any(move => !move.Target.SequenceEqual(move.Partition.Replicas));
}
