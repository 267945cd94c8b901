using LogCluster.Admin.Connections;
using LogCluster.Admin.Moves;
using LogCluster.Admin.Moves.Planning;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Starts or cancels the reassignment of partitions to a list of brokers. The controller completes the reassignment.</summary>
public sealed class PartitionMove(AdminClient admin, IReadOnlyCollection<TopicPartition> partitions)
{
    /// <summary>Whether to accept a reassignment that can only complete after a stopped broker has returned.</summary>
    public bool WaitsForBrokers { get; init; }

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
        if (!WaitsForBrokers && moves.Find(move => !move.Partition.HasLeader) is { } offline)
            throw new AdminException(
                $"{offline.Partition.Id} has no leader from which a new replica could copy. Start one of its brokers."
            );
        var warnings = new List<PlanWarning>();
        if (moves.Exists(move => move.Adding.Any()))
            warnings.Add(new PlanWarning.ReplicasCopied(moves.Sum(move => move.Bytes)));
        if (moves.Exists(move => move.Target.Count < move.Partition.Replicas.Count))
            warnings.Add(new PlanWarning.FewerReplicas(brokers.Count));
        warnings.AddRange(await MoveRisks.PlanWarningsAsync(admin, layout, moves));
        return new(WaitsForBrokers ? moves : moves.RequireTargetsInService(layout), warnings);
    }

    public async Task ApplyAsync(PartitionMovePlan plan) => RequireNone(await TryApplyAsync(plan));

    /// <summary>Starts the reassignments, and returns the rejected partitions with the reasons.</summary>
    public Task<Dictionary<TopicPartition, string>> TryApplyAsync(PartitionMovePlan plan) =>
        ReassignAsync(plan.Moves.Select(move => (move.Partition.Id, (IReadOnlyList<int>?)move.Target)));

    public async Task<List<MoveUnderWay>> PlanCancelAsync() =>
        [.. (await admin.Reassignments.ListAsync()).IntersectBy(partitions, move => move.Partition)];

    public async Task CancelAsync(List<MoveUnderWay> moves)
    {
        if (moves.Count == 0)
            throw new AdminException("None of these partitions is being reassigned.");
        RequireNone(await TryCancelAsync(moves));
    }

    /// <summary>Cancels the reassignments, and returns the rejected partitions with the reasons.</summary>
    public async Task<Dictionary<TopicPartition, string>> TryCancelAsync(List<MoveUnderWay> moves)
    {
        var rejected = await ReassignAsync(moves.Select(move => (move.Partition, (IReadOnlyList<int>?)null)));
        await new MoveThrottle(admin, bytesPerSecond: null).OnCancelledAsync(moves.Where(move => !rejected.ContainsKey(move.Partition)));
        return rejected;
    }

    private static void RequireNone(Dictionary<TopicPartition, string> rejected)
    {
        if (rejected.Count > 0)
            throw new AdminException($"{Excerpt.OfNames([.. rejected.Select(one => $"{one.Key}: {one.Value}")])}.");
    }

    private async Task<Dictionary<TopicPartition, string>> ReassignAsync(IEnumerable<(TopicPartition, IReadOnlyList<int>?)> targets) =>
        (await admin.Reassignments.ReassignAsync(targets)).ToDictionary(one => one.Key, one => one.Value.Reason);
}

/// <summary>The replicas of some partitions before and after a move.</summary>
public sealed record PartitionMovePlan(IReadOnlyList<ReplicaMove> Moves, IReadOnlyList<PlanWarning> Warnings)
{
    public bool HasChanges => Moves.Any(move => !move.Target.SequenceEqual(move.Partition.Replicas));
}
