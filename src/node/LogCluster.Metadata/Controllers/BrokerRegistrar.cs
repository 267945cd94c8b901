using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides BrokerRegistration 0-4 (KIP-631, KIP-858, KIP-966). A new incarnation registers fenced, with its record's offset as its epoch.
/// It leaves every ISR that has other members, because it may have missed records. After an unclean shutdown or the loss of a replica's
/// disk, it also leaves the eligible leader replicas. A shutdown counts as unclean if the request lacks the previous epoch. A sole ISR
/// member then waits for <see cref="ElectionByLogs"/>. Without other logs to compare, it leads in a new epoch, so that readers detect a
/// lost log tail (KIP-101). All changes form one batch.
/// </summary>
internal sealed class BrokerRegistrar(ControllerState state)
{
    private readonly MetadataImage _image = state.Image;

    public MetadataDecision<BrokerRegistrationResponse> Decide(BrokerRegistrationRequest request, long recordOffset)
    {
        if (FaultOf(request) is { } fault)
            return Reject(request, fault);
        var broker = new NodeId(request.BrokerId);
        var existing = _image.Brokers.GetValueOrDefault(broker);
        if (existing?.IncarnationId == request.IncarnationId)
            return Accept(Record(request, existing.Epoch, existing), []);
        var isClean = existing is not null && existing.Epoch == request.PreviousBrokerEpoch;
        return Accept(
            Record(request, recordOffset, null),
            [
                .. RecordsAfterStop(broker, isClean, [.. request.LogDirs], ReportsLogs(request)),
                .. MigrationLevel.RecordsToRepeat(_image, existing?.Features, request.Features),
            ]
        );
    }

    private static MetadataDecision<BrokerRegistrationResponse> Accept(RegisterBrokerRecord record, List<IMetadataRecord> others) =>
        new(new BrokerRegistrationResponse { BrokerEpoch = record.BrokerEpoch }, [record, .. others]);

    private MetadataDecision<BrokerRegistrationResponse> Reject(BrokerRegistrationRequest request, ErrorCode error)
    {
        var response = new BrokerRegistrationResponse { ErrorCode = error };
        if (error == ErrorCode.DuplicateBrokerRegistration)
            (response.HeartbeatAgeMs, response.SessionTimeoutMs) = state.Sessions.Describe(new(request.BrokerId));
        return new(response, []);
    }

    private ErrorCode? FaultOf(BrokerRegistrationRequest request)
    {
        var broker = new NodeId(request.BrokerId);
        if (request.ClusterId != state.Defaults.ClusterId)
            return ErrorCode.InconsistentClusterId;
        if (
            _image.Brokers.TryGetValue(broker, out var existing)
            && existing.IncarnationId != request.IncarnationId
            && !existing.IsFenced
            && state.Sessions.IsLive(broker)
        )
        {
            return ErrorCode.DuplicateBrokerRegistration;
        }

        if (request.IsMigratingZkBroker)
            return ErrorCode.BrokerIdNotRegistered;
        if (request.BrokerId < 0 || !HasValidDirectories(request))
            return ErrorCode.InvalidRegistration;
        return SupportsFinalizedFeatures(request) ? null : ErrorCode.UnsupportedVersion;
    }

    /// <summary>Returns whether the request lists at least one log directory, no duplicates, and no directory of another broker.</summary>
    private bool HasValidDirectories(BrokerRegistrationRequest request) =>
        request.LogDirs.Count > 0
        && !request.LogDirs.Exists(DirectoryIds.IsReserved)
        && request.LogDirs.Distinct().Count() == request.LogDirs.Count
        && !_image.Brokers.Values.Any(other => other.Id.Value != request.BrokerId && other.LogDirectories.Any(request.LogDirs.Contains));

    /// <summary>True when the broker supports every finalized level. A broker does not support a feature that it does not list.</summary>
    private bool SupportsFinalizedFeatures(BrokerRegistrationRequest request) =>
        _image.Features.All(finalized =>
            request.Features.Exists(feature =>
                feature.Name == finalized.Key
                && new FeatureRange(feature.MinSupportedVersion, feature.MaxSupportedVersion).Contains(finalized.Value)
            )
        );

