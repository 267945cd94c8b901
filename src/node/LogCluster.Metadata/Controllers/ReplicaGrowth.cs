using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Adds replicas to partitions that were created when the cluster had too few brokers. One instance decides one pass.
/// <para>
/// The candidates are the system topics, followed by the partitions with a <see cref="PartitionImage.TargetReplicationFactor"/>. Each
/// candidate that has a leader starts an ordinary reassignment to the active brokers that it lacks, and its leader throttles the copy. All
/// state is in the metadata, so a new controller continues where the previous one stopped. Nothing grows beside nodes that would not
/// throttle it.
/// </para>
/// </summary>
internal sealed class ReplicaGrowth(ControllerState state)
{
    private const string TieringReplicationKey = "rlmm.config.remote.log.metadata.topic.replication.factor";

    private readonly MetadataImage _image = state.Image;
    private readonly ClusterView _view = state.View;
    private readonly List<IMetadataRecord> _records = [];

    /// <summary>The brokers that accept new replicas, each with its replica count.</summary>
    private readonly SortedDictionary<NodeId, int> _loads = [];
    private int _startedCount;

    /// <summary>The maximum number of partitions that copy records at once. It bounds the records of a pass, too.</summary>
    private static int GrowingMax => Knob.Of(100);

    public IReadOnlyList<IMetadataRecord> Decide()
    {
        if (_image.Brokers.Count < 2 || !_image.RunsOnly(ReleaseLevel.V013) || !state.Defaults.Failpoints.GrowsReplicas)
            return [];
        foreach (var broker in _image.Brokers.Values.Where(AcceptsReplicas))
            _loads[broker.Id] = state.Index.InSyncCountOf(broker.Id);
        foreach (var key in state.Index.Moving.TakeWhile(_ => _records.Count < GrowingMax))
            ReplaceStoppedBrokers(_image.FindTopic(key.TopicId)!, key.Partition);
        var free = GrowingMax - state.Index.Moving.Count(key => IsCopying(_image.FindTopic(key.TopicId)!.Partitions[key.Partition]));
        foreach (var (topic, index, target) in SystemCandidates().Concat(UserCandidates()))
        {
            if (_startedCount >= free)
                break;
            Grow(topic, index, target);
        }

        return _records;
    }

    private bool AcceptsReplicas(BrokerImage broker) =>
        _view.IsActive(broker.Id) && !_view.Unheard.Contains(broker.Id) && !ReplicaPlacer.IsCordoned(broker);

    /// <summary>A partition that waits for a stopped broker does not count, or it could block all others.</summary>
    private bool IsCopying(PartitionImage partition) =>
        partition.IsGrowing && partition.Leader != NodeId.None && partition.AddingReplicas.All(_view.IsActive);

    private IEnumerable<(TopicImage Topic, int Index, int Target)> UserCandidates() =>
        from key in state.Index.BelowTarget(replicasMax: _image.Brokers.Count - 1)
        let topic = _image.FindTopic(key.TopicId)!
        where _image.RoleOf(topic.Name).System is null
        select (topic, key.Partition, (int)topic.Partitions[key.Partition].TargetReplicationFactor);

    /// <summary>
    /// Lists the partitions of the system topics. This controller's configuration decides their target, and then the configuration of the
    /// broker that created them. Growth may clear the eligible leader replicas of a topic, so all its partitions need a leader.
    /// </summary>
    private IEnumerable<(TopicImage Topic, int Index, int Target)> SystemCandidates() =>
        from kind in SystemTopic.All
        let topic = _image.FindTopic(kind.Name)
        where topic is not null && _image.RoleOf(kind.Name).System is not null
        where topic.Partitions.Values.All(partition => _view.IsActive(partition.Leader))
        let configured = ConfiguredFactorOf(kind, _view.Config)
        let usual = _view.Config.Int(kind.ReplicationKey)
        from partition in topic.Partitions
        let stored = partition.Value.TargetReplicationFactor
        where stored != PartitionImage.FixedReplicationFactor
        select (topic, partition.Key, configured ?? (stored > 0 ? stored : usual));

