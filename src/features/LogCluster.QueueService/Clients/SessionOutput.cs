using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Buffers the frames of a turn, to send them with one system call. While the client is not reading, small frames keep accumulating.
/// </summary>
internal sealed class SessionOutput(ClientSession session)
{
    /// <summary>The unsent bytes above which methods that produce output must wait.</summary>
    private const int UnsentBytesMax = 4 << 20;

    /// <summary>
    /// The minimum size of a buffer that may spill to disk. Smaller buffers usually fit the socket buffer, so they skip the extra copy.
    /// </summary>
    private const int SpillableBytesMin = 2 << 20;

    /// <summary>How long a large buffer stays in memory while other deliveries wait for memory.</summary>
    private const int SpillAfterMs = 1_000;

    private static int GatheredBytesMax => Knob.Of(64 << 10);

    private readonly List<SpillableOutput> _large = [];
    private WireWriter? _buffer;
    private int _sendCount;

    /// <summary>Whether the last frame has been written.</summary>
    public bool IsShut { get; private set; }

    public WireWriter Buffer => _buffer ??= new(4_096);

    public long UnsentBytes => SmallBytes + (_large.Count == 0 ? 0 : _large.Sum(static output => (long)output.Length));

    /// <summary>The part of <see cref="UnsentBytes"/> that has not been spilled to disk.</summary>
    public long MemoryBytes => SmallBytes + (_large.Count == 0 ? 0 : _large.Sum(static output => (long)output.MemoryBytes));

    private long SmallBytes => session.Connection.UnsentBytes + (_buffer?.MemoryBytes ?? 0);

    public bool IsFull => UnsentBytes > UnsentBytesMax;

    /// <summary>Whether the unsent output exceeds what deliveries alone could produce.</summary>
    public bool IsOverfull => UnsentBytes > UnsentBytesMax + (2L * AmqpMessage.BodyBytesMax);

    /// <summary>
    /// Sends the buffered frames when due, and spills large stalled buffers under memory pressure. Each completed send schedules a strand
    /// turn.
    /// </summary>
    public void Flush()
    {
        if (_sendCount == 0 || IsShut || _buffer?.MemoryBytes >= GatheredBytesMax)
            _ = SendAsync();
        foreach (var output in _large)
        {
            if (session.OutboundLimiter.IsMemoryAwaited && session.Node.MonotonicMs - output.QueuedMs >= SpillAfterMs)
                output.SpillOnce();
            session.Alarm.WakeBy(session.Node.MonotonicMs + SpillAfterMs);
        }
    }

    /// <summary>Sends the buffered frames, and discards all later frames.</summary>
    public void Shut()
    {
        _ = SendAsync();
        IsShut = true;
    }

    private async Task SendAsync()
    {
        var frames = _buffer;
        _buffer = null;
        if (frames is null || IsShut)
        {
            frames?.Dispose();
            return;
        }

        _sendCount++;
        if (frames.MemoryBytes < SpillableBytesMin)
            await session.Connection.PushAsync(frames);
        else
            await PushLargeAsync(new(frames, session));
        _sendCount--;
    }

    private async Task PushLargeAsync(SpillableOutput output)
    {
        var frame = new WireWriter();
        frame.WriteRecordBytes(new(output));
        _large.Add(output);
        await session.Connection.PushAsync(frame);
        _large.Remove(output);
    }
}
