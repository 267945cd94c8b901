using LogCluster.Amqp.Wire;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Connections;

/// <summary>
/// Gathers the frames of a turn, so that they leave with one system call. While the client does not read, small frames go on gathering.
/// </summary>
internal sealed class SessionOutput(Connection connection)
{
    /// <summary>Above it, methods that would add to the output wait.</summary>
    private const int UnsentBytesMax = 4 << 20;

    private static int GatheredBytesMax => Knob.Of(64 << 10);

    private WireWriter? _buffer;
    private int _sendCount;
    private bool _isShut;

    public WireWriter Buffer => _buffer ??= new(4_096);

    public long UnsentBytes => connection.UnsentBytes + (_buffer?.Position ?? 0);

    public bool IsFull => UnsentBytes > UnsentBytesMax;

    /// <summary>More than deliveries alone would cause.</summary>
    public bool IsOverfull => UnsentBytes > UnsentBytesMax + (2L * AmqpMessage.BodyBytesMax);

    public FrameWriter Method(ushort channel, MethodId id) => FrameWriter.Method(Buffer, channel, id);

    /// <summary>The end of each send causes a turn of the strand.</summary>
    public void Flush()
    {
        if (_sendCount == 0 || _isShut || _buffer?.Position >= GatheredBytesMax)
            _ = SendAsync();
    }

    /// <summary>Sends what it has, and drops all later frames.</summary>
    public void Shut()
    {
        _ = SendAsync();
        _isShut = true;
    }

    private async Task SendAsync()
    {
        var frames = _buffer;
        _buffer = null;
        if (frames is null || _isShut)
        {
            frames?.Dispose();
            return;
        }

        _sendCount++;
        await connection.PushAsync(frames);
        _sendCount--;
    }
}
