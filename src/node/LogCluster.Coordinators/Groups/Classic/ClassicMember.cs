using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>A classic group member, with its persisted fields and transient state such as its session and pending requests.</summary>
internal sealed class ClassicMember
{
    public required string Id { get; init; }

    /// <summary>Set for a static member (KIP-345).</summary>
    public string? InstanceId { get; init; }

    public required string ClientId { get; init; }

    public required string ClientHost { get; init; }

    public required int SessionTimeoutMs { get; set; }

    public required int RebalanceTimeoutMs { get; set; }

    public required string ProtocolType { get; init; }

    /// <summary>The protocols that the member supports, in its order of preference.</summary>
    public required IReadOnlyList<MemberProtocol> Protocols { get; set; }

    public ReadOnlyMemory<byte> Assignment { get; set; }

    /// <summary>Whether the member awaits its first response. Until then it does not know its id, and cannot send heartbeats.</summary>
    public bool IsNew { get; set; }

    /// <summary>True when the member has joined the generation but has not asked for its assignment.</summary>
    public bool IsSyncPending { get; set; }

    public DeferredReply<JoinGroupResponse>? PendingJoin { get; set; }

    public DeferredReply<SyncGroupResponse>? PendingSync { get; set; }

    public HostTimer? Session { get; set; }

    public bool IsStatic => InstanceId is not null;

    /// <summary>
    /// Whether the member counts as alive because it has a pending request. A new member does not, because its client may be gone.
    /// </summary>
    public bool IsExcusedFromHeartbeat => !IsNew && (PendingJoin is not null || PendingSync is not null);

    /// <summary>The member's estimated memory use. The assignment keeps the group's record alive, so the metadata counts twice.</summary>
    public long SizeBytes =>
        500
        + (2L * (Id.Length + (InstanceId?.Length ?? 0) + ClientId.Length + ProtocolType.Length + Assignment.Length))
        + Protocols.Sum(static protocol => 60 + (2L * (protocol.Name.Length + protocol.Metadata.Length)));

    /// <summary>Returns a copy of the member with another id and without pending requests.</summary>
    public ClassicMember WithId(string id) =>
        new()
        {
            Id = id,
            InstanceId = InstanceId,
            ClientId = ClientId,
            ClientHost = ClientHost,
            SessionTimeoutMs = SessionTimeoutMs,
            RebalanceTimeoutMs = RebalanceTimeoutMs,
            ProtocolType = ProtocolType,
            Protocols = Protocols,
            Assignment = Assignment,
            IsSyncPending = IsSyncPending,
        };

    /// <summary>
    /// Updates this member from its stored record. A record contains only the selected protocol, so a longer list that includes it is
    /// retained.
    /// </summary>
    public void UpdateFrom(ClassicMember recorded)
    {
        (SessionTimeoutMs, RebalanceTimeoutMs, Assignment) = (recorded.SessionTimeoutMs, recorded.RebalanceTimeoutMs, recorded.Assignment);
        if (!recorded.Protocols.All(chosen => Protocols.Any(chosen.Matches)))
            Protocols = recorded.Protocols;
    }

    public bool Supports(string protocol) => Protocols.Any(candidate => candidate.Name == protocol);

    /// <summary>
    /// Returns the member's subscription for a protocol. Empty when there is no protocol, or the member does not support it.
    /// </summary>
    public ReadOnlyMemory<byte> MetadataOf(string? protocol) => Protocols.FirstOrDefault(candidate => candidate.Name == protocol).Metadata;

    public bool HasSameProtocols(IReadOnlyList<MemberProtocol> protocols) =>
        Protocols.Count == protocols.Count && Protocols.Zip(protocols).All(pair => pair.First.Matches(pair.Second));
}
