using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>Decides CreateTopics (KIP-4): checks each topic as Kafka does, and creates the records of the valid ones.</summary>
/// <param name="isOfNode">A node has made the request, so the topics may be managed topics.</param>
internal sealed class TopicCreation(ControllerState state, Random random, MutationAllowance? allowance, OwnerClaims claims, bool isOfNode)
{
    private readonly MetadataImage _image = state.Image;
    private readonly ExchangeGraph _exchanges = new(state.Image);
    private readonly ControllerDefaults _defaults = state.Defaults;
    private readonly ClusterView _view = state.View;
    private readonly ControllerState _state = state;
    private readonly List<IMetadataRecord> _records = [];
    private readonly SortedDictionary<string, string> _collisions = new(StringComparer.Ordinal);
    private readonly SettingsBudget _settings = new();
    private readonly PartitionLimits _limits = new(state.Image, state.LimitReport);
    private readonly PartitionBudget _budget = new();

    /// <summary>Whether the request copies a topic of a standby's source.</summary>
    public bool IsOfStandby { get; init; }

    /// <summary>The <see cref="TopicImage.CreatedAtMs"/> of the new topics.</summary>
    public long WallClockMs { get; init; }

    public MetadataDecision<CreateTopicsResponse> Decide(CreateTopicsRequest request)
    {
        // Sorting the names of all topics would cost each request milliseconds.
        var wanted = request
            .Topics.Select(topic => topic.Name)
            .Where(TopicNames.CanCollide)
            .Select(TopicNames.Normalize)
            .ToHashSet(StringComparer.Ordinal);
        var similar = wanted.Count == 0 ? [] : _image.Topics.Keys.Where(name => wanted.Contains(TopicNames.Normalize(name)));
        // An ordinary topic's name must not collide with a system topic that does not exist yet.
        foreach (
            var name in similar.Concat(SystemTopic.All.Select(topic => topic.Name).Where(name => _image.RoleOf(name).System is not null))
        )
            _collisions[TopicNames.Normalize(name)] = name;
        var duplicates = request
            .Topics.GroupBy(topic => topic.Name, StringComparer.Ordinal)
            .Where(group => group.Count() > 1)
            .Select(group => group.Key)
            .ToHashSet(StringComparer.Ordinal);
        var response = new CreateTopicsResponse();
        foreach (var topic in request.Topics.DistinctBy(topic => topic.Name, StringComparer.Ordinal))
        {
            var result = duplicates.Contains(topic.Name)
                ? Reject(topic, ErrorCode.InvalidRequest, "Duplicate topic name.")
                : Create(topic, request.ValidateOnly);
            response.Topics.Add(result);
        }

        response.ThrottleTimeMs = allowance?.ThrottleTimeMs ?? 0;
        return new(response, _records);
    }

    private long CreationTimeOf(CreateTopicsRequest.CreatableTopic topic) =>
        _image.IsFinalizedAt(ReleaseLevel.V013) && !topic.Configs.Exists(one => one.Name == MetadataImage.RestoreIncompleteKey)
            ? WallClockMs
            : 0;

