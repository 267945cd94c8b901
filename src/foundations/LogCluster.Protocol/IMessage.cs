using LogCluster.Core.Wire;

namespace LogCluster.Protocol;

/// <summary>
/// A message of the Kafka protocol, generated from a schema. Plain mutable data for one thread at a time. Its bytes, records and unknown
/// tags are slices of the buffer that it was read from, and are valid as long as that buffer.
/// </summary>
public interface IMessage
{
    /// <summary>
    /// Writes the message body in <paramref name="version"/>. Passing an unknown version or a disallowed null is a programming error. So is
    /// setting a non-ignorable field that the version lacks.
    /// </summary>
    void Write(WireWriter writer, short version);
}

/// <summary>The versions of a message type and its reader, for generic code.</summary>
public interface IMessage<TSelf> : IMessage
    where TSelf : IMessage<TSelf>
{
    static abstract short LowestVersion { get; }

    /// <summary>The newest version, even if it is unstable.</summary>
    static abstract short HighestVersion { get; }

    /// <summary>
    /// Decodes a message of this version. Never throws because of the data. After a fault the reader has failed, and the message must be
    /// ignored.
    /// </summary>
    static abstract TSelf Read(ref WireReader reader, short version);
}

/// <summary>A request of any API.</summary>
public interface IRequest : IMessage
{
    ApiKey ApiKey { get; }
}

/// <summary>Connects a request with its API and its response type.</summary>
public interface IRequest<TSelf, TResponse> : IRequest, IMessage<TSelf>
    where TSelf : IRequest<TSelf, TResponse>
    where TResponse : IMessage<TResponse>
{
    static abstract ApiKey Key { get; }

    /// <summary>Returns a copy of this request that shares its lists and byte buffers.</summary>
    TSelf ShallowCopy();
}

/// <summary>A response that tells the client how long a quota throttles it.</summary>
public interface IThrottledResponse : IMessage
{
    /// <summary>The throttle time in milliseconds. Ignored in versions without the field.</summary>
    int ThrottleTimeMs { get; set; }
}
