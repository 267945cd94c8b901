using LogCluster.Core.Wire;
using LogCluster.Node.Links;

namespace LogCluster.RocketMq.Runtime;

/// <summary>Encodes the messages between nodes. A message's kind is its index in the list, so the list is append-only.</summary>
internal sealed class RocketMqLinkCodec : ILinkCodec
{
    private static readonly (Type Type, Func<ReadOnlyMemory<byte>, IMessage?> Decode)[] Kinds =
    [
        Kind<EmptyMessage>(),
        Kind<AnnounceListeners>(),
        Kind<PullMessages>(),
        Kind<PulledMessages>(),
        Kind<LocateOffset>(),
        Kind<RecordLocation>(),
        Kind<MemberReport>(),
        Kind<MemberList>(),
        Kind<LockQueues>(),
        Kind<UnlockQueues>(),
        Kind<LockedQueues>(),
        Kind<ResetGroupOffsets>(),
        Kind<InspectGroup>(),
        Kind<RocketMqGroup>(),
        Kind<CreateSubscriptionGroup>(),
        Kind<DeleteSubscriptionGroup>(),
        Kind<ListSubscriptionGroups>(),
        Kind<SubscriptionGroupList>(),
        Kind<OfferCheckBack>(),
        Kind<OfferReply>(),
        Kind<OfferToConsumer>(),
        Kind<OfferResult>(),
        Kind<ListProducers>(),
    ];

    public (sbyte Kind, ReadOnlyMemory<byte> Bytes) Encode(IMessage message)
    {
        var kind = Array.FindIndex(Kinds, known => known.Type == message.GetType());
        Invariant.Check(kind >= 0);
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, message, version: 0);
        return ((sbyte)kind, writer.WrittenSpan.ToArray());
    }

    public IMessage? Decode(sbyte kind, ReadOnlyMemory<byte> bytes) => kind < Kinds.Length ? Kinds[kind].Decode(bytes.ToArray()) : null;

    public void Release(IMessage message) { }

    private static (Type, Func<ReadOnlyMemory<byte>, IMessage?>) Kind<T>()
        where T : class, IMessage<T> => (typeof(T), VersionPrefix.Decode<T>);
}