    private CreateTopicsResponse.CreatableTopicResult Create(CreateTopicsRequest.CreatableTopic topic, bool validateOnly)
    {
        if (topic.Name == TopicNames.Metadata)
            return Reject(topic, ErrorCode.InvalidRequest, $"Creation of internal topic {topic.Name} is prohibited.");
        if (TopicNames.FaultOf(topic.Name) is { } badName)
            return Reject(topic, ErrorCode.InvalidTopicException, badName);
        if (_image.FindTopic(topic.Name) is not null)
            return Reject(topic, ErrorCode.TopicAlreadyExists, $"Topic '{topic.Name}' already exists.");
        if (_collisions.TryGetValue(TopicNames.Normalize(topic.Name), out var other) && other != topic.Name)
            return Reject(topic, ErrorCode.InvalidTopicException, $"Topic '{topic.Name}' collides with existing topic: {other}");
        var role = _image.RoleOf(topic.Name);
        role.System?.Complete(topic, _defaults.Config, _image);
        var configs = topic.Configs.Select(config => KeyValuePair.Create(config.Name, config.Value));
        if (TopicConfigs.Validate(_defaults.Config, configs) is { } badConfig)
            return Reject(topic, ErrorCode.InvalidConfig, badConfig);
        var protection = new ProtectedSettings(_image, ConfigResource.Topic(topic.Name), OverridesOf(topic)) { IsOfNode = isOfNode };
        if (protection.CheckCreation(topic) is { } forbidden)
            return Reject(topic, forbidden);
        if (!IsOfStandby && FaultOfStandby(topic) is { } foreign)
            return Reject(topic, foreign);
        if (_exchanges.Add(topic.Name, OverridesOf(topic)) is { } badExchange)
            return Reject(topic, badExchange);
        if (PlacementOf(topic, out var placement) is { } badPlacement)
            return Reject(topic, badPlacement);
        var id = Uuid.Random(random);
        if (PartitionsOf(topic, id, placement, out var partitions) is { } noLeader)
            return Reject(topic, noLeader);
        if (_limits.Check(topic.Name, placement.Count) is { } beyondLimit)
            return Reject(topic, beyondLimit);
        var settings = OverridesOf(topic)
            .Select(pair => claims.Change(ConfigResource.Topic(topic.Name), pair.Key, old: null, pair.Value))
            .ToList();
        if (_settings.Add(settings) is { } tooMuch)
            return Reject(topic, tooMuch);
        var throttled = allowance?.Spend(placement.Count);
        if (throttled is not null)
            return Reject(topic, throttled);
        _limits.Add(topic.Name, placement.Count);
        if (TopicNames.CanCollide(topic.Name))
            _collisions[TopicNames.Normalize(topic.Name)] = topic.Name;
        // Epoch 0 shows that a queue never had another leader. A restore raises the epoch after it has filled the log.
        var kind = TopicKinds.Of(topic.Name, OverridesOf(topic));
        var keepsEpoch = topic.IsPlaceholder || kind.IsOfQueue() || OverridesOf(topic).ContainsKey(MetadataImage.RestoreIncompleteKey);
        var firstEpoch = keepsEpoch ? 0 : TopicContinuity.NextEpochOf(_state, topic.Name);
        var target = TargetOf(topic, role.System, placement[0].Length);
        partitions.ForEach(partition => (partition.LeaderEpoch, partition.TargetReplicationFactor) = (firstEpoch, target));
        if (!keepsEpoch && !IsOfStandby && !TopicPolicies.RowOf(kind).IsExchange)
            TopicContinuity.Continue(_state, topic.Name, partitions);
        if (!validateOnly)
            _records.AddRange([
                new TopicRecord
                {
                    Name = topic.Name,
                    TopicId = id,
                    IsPlaceholder = topic.IsPlaceholder,
                    CreatedAtMs = CreationTimeOf(topic),
                },
                .. settings,
                .. partitions,
            ]);
        return Accept(topic, id, placement);
    }

    /// <summary>Returns the <see cref="PartitionImage.TargetReplicationFactor"/> for the partitions of a new topic.</summary>
    private short TargetOf(CreateTopicsRequest.CreatableTopic topic, SystemTopic? system, int factor)
    {
        if (!_image.IsFinalizedAt(ReleaseLevel.V013))
            return 0;
        var target = DefaultFactorOf(topic);
        // A system topic without a target would grow to the default.
        if (system is not null)
            return target > 0 ? target : PartitionImage.FixedReplicationFactor;
        return target > factor ? target : (short)0;
    }

    /// <summary>Returns a topic's default replication factor, whatever the cluster size; 0 if the client chose the replicas.</summary>
    private short DefaultFactorOf(CreateTopicsRequest.CreatableTopic topic) =>
        topic is { ReplicationFactor: -1, Assignments: [] }
            ? short.CreateSaturating(_defaults.Config.DefaultReplicationFactor)
            : Math.Max(topic.TargetReplicationFactor, (short)0);

    private Fault? FaultOfStandby(CreateTopicsRequest.CreatableTopic topic) =>
        _image.RoleOf(topic.Name).Refuses(TopicOperation.Create)
        ?? StandbyTopics.FaultOfChange(TopicConfigs.NoOverrides, OverridesOf(topic));

