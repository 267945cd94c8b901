using LogCluster.Protocol;

namespace LogCluster.QueueService.Links;

/// <summary>Numbers the messages between nodes and the records of the topology. The numbers are stored, so the list only grows.</summary>
internal static class MessageKinds
{
    /// <summary>A response that says that the node cannot serve the call now.</summary>
    private const sbyte None = -1;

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
    ];

    public static (sbyte Kind, byte[] Bytes) Encode(IMessage? message)
    {
        if (message is null)
            return (None, []);
        var kind = Array.FindIndex(All, known => known.Type == message.GetType());
        return ((sbyte)kind, All[kind].Encode(message));
    }

    /// <summary>Decodes a copy of the bytes. Null if they are malformed, or of a later version's kind.</summary>
    public static IMessage? Decode(sbyte kind, ReadOnlySpan<byte> bytes) =>
        kind >= 0 && kind < All.Length ? All[kind].Decode(bytes.ToArray()) : null;

    private static (Type, Func<IMessage, byte[]>, Func<ReadOnlyMemory<byte>, IMessage?>) Kind<T>()
        where T : class, IMessage<T> => (typeof(T), message => VersionPrefix.Encode((T)message), VersionPrefix.Decode<T>);
}
