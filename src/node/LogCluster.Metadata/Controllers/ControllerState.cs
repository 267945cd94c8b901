using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The controller's working state: the metadata image and partition index from the log, and the in-memory broker sessions.
/// </summary>
internal sealed class ControllerState
{
    /// <summary>
    /// The maximum number of unclean elections retained for logging, which is more than an operator reads. Older entries are discarded.
    /// </summary>
    private const int UncleanElectionsMax = 1_000;

    private readonly ControllerDefaults _defaults;
    private readonly MetadataImageBuilder _builder;
    private readonly Queue<(long Offset, Uuid TopicId, int Partition)> _uncleanElections = new();
    private MetadataImage _image = MetadataImage.Empty;
    private bool _isStale;

    public ControllerState(ControllerDefaults defaults)
    {
        _defaults = defaults;
        _builder = new MetadataImageBuilder(Index);
    }

    public PartitionIndex Index { get; } = new();

    public BrokerSessions Sessions { get; } = new();

    public DeletedEpochs DeletedEpochs { get; } = new();

    public DerivedTopics Derived { get; } = new();

    /// <summary>Called whenever a tenant limit rejects a request.</summary>
    public Action<TenantLimit>? LimitReport { get; init; }

    /// <summary>The log end offsets that brokers last reported, for <see cref="ElectionByLogs"/>. They are not persisted.</summary>
    public SurveyedLogEnds? LogEnds { get; set; }

    /// <summary>The offset of the next record.</summary>
    public long NextOffset { get; private set; }

    public MetadataImage Image
    {
        get
        {
            if (_isStale)
                _image = _builder.Build(NextOffset);
            _isStale = false;
            return _image;
        }
    }

    /// <summary>The controller's settings, with the current dynamic values.</summary>
    public ControllerDefaults Defaults => _defaults.With(Image);

    public ClusterView View =>
        new(Image, Defaults.Config, Sessions.BeingFenced) { Unheard = Sessions.Unheard, LastContacts = Sessions.LastContacts };

    /// <summary>Whether every partition has a leader that is known to be alive.</summary>
    public bool HasAllLeaders =>
        Index.Leaderless.Count == 0
        && View is var view
        && Image.Brokers.Keys.Where(Index.LeadsAnyPartition).All(broker => view.IsActive(broker) && !view.Unheard.Contains(broker));

    public void Apply(IMetadataRecord record, long offset)
    {
        if (record is RemoveTopicRecord removed && Image.FindTopic(removed.TopicId) is { } topic)
        {
            DeletedEpochs.Add(topic);
            Derived.OnChanged(topic.Name, exists: false);
        }

        if (record is TopicRecord created)
            Derived.OnChanged(created.Name, exists: true);
        if (record is ConfigRecord { ResourceType: ConfigResource.TopicType, Value: not null } setting)
            Derived.OnChanged(setting.ResourceName, exists: true);
        _builder.Apply(record);
        NextOffset = offset + 1;
        _isStale = true;
        if (record is not PartitionChangeRecord { LeaderRecoveryState: LeaderRecovery.Recovering, Leader: >= 0 } change)
            return;
        _uncleanElections.Enqueue((offset, change.TopicId, change.PartitionId));
        if (_uncleanElections.Count > UncleanElectionsMax)
            _uncleanElections.Dequeue();
    }

    /// <inheritdoc cref="ClusterController.UncleanElectionsSince"/>
    public IReadOnlyList<TopicPartition> UncleanElectionsSince(long offset) =>
        [
            .. _uncleanElections
                .Where(election => election.Offset >= offset && Image.FindTopic(election.TopicId) is not null)
                .Select(election => new TopicPartition(Image.FindTopic(election.TopicId)!.Name, election.Partition))
                .Distinct()
                .Order(),
        ];

    public void OnApplied(long nextOffset) => NextOffset = nextOffset;

    public void Reset()
    {
        _builder.Reset();
        _uncleanElections.Clear();
        Sessions.Reset();
        Derived.Reset();
        LogEnds = null;
        _image = MetadataImage.Empty;
        _isStale = false;
        NextOffset = 0;
    }

    /// <summary>Returns STALE_BROKER_EPOCH unless the epoch matches the broker's current registration (KIP-631); otherwise null.</summary>
    public ErrorCode? StaleEpoch(int broker, long epoch) =>
        Image.Brokers.TryGetValue(new NodeId(broker), out var registered) && registered.Epoch == epoch ? null : ErrorCode.StaleBrokerEpoch;
}

/// <summary>The node settings that the controller uses. Dynamic configuration may override them at runtime.</summary>
/// <param name="ClusterId">The id of the controller's cluster.</param>
public sealed record ControllerDefaults(NodeConfig Config, string ClusterId)
{
    /// <summary>The first records of a new cluster, from its formatted directory; null when the directory has none.</summary>
    public IReadOnlyList<IMetadataRecord>? BootstrapRecords { get; init; }

    /// <summary>The SCRAM users that the configuration adds to a new cluster.</summary>
    public IReadOnlyList<IMetadataRecord> InitialUsers { get; init; } = [];

    public ControllerFailpoints Failpoints { get; init; } = ControllerFailpoints.None;

    public NodeId Self => Config.NodeId;

    public int PartitionCount => Config.NumPartitions;

    /// <summary>Returns a copy with the dynamic values that the image has for this node and for all brokers.</summary>
    public ControllerDefaults With(MetadataImage image) =>
        this with
        {
            Config = Config.WithDynamic(
                image.ConfigsOf(ConfigResource.Broker(Self.Value.ToString(CultureInfo.InvariantCulture))),
                image.ConfigsOf(ConfigResource.AllBrokers)
            ),
        };
}
