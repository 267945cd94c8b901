using LogCluster.Networking;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Limits fetch sizes so that stalled consumers cannot exhaust the response memory. Forwarded records stay in memory until they are sent. A
/// connection is considered unproven (a newcomer) until it has read more than a socket can buffer. Newcomers get small responses, and
/// minimal responses while their user's memory is low. Used by one fetch at a time.
/// </summary>
internal sealed class FetchAllowance(Connection connection, TimeProvider time)
{
    private const int ProofBytes = 16 << 20;
    private const int ReaderBytesMax = 16 << 20;
    private const int NewcomerBytesMax = 512 << 10;

    /// <summary>The response limit while memory is low. It suffices for most consumers that have caught up.</summary>
    private const int ShortageBytesMax = 32 << 10;

    /// <summary>The maximum time for which records are withheld, because other listeners may keep memory low indefinitely.</summary>
    private static readonly TimeSpan RefusalMax = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan RefusalPause = TimeSpan.FromMilliseconds(500);

    private long? _refusedSince;

    /// <summary>The byte limit of one fetch. The first batch may exceed it.</summary>
    public int BytesMax => IsNewcomer ? NewcomerBytesMax : ReaderBytesMax;

    private bool IsNewcomer => connection.SentBytes < ProofBytes;

    /// <summary>Decides whether a response may hold this many record bytes in memory. If not, the client fetches them again.</summary>
    public bool Admit(long bytes)
    {
        var isShort = bytes > ShortageBytesMax && IsNewcomer && connection.IsResponseMemoryLow;
        _refusedSince = isShort ? _refusedSince ?? time.GetTimestamp() : null;
        return !IsRefusing;
    }

    /// <summary>Backs off after records were withheld, to prevent a busy loop. Call it before the fetch holds any records.</summary>
    public Task PauseAsync() => IsRefusing ? Task.Delay(RefusalPause, time) : Task.CompletedTask;

    private bool IsRefusing => _refusedSince is { } since && time.GetElapsedTime(since) < RefusalMax;
}
