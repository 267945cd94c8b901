using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Supervises brokers from registration to fencing (KIP-631, KIP-841). Heartbeats unfence a broker, fence it or let it shut down; a session
/// timeout fences it. Fencing removes its leaderships and ISR memberships in batches of limited size. The broker counts as fenced from the
/// first batch.
/// </summary>
internal sealed class BrokerSupervisor(ControllerState state)
{
    private const sbyte Fenced = 1;
    private const sbyte Unfenced = -1;

    private BrokerSessions Sessions => state.Sessions;

    public void OnLeading(HostTimers timers) =>
        Sessions.Start(
            timers,
            state.Defaults.Config.BrokerSessionTimeoutMs,
            state.Image.Brokers.Values.Where(broker => !broker.IsFenced || state.Index.LeadsAnyPartition(broker.Id)),
            session => OnSessionExpired(session)
        );

    public MetadataDecision<BrokerRegistrationResponse> Register(BrokerRegistrationRequest request, long recordOffset)
    {
        var decision = new BrokerRegistrar(state).Decide(request, recordOffset);
        // A fenced broker also gets a session: if it stays silent, it must lose the leadership that it still has.
        if (decision.Response.ErrorCode == ErrorCode.None)
            Sessions.Open(new NodeId(request.BrokerId), decision.Response.BrokerEpoch, isHeard: true);
        return decision;
    }

    public MetadataDecision<BrokerHeartbeatResponse> Heartbeat(BrokerHeartbeatRequest request)
    {
        if (!state.Image.Brokers.TryGetValue(new NodeId(request.BrokerId), out var broker))
            return new(new BrokerHeartbeatResponse { ErrorCode = ErrorCode.BrokerIdNotRegistered }, []);
        if (broker.Epoch != request.BrokerEpoch)
            return new(new BrokerHeartbeatResponse { ErrorCode = ErrorCode.StaleBrokerEpoch }, []);
        var session = Sessions.OnHeartbeat(broker, request.CurrentMetadataOffset);
        var decision = new BrokerHeartbeat(state, this, broker, session, request).Decide();
        return decision.Records.Count == 0 && !session.HasClearedLastKnownLeaders
            ? decision with
            {
                Records = ClearLastKnownLeaders(session),
            }
            : decision;
    }

    /// <summary>
    /// Clears the last known leaders of a broker's partitions after its first heartbeat. This runs in a separate turn, because no other
    /// record may change the same partitions.
    /// </summary>
    private List<IMetadataRecord> ClearLastKnownLeaders(BrokerSession session)
    {
        var records = new List<IMetadataRecord>();
        session.HasClearedLastKnownLeaders = new PartitionSweep(state.View, records).ClearLastKnownLeaders(
            state.Index.InSyncOf(session.Broker)
        );
        return records;
    }

    /// <summary>Starts the reconnect grace period after a broker's heartbeat connection broke.</summary>
    public ErrorCode OnDisconnected(NodeId id, long epoch)
    {
        if (!state.Image.Brokers.TryGetValue(id, out var broker))
            return ErrorCode.BrokerIdNotRegistered;
        if (broker.Epoch != epoch)
            return ErrorCode.StaleBrokerEpoch;
        if (!broker.IsFenced && Sessions.Find(id) is { } session && session.Epoch == epoch)
            Sessions.OnDisconnected(session, state.Defaults.Config.BrokerDisconnectGraceMs);
        return ErrorCode.None;
    }

    /// <summary>
    /// Removes a broker from all leadership and ISRs, and fences it. False when that takes more than one decision; the next turns then
    /// continue.
    /// </summary>
    public bool TryFence(BrokerSession session, FencingReason reason, List<IMetadataRecord> records)
    {
        session.BeginFencing(reason);
        return TryFence([session], records);
    }

    /// <summary>Continues fencing several brokers together. Returns false if further turns are required.</summary>
    private bool TryFence(List<BrokerSession> sessions, List<IMetadataRecord> records)
    {
        var partitions = sessions.SelectMany(session => state.Index.InSyncOf(session.Broker)).Distinct().Order().ToList();
        var isDone = new PartitionSweep(state.View, records).RemoveFromIsrAndElect(sessions[0].Broker, partitions);
        if (!isDone)
        {
            Sessions.ContinueLater(sessions[0]);
            return false;
        }

        foreach (var session in sessions)
        {
            session.IsBeingFenced = false;
            records.Add(state.Image.Brokers[session.Broker].ChangeRecord(Fenced));
        }

        return true;
    }

    /// <summary>
    /// Elects the broker as leader of leaderless partitions where possible, and unfences it. Returns false if that requires more than one
    /// decision. The broker then stays fenced and its next heartbeat continues the work, so it is never ready before its partitions, even
    /// after a controller failover.
    /// </summary>
    public bool TryUnfence(BrokerImage broker, List<IMetadataRecord> records)
    {
        var first = records.Count;
        if (!new PartitionSweep(state.View, records).ElectAfterUnfencing(broker.Id, state.Index.Leaderless))
            return false;
        records.Insert(first, broker.ChangeRecord(Unfenced));
        return true;
    }

    private Decision<NoReply> OnSessionExpired(BrokerSession session)
    {
        if (!state.Image.Brokers.TryGetValue(session.Broker, out var broker) || broker.Epoch != session.Epoch)
            return default(NoReply);
        var records = new List<IMetadataRecord>();
        if (!broker.IsFenced)
            FenceDead(session, records);
        else if (
            state.Index.LeadsAnyPartition(broker.Id)
            && !new PartitionSweep(state.View, records).RemoveFromIsrAndElect(broker.Id, state.Index.InSyncOf(broker.Id))
        )
            Sessions.ContinueLater(session);
        return new MetadataDecision<NoReply>(default, records);
    }

    /// <summary>
    /// Fences an expired broker together with all others that are probably dead. Fencing them one at a time would pass leadership between
    /// dead brokers. The ISR would shrink each time, until only the last broker could bring the partition online.
    /// </summary>
    private void FenceDead(BrokerSession expired, List<IMetadataRecord> records)
    {
        var others = Sessions.ProbablyDead.Where(session => expired.ExpiredOnTime && session != expired && IsUnfenced(session));
        List<BrokerSession> dead = [expired, .. others];
        foreach (var session in dead)
            session.BeginFencing(session.Grace is null ? FencingReason.Silent : FencingReason.Disconnected);
        TryFence(dead, records);
    }

    private bool IsUnfenced(BrokerSession session) =>
        state.Image.Brokers.TryGetValue(session.Broker, out var broker) && broker.Epoch == session.Epoch && !broker.IsFenced;
}