    private static RegisterBrokerRecord Record(BrokerRegistrationRequest request, long epoch, BrokerImage? amended) =>
        new()
        {
            BrokerId = request.BrokerId,
            BrokerEpoch = epoch,
            IncarnationId = request.IncarnationId,
            EndPoints = request.Listeners.ConvertAll(BrokerChanges.Copy),
            Features = request.Features.ConvertAll(BrokerChanges.Copy),
            Rack = request.Rack,
            Fenced = amended?.IsFenced ?? true,
            InControlledShutdown = amended?.IsInControlledShutdown ?? false,
            LogDirs = [.. request.LogDirs.Order()],
            CordonedLogDirs = amended is { CordonedLogDirectories.IsEmpty: false } ? [.. amended.CordonedLogDirectories] : null,
        };

    /// <summary>Checks the new registration, which is not in the image yet, as <see cref="ClusterView.ComparesLogs"/> does.</summary>
    private static bool ReportsLogs(BrokerRegistrationRequest request) =>
        request.Features.Exists(feature =>
            feature.Name == SupportedFeatures.Own.Name && feature.MaxSupportedVersion >= (short)ReleaseLevel.V013
        );

    private List<IMetadataRecord> RecordsAfterStop(NodeId broker, bool isClean, ImmutableArray<Uuid> directories, bool reportsLogs)
    {
        var (view, records) = (state.View, new List<IMetadataRecord>());
        var (complete, incomplete) = (new List<TopicIdPartition>(), new List<TopicIdPartition>());
        foreach (var key in state.Index.InSyncOf(broker))
        {
            var (topic, partition) = (_image.FindTopic(key.TopicId)!, PartitionOf(key));
            var awaitsLogs = !isClean && reportsLogs && view.ComparesLogs(partition.Replicas);
            // The broker cannot lead from a lost directory, however many replicas are in sync.
            if (!DirectoryIds.IsOnline(partition.DirectoryOf(broker), directories))
                incomplete.Add(key);
            else if (!IsAlone(broker, partition) || (awaitsLogs && view.TracksEligibleLeaders))
                (isClean ? complete : incomplete).Add(key);
            else if (awaitsLogs)
                records.Add(PartitionChangeBuilder.AwaitLogs(topic, key.Partition));
            else if (partition.Leader == broker && PartitionChangeBuilder.Restart(view, topic, key.Partition, isClean) is { } change)
                records.Add(change);
        }

        incomplete.AddRange(
            state
                .Index.EligibleOf(broker)
                .Where(key => !isClean || !DirectoryIds.IsOnline(PartitionOf(key).DirectoryOf(broker), directories))
        );
        var sweep = new PartitionSweep(view, records, recordsMax: int.MaxValue);
        sweep.RemoveFromIsrAndElect(broker, complete);
        sweep.RemoveUncleanReplica(broker, incomplete);
        return records;
    }

    private PartitionImage PartitionOf(TopicIdPartition key) => _image.FindTopic(key.TopicId)!.Partitions[key.Partition];

    /// <summary>True when no other replica is known to have every committed record.</summary>
    private static bool IsAlone(NodeId broker, PartitionImage partition) =>
        partition.InSyncReplicas.All(replica => replica == broker) && partition.EligibleLeaderReplicas.All(replica => replica == broker);
}

/// <summary>
/// Decides UnregisterBroker (KIP-746): removes a broker from the metadata, from the ISRs that have other members, and from the eligible
/// leaders. A running broker cannot be removed.
/// </summary>
internal sealed class BrokerRemoval(ControllerState state)
{
    public MetadataDecision<UnregisterBrokerResponse> Decide(UnregisterBrokerRequest request)
    {
        if (!state.Image.Brokers.TryGetValue(new NodeId(request.BrokerId), out var broker))
            return Reject(ErrorCode.BrokerIdNotRegistered, $"Broker ID {request.BrokerId} is not currently registered");
        if (!broker.IsFenced)
            return Reject(ErrorCode.InvalidRequest, $"Broker ID {request.BrokerId} is running: stop it first");
        var records = new List<IMetadataRecord>();
        var sweep = new PartitionSweep(state.View, records, PartitionSweep.RecordsMax);
        var isDone =
            sweep.RemoveFromIsrAndElect(broker.Id, state.Index.InSyncOf(broker.Id))
            && sweep.RemoveUncleanReplica(broker.Id, state.Index.EligibleOf(broker.Id));
        if (!isDone)
            return Reject(ErrorCode.PolicyViolation, "Excessively large number of records per request.");
        return new(
            new UnregisterBrokerResponse(),
            [.. records, new UnregisterBrokerRecord { BrokerId = broker.Id.Value, BrokerEpoch = broker.Epoch }]
        );
    }

    private static MetadataDecision<UnregisterBrokerResponse> Reject(ErrorCode code, string message) =>
        new(new UnregisterBrokerResponse { ErrorCode = code, ErrorMessage = message }, []);
}
