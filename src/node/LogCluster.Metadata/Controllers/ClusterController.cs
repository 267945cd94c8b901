using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Migrations;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The controller: a state machine over the metadata log. Its commands read the image and decide records. Only its host calls it, one
/// method at a time. Broker sessions and periodic elections are derived state: they start in <see cref="OnLeading"/>.
/// </summary>
public sealed class ClusterController : IStateMachine
{
    /// <summary>The interval at which the controller applies the replication defaults to its current brokers and configuration.</summary>
    private const long DefaultsIntervalMs = 1_000;

    private readonly Random _random;
    private readonly ControllerState _state;
    private readonly BrokerSupervisor _brokers;
    private readonly PeriodicElections _elections;
    private MutationQuotas? _mutations;
    private PasswordChanges? _passwords;
    private HostTimers? _timers;
    private short _metadataVersion = MetadataVersions.Newest;

    /// <summary>Creates a controller with an empty metadata image.</summary>
    /// <param name="limitReport">Called whenever a tenant limit rejects new partitions.</param>
    public ClusterController(ControllerDefaults defaults, Random random, Action<TenantLimit>? limitReport = null)
    {
        _random = random;
        _state = new ControllerState(defaults) { LimitReport = limitReport };
        _brokers = new BrokerSupervisor(_state);
        _elections = new PeriodicElections(_state);
    }

    /// <summary>Corrects the wall clock time that is stored as a topic's creation time, if this node knows its clock to be wrong.</summary>
    public Func<long, long> CorrectTime { get; init; } = wallClockMs => wallClockMs;

    /// <summary>The state that commands decide on, including uncommitted records.</summary>
    public MetadataImage Image => _state.Image;

    /// <summary>Whether this controller converted the metadata of an older release when it last became active.</summary>
    public bool HasMigrated { get; private set; }

    /// <summary>Returns why this controller last fenced a broker; <c>Unknown</c> if an earlier controller fenced it.</summary>
    public FencingReason ReasonForFencing(NodeId broker) => _state.Sessions.Find(broker)?.FencedFor ?? FencingReason.Unknown;

    /// <summary>
    /// Returns the partitions that had an unclean leader election at or after a metadata offset. The image cannot provide this, because the
    /// leader recovers within milliseconds.
    /// </summary>
    public IReadOnlyList<TopicPartition> UncleanElectionsSince(long offset) => _state.UncleanElectionsSince(offset);

    internal PartitionIndex Index => _state.Index;

    public void Apply(AppliedRecord record)
    {
        Invariant.Check(record.Value is not null);
        var read = FeatureLevels.Readable(MetadataRecordCodec.Read(record.Value.Value));
        if (read is FeatureLevelRecord { Name: MetadataVersions.FeatureName } level)
            _metadataVersion = level.FeatureLevel;
        _state.Apply(read, record.Offset);
    }

    /// <summary>Re-encodes a record for the cluster's metadata.version. Commands always produce the newest record versions.</summary>
    public StateRecord InCurrentFormat(StateRecord record) =>
        _metadataVersion == MetadataVersions.Newest
            ? record
            : new(null, MetadataRecordCodec.Write(MetadataRecordCodec.Read(record.Value!.Value), _metadataVersion));

    public void OnApplied(long nextOffset) => _state.OnApplied(nextOffset);

    /// <summary>
    /// Starts broker sessions and periodic tasks when this controller becomes active. It returns any bootstrap or migration records
    /// here, so that no command, such as a broker registration, can precede them in the log.
    /// </summary>
    /// <exception cref="FeatureLevelException">This controller must not write to the log of such a cluster.</exception>
    public Decision<NoReply> OnLeading(HostTimers timers)
    {
        if (FeatureLevels.FaultOf(Image.AllLevels) is { } fault)
            throw fault;
        _timers = timers;
        _brokers.OnLeading(timers);
        _elections.OnLeading(timers);
        _mutations = new MutationQuotas(() => (_state.Image, _state.Defaults.Config, timers.ElapsedMs));
        _passwords = new PasswordChanges(timers);
        DelegationTokens.ScheduleRemoval(_state, timers);
        // At once, because a changed configuration file must apply before clients write.
        ScheduleDefaults(timers, delayMs: 0);
        HasMigrated = MetadataMigration.IsRequiredAtStart(Image);
        return HasMigrated
            ? new MetadataDecision<NoReply>(default, MigrationLevel.RecordsToRaise(Image, _state.Defaults.Config))
            : Bootstrap();
    }

    private void ScheduleDefaults(HostTimers timers, long delayMs) => timers.Schedule(delayMs, () =>
        {
            ScheduleDefaults(timers, DefaultsIntervalMs);
            // Each step decides on the current minima, so it waits for the next pass if an earlier step changes them.
            var records =
                StoredMinInSync.Update(_state) is [_, ..] update ? update
                : _state.Derived.Decide(Image, _state.Defaults.Config) is [_, ..] raised ? raised
                : new ReplicaGrowth(_state).Decide();
            return new MetadataDecision<NoReply>(default, records);
        });

    public void Reset() => _state.Reset();

