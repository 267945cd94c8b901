using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Replication.InSync;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>
/// A controller of one partition that is too simple to be wrong. It elects only in-sync replicas, and accepts ISR changes only from the
/// current leader.
/// </summary>
internal sealed class ReferenceController : IReplicaBrokers
{
    private const int MinInSyncReplicas = 2;

    private readonly SortedDictionary<NodeId, long> _epochs = [];
    private readonly SortedSet<NodeId> _fenced = [];

    public ReferenceController(params NodeId[] replicas)
    {
        foreach (var replica in replicas)
            _epochs[replica] = 100;
        State = new PartitionLeadership(replicas[0], new LeaderEpoch(0), 0, [.. replicas], [.. replicas]);
    }

    public PartitionLeadership State { get; private set; }

    /// <summary>
    /// Replicas that left the ISR while it was smaller than min.insync.replicas of 2 (KIP-966). Nothing is committed without them, so they
    /// may lead.
    /// </summary>
    public SortedSet<NodeId> EligibleLeaders { get; } = [];

    public long OwnEpoch => InSyncMember.UnknownEpoch;

    public bool IsFenced(NodeId broker) => _fenced.Contains(broker);

    public long EpochOf(NodeId broker) => _epochs[broker];

    public long? EligibleEpochOf(NodeId broker) => _fenced.Contains(broker) || !_epochs.TryGetValue(broker, out var epoch) ? null : epoch;

    /// <summary>The broker is down, so it leaves the ISR, unless it is the last member.</summary>
    public void Fence(NodeId broker)
    {
        _fenced.Add(broker);
        var members = State.InSyncReplicas.Length > 1 ? State.InSyncReplicas.Remove(broker) : State.InSyncReplicas;
        Change(members, State.Leader == broker ? Choose(members) : State.Leader);
    }

    /// <summary>The broker registers after a restart.</summary>
    public void Register(NodeId broker)
    {
        _epochs[broker]++;
        _fenced.Remove(broker);
        if (State.Leader == NodeId.None)
            Change(State.InSyncReplicas, Choose(State.InSyncReplicas));
    }

    /// <summary>Elects another member of the ISR, or the same leader again.</summary>
    public void Elect(NodeId leader)
    {
        Assert.True(State.InSyncReplicas.Contains(leader) || EligibleLeaders.Contains(leader), $"{leader} must not be elected");
        Change(State.InSyncReplicas.Contains(leader) ? State.InSyncReplicas : [leader], leader, isNewEpoch: true);
    }

    /// <summary>Elects a replica that is not in sync, which may lose acknowledged records.</summary>
    public void ElectUnclean(NodeId leader)
    {
        Change([leader], leader, isNewEpoch: true);
        EligibleLeaders.Clear();
        State = State with { LeaderRecoveryState = 1 };
    }

    /// <summary>The broker has a new disk: its replica has nothing, so it leaves the ISR and must not lead.</summary>
    public void OnNewDisk(NodeId broker)
    {
        EligibleLeaders.Remove(broker);
        if (State.InSyncReplicas.Contains(broker))
            Change(State.InSyncReplicas.Remove(broker), State.Leader == broker ? NodeId.None : State.Leader);
    }

    public AlterPartitionResult Decide(NodeId from, InSyncProposal proposal)
    {
        if (from != State.Leader || proposal.LeaderEpoch != State.Epoch)
            return AlterPartitionResult.Refused(ErrorCode.FencedLeaderEpoch);
        if (proposal.PartitionEpoch != State.PartitionEpoch)
            return AlterPartitionResult.Refused(ErrorCode.InvalidUpdateVersion);
        if (
            proposal.Members.Any(member =>
                _fenced.Contains(member.Broker) || (member.BrokerEpoch >= 0 && member.BrokerEpoch != _epochs[member.Broker])
            )
        )
            return AlterPartitionResult.Refused(ErrorCode.IneligibleReplica);
        // A leader that was elected out of sync must first report, alone in the ISR, that it has recovered.
        if (State.IsRecovering && proposal.Members.Length > 1)
            return AlterPartitionResult.Refused(ErrorCode.InvalidRequest);
        Change([.. proposal.Members.Select(member => member.Broker)], State.Leader);
        State = State with { LeaderRecoveryState = 0 };
        return new AlterPartitionResult(ErrorCode.None, State.Epoch, State.PartitionEpoch, State.InSyncReplicas);
    }

    private NodeId Choose(ImmutableArray<NodeId> members) =>
        State.Replicas.FirstOrDefault(id => members.Contains(id) && !_fenced.Contains(id), NodeId.None);

    private void Change(ImmutableArray<NodeId> members, NodeId leader, bool isNewEpoch = false)
    {
        if (members.Length >= MinInSyncReplicas)
            EligibleLeaders.Clear();
        else
            EligibleLeaders.UnionWith(State.InSyncReplicas.Except(members));
        EligibleLeaders.ExceptWith(members);
        var epoch = isNewEpoch || leader != State.Leader ? new LeaderEpoch(State.Epoch.Value + 1) : State.Epoch;
        State = State with { Leader = leader, Epoch = epoch, PartitionEpoch = State.PartitionEpoch + 1, InSyncReplicas = members };
    }
}