    private Fault? PlacementOf(CreateTopicsRequest.CreatableTopic topic, out SortedDictionary<int, ImmutableArray<NodeId>> placement)
    {
        placement = [];
        if (topic.Assignments.Count > 0)
            return ManualPlacement(topic, placement) ?? _budget.Spend(placement.Count);
        if (topic.ReplicationFactor is 0 or < -1)
            return new(ErrorCode.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.");
        if (topic.NumPartitions is 0 or < -1)
            return new(ErrorCode.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.");
        var count = topic.NumPartitions == -1 ? _defaults.PartitionCount : topic.NumPartitions;
        if (_budget.Spend(count) is { } tooMany)
            return tooMany;
        var factor = topic.ReplicationFactor == -1 ? ReplicationDefaults.FactorOf(_image, _defaults.Config) : topic.ReplicationFactor;
        var placer = new ReplicaPlacer(_view, random, defaultFactor: DefaultFactorOf(topic) > 0 ? factor : 0);
        // Cordoned brokers accept no replicas, so the default adapts to the others.
        if (topic.ReplicationFactor == -1 && !_defaults.Config.IsGiven(ReplicationDefaults.Key))
            factor = Math.Min(factor, Math.Max(1, placer.BrokerCount));
        if (placer.FaultOf(factor) is { } fault)
            return new(ErrorCode.InvalidReplicationFactor, $"Unable to replicate the partition {factor} time(s): {fault}");
        for (var index = 0; index < count; index++)
            placement[index] = [.. placer.Place(factor)];
        return null;
    }

    private Fault? ManualPlacement(CreateTopicsRequest.CreatableTopic topic, SortedDictionary<int, ImmutableArray<NodeId>> placement)
    {
        if (topic.ReplicationFactor != -1)
            return new(ErrorCode.InvalidRequest, "A manual partition assignment was specified, but replication factor was not set to -1.");
        if (topic.NumPartitions != -1)
            return new(ErrorCode.InvalidRequest, "A manual partition assignment was specified, but numPartitions was not set to -1.");
        int? replicaCount = null;
        foreach (var assignment in topic.Assignments)
        {
            if (placement.ContainsKey(assignment.PartitionIndex))
                return new(
                    ErrorCode.InvalidReplicaAssignment,
                    $"Found multiple manual partition assignments for partition {assignment.PartitionIndex}"
                );
            if (ReplicaAssignment.FaultOf(_image, assignment.BrokerIds, replicaCount) is { } fault)
                return fault;
            placement[assignment.PartitionIndex] = [.. assignment.BrokerIds.Select(id => new NodeId(id))];
            replicaCount = assignment.BrokerIds.Count;
        }

        return placement.Keys.SequenceEqual(Enumerable.Range(0, placement.Count))
            ? null
            : new(ErrorCode.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence");
    }

    private Fault? PartitionsOf(
        CreateTopicsRequest.CreatableTopic topic,
        Uuid id,
        SortedDictionary<int, ImmutableArray<NodeId>> placement,
        out List<PartitionRecord> partitions
    )
    {
        partitions = [];
        foreach (var (index, replicas) in placement)
        {
            if (ReplicaAssignment.TryCreateRecord(_view, id, index, replicas) is not { } record)
                return ReplicaAssignment.NoActiveReplica(index);
            partitions.Add(record);
        }

        return null;
    }

    private CreateTopicsResponse.CreatableTopicResult Accept(
        CreateTopicsRequest.CreatableTopic topic,
        Uuid id,
        SortedDictionary<int, ImmutableArray<NodeId>> placement
    )
    {
        var overrides = OverridesOf(topic);
        var effective = MinInSync.Describe(new TopicConfigs(_defaults.Config, overrides), _image, placement[0].Length);
        return new CreateTopicsResponse.CreatableTopicResult
        {
            Name = topic.Name,
            ErrorMessage = null,
            TopicId = id,
            NumPartitions = placement.Count,
            ReplicationFactor = (short)placement[0].Length,
            Configs = [.. effective.Described.Select(definition => Describe(definition, effective, overrides))],
        };
    }

    /// <summary>Returns a topic's configuration overrides. As in Kafka, the last value of a repeated key applies.</summary>
    private static ImmutableSortedDictionary<string, string> OverridesOf(CreateTopicsRequest.CreatableTopic topic)
    {
        var overrides = TopicConfigs.NoOverrides.ToBuilder();
        foreach (var config in topic.Configs)
            overrides[config.Name] = config.Value!;
        return overrides.ToImmutable();
    }

    private static CreateTopicsResponse.CreatableTopicConfigs Describe(
        ConfigDefinition definition,
        TopicConfigs effective,
        ImmutableSortedDictionary<string, string> overrides
    )
    {
        var value = effective.Effective(definition.Name);
        return new CreateTopicsResponse.CreatableTopicConfigs
        {
            Name = definition.Name,
            // As in Kafka, return the value with the request's whitespace.
            Value = overrides.GetValueOrDefault(definition.Name) ?? value.Value,
            ConfigSource = (sbyte)value.Source,
            IsSensitive = definition.IsSensitive,
            ReadOnly = PortableTopicKeys.IsReadOnly(definition.Name),
        };
    }

    private static CreateTopicsResponse.CreatableTopicResult Reject(
        CreateTopicsRequest.CreatableTopic topic,
        ErrorCode code,
        string message
    ) => Reject(topic, new Fault(code, message));

    private static CreateTopicsResponse.CreatableTopicResult Reject(CreateTopicsRequest.CreatableTopic topic, Fault fault) =>
        new()
        {
            Name = topic.Name,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };
}
