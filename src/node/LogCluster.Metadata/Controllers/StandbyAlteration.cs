using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;
using static LogCluster.Protocol.StandbyRole;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides AlterStandby, the only request that changes a standby's role and topics (docs/internals/standby.md). Each request names the
/// current standby epoch, so a deposed coordinator changes nothing. Errors: FENCED_LEADER_EPOCH for outdated knowledge, and
/// INVALID_REQUEST.
/// <code>
/// None &lt;--fence, unfence--> Fenced            None, Fenced --start--> Following --stop--> None
/// Following --switchover--> Switching --final sync point--> Promoting --topics visible--> Verifying --> None
/// Switching --failure--> Cancelling --source unfenced--> Following
/// Following, Switching, Cancelling --failover--> Promoting
/// </code>
/// </summary>
internal sealed class StandbyAlteration(ControllerState state, Random random)
{
    private static readonly Fault Outdated = new(ErrorCode.FencedLeaderEpoch, "the standby state has just changed");

    private readonly MetadataImage _image = state.Image;
    private readonly List<IMetadataRecord> _records = [];

    private StandbyState Current => _image.Standby;

    public MetadataDecision<RpcResult<EmptyMessage>> Decide(AlterStandbyRequest request) =>
        Change(request) is { } fault ? new(fault, []) : new(new EmptyMessage(), _records);

    private static Fault Invalid(string? message) => new(ErrorCode.InvalidRequest, message);

    private static bool IsTransition(StandbyRole from, StandbyRole to) =>
        from == to
        || (from, to)
            is
                (None or Fenced, None or Fenced or Following)
                or
                (Following, Switching or Promoting or None)
                or
                (Switching, Cancelling or Promoting)
                or
                (Cancelling, Following or Promoting or None)
                or
                (Promoting, Verifying or None)
                or
                (Verifying, None);

    private Fault? Change(AlterStandbyRequest request)
    {
        if (state.StaleEpoch(request.BrokerId, request.BrokerEpoch) is not null)
            return Outdated;
        if (_image.FindObstacle(ReleaseLevel.V012) is { } obstacle)
            return Invalid(obstacle);
        // A retry after a lost response.
        if (request.State is not null && StandbyKeys.Encode(request.State) == StandbyKeys.Encode(Current))
            return null;
        if (request.Epoch != Current.Epoch)
            return Outdated;
        return request.State is { } next ? ChangeState(next, request)
            : request.Topic is { } topic ? ChangeTopic(topic)
            : Replace(request.Records);
    }

    private Fault? ChangeState(StandbyState next, AlterStandbyRequest request)
    {
        if (!IsTransition(Current.Role, next.Role))
            return Invalid($"the role cannot change from {Current.Role} to {next.Role}");
        if (next.Epoch != Current.Epoch + 1 && (next.Epoch, next.Role) != (Current.Epoch, Promoting))
            return Invalid("the change requires the next epoch");
        if (next.IsCoordinated() && _image.Brokers.Values.FirstOrDefault(broker => !broker.IsFenced)?.Id.Value != request.BrokerId)
            return Outdated;
        var (text, config) = (StandbyKeys.Encode(next), request.Config is null ? null : StandbyKeys.Encode(request.Config));
        if (Math.Max(text.Length, config?.Length ?? 0) > WireLimits.StringBytesMax)
            return Invalid("the options or the client properties are too long");
        var (after, adopted) = (_image with { Standby = next }, request.AdoptedTopicIds.ToHashSet());
        foreach (var topic in _image.Topics.Values)
        {
            var (wasCopy, isCopy) = (_image.IsStandbyCopy(topic.Name), after.IsStandbyCopy(topic.Name));
            if (isCopy && !wasCopy && !adopted.Contains(topic.Id))
                return Invalid($"a client has just created the topic {topic.Name}");
            // Only a promotion may show a copy, because its groups and transactions are incomplete.
            if ((wasCopy && !isCopy && next.Role != Verifying) || (topic.Name == SystemTopic.SyncPoints.Name && !next.IsCoordinated()))
                _records.Add(new RemoveTopicRecord { TopicId = topic.Id });
        }

        _records.Add(ConfigResource.AllBrokers.ToRecord(StandbyKeys.State, text));
        if (config is not null || !(next.IsCoordinated() || next.AwaitsFence))
            _records.Add(ConfigResource.AllBrokers.ToRecord(StandbyKeys.Config, config));
        return null;
    }

