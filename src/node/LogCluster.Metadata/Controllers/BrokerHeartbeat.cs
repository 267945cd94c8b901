using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides BrokerHeartbeat for a registered broker (KIP-631, KIP-841, KIP-858). A fenced broker is unfenced when it asks for it and has
/// applied its own registration. An unfenced broker may ask to be fenced or to shut down. Its leadership then moves first. It may stop when
/// every active broker has applied that, so that clients find the new leaders. Newly offline directories take precedence over everything
/// else.
/// </summary>
internal sealed class BrokerHeartbeat(
    ControllerState state,
    BrokerSupervisor supervisor,
    BrokerImage broker,
    BrokerSession session,
    BrokerHeartbeatRequest request
)
{
    private readonly List<IMetadataRecord> _records = [];

    public MetadataDecision<BrokerHeartbeatResponse> Decide()
    {
        var response = new BrokerHeartbeatResponse
        {
            IsCaughtUp = request.CurrentMetadataOffset >= broker.Epoch,
            IsFenced = broker.IsFenced || session.IsBeingFenced,
        };
        if (session.IsBeingFenced)
            return new(response, []);
        if (!RemoveOfflineDirectories(response))
            ChangeState(response);
        return new(response, _records);
    }

    private void ChangeState(BrokerHeartbeatResponse response)
    {
        if (broker.IsFenced)
        {
            response.ShouldShutDown = request.WantShutDown;
            if (!request.WantShutDown && !request.WantFence && response.IsCaughtUp)
                Unfence(response);
        }
        else if (request.WantFence || (request.WantShutDown && MayShutDown()))
        {
            response.IsFenced = true;
            response.ShouldShutDown =
                supervisor.TryFence(session, request.WantShutDown ? FencingReason.Stopping : FencingReason.Requested, _records)
                && request.WantShutDown;
        }
        else if (request.WantShutDown)
        {
            MoveLeadership();
        }
        else
        {
            UpdateCordonedDirectories();
        }
    }

    private void Unfence(BrokerHeartbeatResponse response)
    {
        response.IsFenced = !supervisor.TryUnfence(broker, _records);
        UpdateCordonedDirectories();
    }

    /// <summary>Returns whether the broker may shut down: it leads no partitions, and the other brokers know the new leaders.</summary>
    private bool MayShutDown()
    {
        if (state.Index.LeadsAnyPartition(broker.Id))
            return false;
        if (!session.IsShuttingDown)
            return true;
        var view = state.View;
        return session.ShutdownOffset <= state.Sessions.LowestMetadataOffset(state.Image.Brokers.Keys.Where(view.IsActive));
    }

    private void MoveLeadership()
    {
        if (!broker.IsInControlledShutdown)
            _records.Add(broker.ChangeRecord(inControlledShutdown: 1));
        // The rest moves with the next heartbeat.
        new PartitionSweep(state.View, _records).RemoveFromIsrAndElect(broker.Id, state.Index.InSyncOf(broker.Id));
        if (_records.Count > 0 || !session.IsShuttingDown)
            session.ShutdownOffset = state.NextOffset + _records.Count - 1;
    }

    /// <summary>
    /// Removes this broker from the ISRs of replicas in newly offline directories, then removes those directories from its registration.
    /// Returns false if no directory went offline.
    /// </summary>
    private bool RemoveOfflineDirectories(BrokerHeartbeatResponse response)
    {
        if (!broker.LogDirectories.Any(request.OfflineLogDirs.Contains))
            return false;
        var online = broker.LogDirectories.Where(directory => !request.OfflineLogDirs.Contains(directory)).ToList();
        if (online.Count == 0)
        {
            // A broker without directories serves nothing, and no record can express that it has none.
            response.IsFenced = true;
            var isDone = broker.IsFenced || supervisor.TryFence(session, FencingReason.WithoutDirectories, _records);
            response.ShouldShutDown = isDone && request.WantShutDown;
            return true;
        }

        var lost = state.Index.InSyncOf(broker.Id).Where(IsOffline).ToList();
        if (new PartitionSweep(state.View, _records).RemoveFromIsrAndElect(broker.Id, lost))
            _records.Add(broker.ChangeRecord(online: online));
        return true;
    }

    private bool IsOffline(TopicIdPartition key) =>
        request.OfflineLogDirs.Contains(state.Image.FindTopic(key.TopicId)!.Partitions[key.Partition].DirectoryOf(broker.Id));

    /// <summary>
    /// Stores the broker's cordoned directories, which accept no new replicas (KIP-1066). A null list leaves them unchanged.
    /// </summary>
    private void UpdateCordonedDirectories()
    {
        if (state.Image.MetadataVersion < MetadataVersions.CordonedDirectories)
            return;
        if (request.CordonedLogDirs is { } cordoned && !cordoned.Order().SequenceEqual(broker.CordonedLogDirectories.Order()))
            _records.Add(broker.ChangeRecord(cordoned: [.. cordoned.Order()]));
    }
}