    /// <summary>
    /// Returns a new cluster's bootstrap records: its feature levels and any records from formatting. Empty if the cluster is already
    /// initialized. Throws <see cref="FeatureLevelException"/> for an unsupported level.
    /// </summary>
    public Decision<NoReply> Bootstrap() =>
        Image.Features.IsEmpty ? new MetadataDecision<NoReply>(default, BootstrapRecords.Of(_state.Defaults)) : default(NoReply);

    /// <summary>
    /// Registers a broker, which stays fenced until a successful <see cref="Heartbeat"/>. Its epoch is <paramref name="recordOffset"/>, the
    /// offset of the first record of the decision. The same incarnation keeps its epoch. Errors: INCONSISTENT_CLUSTER_ID;
    /// DUPLICATE_BROKER_REGISTRATION while another incarnation is alive; INVALID_REGISTRATION for its directories; UNSUPPORTED_VERSION for
    /// a finalized feature that it does not support.
    /// </summary>
    public Decision<BrokerRegistrationResponse> RegisterBroker(BrokerRegistrationRequest request, long recordOffset) =>
        _brokers.Register(request, recordOffset);

    /// <summary>
    /// Handles a heartbeat, in which a broker reports its directories and may request unfencing, fencing or shutdown.
    /// <c>CurrentMetadataOffset</c> is its last applied offset. Errors: BROKER_ID_NOT_REGISTERED, and STALE_BROKER_EPOCH for an earlier
    /// registration.
    /// </summary>
    public Decision<BrokerHeartbeatResponse> Heartbeat(BrokerHeartbeatRequest request) => _brokers.Heartbeat(request);

    /// <summary>
    /// Handles a broken heartbeat connection. Unless another heartbeat arrives, the controller fences the broker after
    /// <c>logcluster.broker.disconnect.grace.ms</c>. Errors: see <see cref="Heartbeat"/>.
    /// </summary>
    public Decision<ErrorCode> BrokerDisconnected(NodeId broker, long brokerEpoch) => _brokers.OnDisconnected(broker, brokerEpoch);

    /// <summary>
    /// Handles a failed probe like <see cref="BrokerDisconnected"/>, unless a heartbeat has confirmed the broker's session.
    /// </summary>
    public Decision<ErrorCode> BrokerProbeFailed(NodeId broker, long brokerEpoch) =>
        _state.Sessions.Find(broker) is { IsHeard: true } ? ErrorCode.None : _brokers.OnDisconnected(broker, brokerEpoch);

    /// <summary>Removes a stopped broker; see <see cref="BrokerRemoval"/>.</summary>
    public Decision<UnregisterBrokerResponse> UnregisterBroker(UnregisterBrokerRequest request) =>
        new BrokerRemoval(_state).Decide(request);

    public Decision<ControllerRegistrationResponse> RegisterController(ControllerRegistrationRequest request) =>
        ControllerRegistrar.Decide(Image, request);

    public Decision<UnregisterControllerResponse> UnregisterController(UnregisterControllerRequest request) =>
        ControllerRegistrar.Remove(Image, _state.Defaults.Self, request);

    /// <summary>Handles a partition leader's ISR change; see <see cref="PartitionAlteration"/>.</summary>
    public Decision<AlterPartitionResponse> AlterPartition(AlterPartitionRequest request) =>
        new PartitionAlteration(_state).Decide(request);

    /// <summary>Stores the log directories that a broker reports for its replicas; see <see cref="DirectoryAssignment"/>.</summary>
    public Decision<AssignReplicasToDirsResponse> AssignReplicasToDirs(AssignReplicasToDirsRequest request) =>
        new DirectoryAssignment(_state).Decide(request);

    public Decision<CreateTopicsResponse> CreateTopics(
        CreateTopicsRequest request,
        MutatingClient? client = null,
        Caller? caller = null,
        bool isOfNode = false
    ) =>
        WithDerived(
            new TopicCreation(_state, _random, request.ValidateOnly ? null : _mutations?.Open(client), ClaimsOf(caller), isOfNode)
            {
                WallClockMs = _timers is null ? 0 : CorrectTime(_timers.WallClockMs),
            }.Decide(request)
        );

    public Decision<DeleteTopicsResponse> DeleteTopics(DeleteTopicsRequest request, MutatingClient? client = null) =>
        new TopicDeletion(Image, _mutations?.Open(client)).Decide(request);

    public Decision<CreateAclsResponse> CreateAcls(CreateAclsRequest request) => AclAlteration.Create(Image, request, _random);

    public Decision<DeleteAclsResponse> DeleteAcls(DeleteAclsRequest request) => AclAlteration.Delete(Image.Acls, request);

    /// <inheritdoc cref="TopicContinuity.Store"/>
    public Decision<RpcResult<EmptyMessage>> StoreDeletedTopics(DeletedTopicList request) => TopicContinuity.Store(Image, request);

    /// <inheritdoc cref="AclAlteration.AlterCatalog"/>
    public Decision<RpcResult<EmptyMessage>> AlterAmqpCatalog(AlterAmqpCatalogRequest request) =>
        AclAlteration.AlterCatalog(Image, request);

