using LogCluster.Protocol;

namespace LogCluster.QueueService.Links;

/// <summary>
/// Encodes and decodes inter-node messages and topology records by type id. The ids are persisted, so the list is append-only.
/// </summary>
internal static class MessageKinds
{
    private static readonly (Type Type, Func<IMessage, byte[]> Encode, Func<ReadOnlyMemory<byte>, IMessage?> Decode)[] All =
    [
        Kind<ExchangeRecord>(),
        Kind<QueueRecord>(),
        Kind<BindingRecord>(),
        Kind<TopologyRemoval>(),
        Kind<TopologyBarrier>(),
        Kind<ChangeResult>(),
        Kind<TopologyFetch>(),
        Kind<TopologyBatches>(),
        Kind<QueueGroupChange>(),
        Kind<QueueUpdate>(),
        Kind<QueueReport>(),
        Kind<QueueInquiry>(),
        Kind<QueueCounts>(),
        Kind<QueueAppend>(),
        Kind<DirectReply>(),
        Kind<PolicyRecord>(),
        Kind<QueueRoom>(),
        Kind<NodeSurvey>(),
        Kind<SurveyResult>(),
        Kind<DelayBacklog>(),
        Kind<QueueHandover>(),
        Kind<QueueRollCall>(),
        Kind<QueueSkip>(),
        Kind<CoordinatorCall>(),
        Kind<ParticipantCall>(),
        Kind<TransactionResponse>(),
        Kind<DelayInquiry>(),
        Kind<QueueFlush>(),
    ];

    public static (sbyte Kind, byte[] Bytes) Encode(IMessage message)
    {
        var kind = KindOf(message);
        return (kind, All[kind].Encode(message));
    }

    public static sbyte KindOf(IMessage message) => (sbyte)Array.FindIndex(All, known => known.Type == message.GetType());

    /// <summary>
    /// Decodes a message from a copy of the bytes. Returns null if they are malformed, or the message kind is from a newer release.
    /// </summary>
    public static IMessage? Decode(sbyte kind, ReadOnlySpan<byte> bytes) => DecodeInPlace(kind, bytes.ToArray());

    /// <summary>Decodes a message whose byte fields are slices of the input.</summary>
    public static IMessage? DecodeInPlace(sbyte kind, ReadOnlyMemory<byte> bytes) =>
        kind >= 0 && kind < All.Length ? All[kind].Decode(bytes) : null;

    private static (Type, Func<IMessage, byte[]>, Func<ReadOnlyMemory<byte>, IMessage?>) Kind<T>()
        where T : class, IMessage<T> => (typeof(T), message => VersionPrefix.Encode((T)message), VersionPrefix.Decode<T>);
}
