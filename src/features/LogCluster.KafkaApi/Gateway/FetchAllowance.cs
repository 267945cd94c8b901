using LogCluster.Networking;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Keeps clients that do not read from using up the memory of those that do. Records of other brokers stay in memory until they are sent.
/// So a connection is a newcomer until it has read more than a socket can hold. A newcomer gets little at a time, and next to nothing
/// while its user's memory is low. Meanwhile the server closes the connections that are stuck. Used by one fetch at a time.
/// </summary>
internal sealed class FetchAllowance(Connection connection, TimeProvider time)
{
    private const int ProofBytes = 16 << 20;
    private const int ReaderBytesMax = 16 << 20;
    private const int NewcomerBytesMax = 512 << 10;

    /// <summary>Enough for most consumers at the end of a log.</summary>
    private const int ShortageBytesMax = 32 << 10;

    /// <summary>Clients of other listeners may keep the memory low for good. After this time a newcomer waits for it like them.</summary>
    private static readonly TimeSpan RefusalMax = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan RefusalPause = TimeSpan.FromMilliseconds(500);

    private long? _refusedSince;

    /// <summary>The most that one fetch asks for. Its first batch may be larger.</summary>
    public int BytesMax => IsNewcomer ? NewcomerBytesMax : ReaderBytesMax;

    private bool IsNewcomer => connection.SentBytes < ProofBytes;

    /// <summary>Whether a response may keep so many bytes of records in memory. If not, the client will ask for them again.</summary>
    public bool Admit(long bytes)
    {
        var isShort = bytes > ShortageBytesMax && IsNewcomer && connection.IsResponseMemoryLow;
        _refusedSince = isShort ? _refusedSince ?? time.GetTimestamp() : null;
        return !IsRefusing;
    }

    /// <summary>Pauses after a refusal, or the client would spin. Call it before a fetch, when that holds no records yet.</summary>
    public Task PauseAsync() => IsRefusing ? Task.Delay(RefusalPause, time) : Task.CompletedTask;

    private bool IsRefusing => _refusedSince is { } since && time.GetElapsedTime(since) < RefusalMax;
}