    private Fault? ChangeTopic(AlterStandbyRequest.CopyChange change)
    {
        if (!_image.IsStandbyCopy(change.Name))
            return Invalid("the topic does not belong to the standby");
        var topic = _image.FindTopic(change.Name);
        if ((topic?.Id ?? Uuid.Zero, TopicCopy.TextOf(change.Name, _image)) != (change.TopicId, change.Copy))
            return Outdated;
        var settings = change.Settings?.Select(MetadataRecordCodec.Read).OfType<ConfigRecord>().ToList();
        settings?.ForEach(setting => (setting.ResourceType, setting.ResourceName) = (ConfigResource.TopicType, change.Name));
        if (topic is null)
            return Create(change, settings ?? []);
        if (change.IsDeleted)
        {
            _records.Add(new RemoveTopicRecord { TopicId = topic.Id });
            return null;
        }

        foreach (var (index, partition) in topic.Partitions)
        {
            var epoch = Math.Max(change.LeaderEpochs.ElementAtOrDefault(index), partition.LeaderEpoch.Value + (change.StartsEpoch ? 1 : 0));
            _records.AddRange(RestoredRecords.RaiseEpoch(topic, index, new(epoch)));
        }

        return AddPartitions(topic, change) ?? (settings is null ? null : Configure(ConfigResource.Topic(topic.Name), settings));
    }

    private Fault? Create(AlterStandbyRequest.CopyChange change, List<ConfigRecord> settings)
    {
        var wanted = new CreateTopicsRequest.CreatableTopic
        {
            Name = change.Name,
            NumPartitions = change.LeaderEpochs.Count,
            ReplicationFactor = change.ReplicationFactor,
            TargetReplicationFactor = short.CreateSaturating(state.Defaults.Config.DefaultReplicationFactor),
            Configs = settings.ConvertAll(one => new CreateTopicsRequest.CreatableTopicConfig { Name = one.Name, Value = one.Value }),
        };
        var creation = new TopicCreation(state, random, allowance: null, new(null), isOfNode: true) { IsOfStandby = true };
        var (response, records) = creation.Decide(new() { Topics = [wanted] });
        AddWithEpochs([.. records, .. settings.Where(setting => setting.Owners.Count > 0)], change);
        return response.Topics[0] is { ErrorCode: not ErrorCode.None } failed ? Invalid(failed.ErrorMessage) : null;
    }

    private Fault? AddPartitions(TopicImage topic, AlterStandbyRequest.CopyChange change)
    {
        if (change.LeaderEpochs.Count <= topic.Partitions.Count)
            return null;
        var wanted = new CreatePartitionsRequest.CreatePartitionsTopic
        {
            Name = topic.Name,
            Count = change.LeaderEpochs.Count,
            Assignments = null,
        };
        var creation = new PartitionCreation(state, random, allowance: null) { IsOfStandby = true };
        var (response, records) = creation.Decide(new() { Topics = [wanted] });
        AddWithEpochs(records, change);
        return response.Results[0] is { ErrorCode: not ErrorCode.None } failed ? Invalid(failed.ErrorMessage) : null;
    }

    private void AddWithEpochs(IReadOnlyList<IMetadataRecord> records, AlterStandbyRequest.CopyChange change)
    {
        foreach (var partition in records.OfType<PartitionRecord>())
            partition.LeaderEpoch = Math.Max(0, change.LeaderEpochs[partition.PartitionId]);
        _records.AddRange(records);
    }

    private Fault? Configure(ConfigResource topic, List<ConfigRecord> settings)
    {
        if (TopicConfigs.Validate(state.Defaults.Config, settings.Select(one => KeyValuePair.Create(one.Name, one.Value))) is { } fault)
            return Invalid(fault);
        foreach (var change in RestoredRecords.ChangesTo(settings, topic, _image))
        {
            _records.Add(change);
            if (EligibleLeaders.RecordAfterChange(_image, topic, change.Name) is { } follows)
                _records.Add(follows);
        }

        return null;
    }

    private Fault? Replace(List<ReadOnlyMemory<byte>> records)
    {
        if (Current.Role != Promoting)
            return Invalid("the cluster is not being promoted");
        // A repeated request must not remove an ACL twice, which would stop a Kafka node after a rollback.
        _records.AddRange(records.Select(MetadataRecordCodec.Read).Where(IsEffective));
        return null;

        bool IsEffective(IMetadataRecord record) =>
            record switch
            {
                AccessControlEntryRecord acl => !_image.Acls.ById.ContainsKey(acl.Id),
                RemoveAccessControlEntryRecord acl => _image.Acls.ById.ContainsKey(acl.Id),
                RemoveUserScramCredentialRecord user => _image.Credentials.Users.GetValueOrDefault(user.Name)?.ContainsKey(user.Mechanism)
                    == true,
                RemoveDelegationTokenRecord token => _image.Credentials.Tokens.ContainsKey(token.TokenId),
                _ => record
                    is UserScramCredentialRecord
                        or ClientQuotaRecord
                        or NoOpRecord
                        or ConfigRecord { ResourceType: ConfigResource.GroupType },
            };
    }
}