    public Decision<CreatePartitionsResponse> CreatePartitions(CreatePartitionsRequest request, MutatingClient? client = null) =>
        new PartitionCreation(_state, _random, request.ValidateOnly ? null : _mutations?.Open(client)).Decide(request);

    public Decision<IncrementalAlterConfigsResponse> AlterConfigs(
        IncrementalAlterConfigsRequest request,
        Caller? caller = null,
        bool isOfNode = false
    ) => WithDerived(new ConfigAlteration(Image, _state.Defaults.Config, ClaimsOf(caller), isOfNode).Decide(request));

    public Decision<AlterConfigsResponse> AlterConfigs(AlterConfigsRequest request, Caller? caller = null) =>
        WithDerived(new ConfigAlteration(Image, _state.Defaults.Config, ClaimsOf(caller), isOfNode: false).Decide(request));

    private MetadataDecision<TResponse> WithDerived<TResponse>(MetadataDecision<TResponse> decision) =>
        _state.Derived.WithDurabilityUpdates(decision, Image, _state.Defaults);

    private OwnerClaims ClaimsOf(Caller? caller) =>
        new(RoutePermissions.AsOwner(caller, _state.Defaults.Config.AuthorizerClassName is { Length: > 0 }));

    public Decision<AlterUserScramCredentialsResponse> AlterCredentials(AlterUserScramCredentialsRequest request) =>
        ScramAlteration.Decide(Image, _state.Defaults.Config, request, _passwords);

    /// <summary>Creates or revokes an access key, for a caller that a broker has authorized.</summary>
    public Decision<RpcResult<EmptyMessage>> StoreAccessKey(AccessKeyChange change, long wallClockMs) =>
        AccessKeyAlteration.Decide(Image, change, wallClockMs);

    public Decision<AlterClientQuotasResponse> AlterQuotas(AlterClientQuotasRequest request) =>
        QuotaAlteration.Decide(Image.Quotas, request);

    /// <summary>Returns the delegation token commands, evaluated at the given time.</summary>
    public DelegationTokens TokensAt(DateTimeOffset now) =>
        new(Image.Credentials, _state.Defaults.Config, now.ToUnixTimeMilliseconds())
        {
            IsSupported = Image.MetadataVersion >= MetadataVersions.DelegationTokens,
        };

    public Decision<ElectLeadersResponse> ElectLeaders(ElectLeadersRequest request) => new RequestedElections(_state).Decide(request);

    /// <inheritdoc cref="ElectionByLogs.BrokersToSurvey"/>
    public IReadOnlyList<BrokerImage> BrokersToSurvey() => ElectionByLogs.BrokersToSurvey(_state);

    /// <inheritdoc cref="ElectionByLogs.ExpectsReports"/>
    public bool ExpectsLogReports() => ElectionByLogs.ExpectsReports(_state);

    /// <summary>Elects leaders where no replica is known to be complete; see <see cref="ElectionByLogs"/>.</summary>
    /// <param name="unreachable">The brokers that send heartbeats, but have not responded to any recent survey.</param>
    public Decision<NoReply> ElectByLogs(
        MetadataImage surveyed,
        IEnumerable<ReplicaLogEnd> ends,
        IReadOnlyList<NodeId>? unreachable = null
    ) => ElectionByLogs.Decide(_state, new(surveyed, ends, unreachable ?? []));

    public Decision<AlterPartitionReassignmentsResponse> AlterPartitionReassignments(AlterPartitionReassignmentsRequest request) =>
        new Reassignment(_state).Decide(request);

    public Decision<ListPartitionReassignmentsResponse> ListPartitionReassignments(ListPartitionReassignmentsRequest request) =>
        new Reassignment(_state).List(request);

    public Decision<UpdateFeaturesResponse> UpdateFeatures(UpdateFeaturesRequest request, QuorumLevel quorum = default) =>
        new FeatureUpdate(Image, _state.Defaults, quorum).Decide(request);

    /// <summary>
    /// Raises <c>logcluster.version</c> to <see cref="MigrationLevel.Target"/> if the cluster is eligible. The caller must have checked the
    /// voters.
    /// </summary>
    public Decision<bool> CompleteMigration() => MigrationLevel.Raise(Image, _state.Defaults.Config);

    /// <summary>Gives a broker the next block of producer ids (KIP-730). Errors: STALE_BROKER_EPOCH.</summary>
    public Decision<AllocateProducerIdsResponse> AllocateProducerIds(AllocateProducerIdsRequest request) =>
        ProducerIdAllocation.Decide(_state, request);

    /// <summary>Restores the metadata records that are in a backup but missing from the cluster. Errors: STALE_BROKER_EPOCH.</summary>
    public Decision<RpcResult<EmptyMessage>> RestoreMetadata(RestoreMetadataRequest request) => RestoredRecords.Decide(_state, request);

    /// <summary>Changes the role or a topic of a standby; see <see cref="StandbyAlteration"/>.</summary>
    public Decision<RpcResult<EmptyMessage>> AlterStandby(AlterStandbyRequest request) =>
        new StandbyAlteration(_state, _random).Decide(request);
}
