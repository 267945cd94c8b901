using LogCluster.Core.Wire;

namespace LogCluster.Security.Sasl;

/// <summary>
/// How a protocol other than Kafka's carries a login in its frames. The <see cref="SaslSession"/> still decides, and lets no other frame
/// pass before. A session that expires ends its connection. Thread-safe.
/// </summary>
public interface ISaslFraming
{
    /// <summary>The client's message in a frame; null for any other frame. Only the mechanism of the first one counts.</summary>
    (string Mechanism, ReadOnlyMemory<byte> Message)? Read(ReadOnlyMemory<byte> frame);

    /// <summary>The frame with a challenge, or with the last message of a login that has succeeded.</summary>
    WireWriter Write(ReadOnlySpan<byte> message, bool isLoggedIn);

    /// <summary>The last frame for a client whose credentials are wrong.</summary>
    WireWriter WriteRefusal();
}