    private static int? ConfiguredFactorOf(SystemTopic kind, NodeConfig config) =>
        kind == SystemTopic.RemoteLogMetadata
        && short.TryParse(config.OfPlugIns.GetValueOrDefault(TieringReplicationKey), CultureInfo.InvariantCulture, out var factor)
            ? factor
        : config.IsGiven(kind.ReplicationKey) ? config.Int(kind.ReplicationKey)
        : null;

    private void Grow(TopicImage topic, int index, int target)
    {
        var partition = topic.Partitions[index];
        if (partition.Replicas.Length >= target || partition.IsMoving || !_view.IsActive(partition.Leader))
            return;
        var replicas = partition.Replicas.ToList();
        while (replicas.Count < target && NextBrokerFor(replicas) is { } broker)
        {
            replicas.Add(broker);
            _loads[broker]++;
        }

        var adding = replicas[partition.Replicas.Length..];
        if (adding.Count == 0)
            return;
        // The new brokers become the preferred leaders of their share of the partitions.
        if (replicas[_startedCount++ % replicas.Count] is var leader && adding.Contains(leader))
            replicas = [leader, .. replicas.Where(replica => replica != leader)];
        var change = new PartitionChangeBuilder(_view, topic, index, partition) { Replicas = replicas, AddingReplicas = adding }.Build();
        Invariant.Check(change is not null);
        change.TargetReplicationFactor = (short)target;
        _records.Add(change);
        if (index == 0 && partition is { TargetReplicationFactor: 0, Replicas.Length: < 3 })
            RemoveGeneratedMinimum(topic);
    }

    /// <summary>
    /// Replaces the brokers that have stopped before they completed their copy, because they may never return. Without a replacement, the
    /// partition waits for such a broker until it is unregistered.
    /// </summary>
    private void ReplaceStoppedBrokers(TopicImage topic, int index)
    {
        var partition = topic.Partitions[index];
        if (partition is not { IsGrowing: true, RemovingReplicas.IsEmpty: true } || !_view.IsActive(partition.Leader))
            return;
        var (replicas, adding) = (partition.Replicas.ToList(), partition.AddingReplicas.ToList());
        var incomplete = partition.AddingReplicas.Except(partition.InSyncReplicas).Except(partition.EligibleLeaderReplicas);
        foreach (var stopped in incomplete.Where(broker => !_view.IsActive(broker)))
        {
            if (NextBrokerFor(replicas) is { } replacement)
            {
                replicas.Add(replacement);
                adding.Add(replacement);
                _loads[replacement]++;
            }
            else if (_image.Brokers.ContainsKey(stopped))
            {
                continue;
            }

            replicas.Remove(stopped);
            adding.Remove(stopped);
        }

        if (!adding.SequenceEqual(partition.AddingReplicas))
            _records.Add(
                new PartitionChangeBuilder(_view, topic, index, partition) { Replicas = replicas, AddingReplicas = adding }.Build()!
            );
    }

    /// <summary>Chooses the broker with the fewest replicas in the least used rack; null if every broker has a replica.</summary>
    private NodeId? NextBrokerFor(List<NodeId> replicas) =>
        _loads
            .Keys.Except(replicas)
            .OrderBy(broker => (replicas.Count(replica => RackOf(replica) == RackOf(broker)), _loads[broker]))
            .Select(broker => (NodeId?)broker)
            .FirstOrDefault();

    private string? RackOf(NodeId broker) => _image.Brokers.GetValueOrDefault(broker)?.Rack;

    /// <summary>
    /// Removes the <c>min.insync.replicas</c> that earlier releases generated for a system topic on a small cluster. It would accept a
    /// single copy of three, or require both of two.
    /// </summary>
    private void RemoveGeneratedMinimum(TopicImage topic)
    {
        var (resource, key) = (ConfigResource.Topic(topic.Name), _image.RoleOf(topic.Name).System!.MinInSyncKey);
        var generated = key is null ? "1" : NodeConfig.Defaults.Text(key);
        if (_image.ConfigsOf(resource).GetValueOrDefault(MinInSync.Key) != generated || (key is not null && _view.Config.IsGiven(key)))
            return;
        _records.Add(resource.ToRecord(MinInSync.Key, null));
        if (EligibleLeaders.RecordAfterChange(_image, resource, MinInSync.Key) is { } clear)
            _records.Add(clear);
    }
}
