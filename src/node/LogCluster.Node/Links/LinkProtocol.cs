using System.Diagnostics.Metrics;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Node.Links;

/// <summary>The parameters of one feature's <see cref="NodeLinks"/>. Its callbacks run on any thread, and must not block.</summary>
/// <param name="Carrier">The feature's own RPC call, whose handler must pass each frame to <see cref="NodeLinks.Receive"/>.</param>
/// <param name="CallTimeout">How long a caller waits for a response.</param>
public sealed record LinkProtocol(RpcCall<LinkFrameRequest, LinkFrameResponse> Carrier, ILinkCodec Codec, TimeSpan CallTimeout)
{
    /// <summary>
    /// Called when a link breaks, so that messages to or from the peer may have been lost. The flag is true if the peer was fenced or has
    /// restarted.
    /// </summary>
    public required Action<NodeId, bool> OnBreak { get; init; }

    /// <summary>Reports a peer that runs Kafka, once per broker epoch.</summary>
    public required Action<NodeId> OnKafkaPeer { get; init; }

    /// <summary>Counts the handled messages, with the type name as the <c>operation</c> label; null if metrics are disabled.</summary>
    public Counter<long>? Handled { get; init; }
}

/// <summary>Encodes and decodes the message kinds of a feature. Thread-safe.</summary>
public interface ILinkCodec
{
    /// <summary>Encodes and releases a message. The kind is not negative. If the bytes are pooled, the caller releases them.</summary>
    (sbyte Kind, ReadOnlyMemory<byte> Bytes) Encode(IMessage message);

    /// <summary>Decodes a message that outlives the bytes. Returns null if it is malformed or of an unknown kind.</summary>
    IMessage? Decode(sbyte kind, ReadOnlyMemory<byte> bytes);

    /// <summary>Releases the pooled buffers of a message that reaches no handler.</summary>
    void Release(IMessage message);
}

/// <summary>The environment in which a feature runs its <see cref="NodeLinks"/>. Thread-safe.</summary>
public interface ILinkHost
{
    NodeId Self { get; }

    MetadataImage Image { get; }

    TimeProvider Time { get; }

    /// <summary>Whether the feature has stopped, which terminates all retries.</summary>
    bool IsStopped { get; }

    /// <summary>Returns a non-negative random number.</summary>
    int NextRandom();

    /// <summary>Schedules background work to run after the caller yields, and reports any failure of that work.</summary>
    void Spawn(Func<Task> work);
}
