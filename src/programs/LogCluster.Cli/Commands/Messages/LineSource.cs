using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>
/// Reads the lines of a stream as bytes, without line ends. It calls <c>idle</c> before it waits for more input, so that earlier lines can
/// be sent. A byte order mark is not part of the first line. Disposing leaves the stream open.
/// </summary>
internal sealed class LineSource(Stream stream, Func<Task> idle)
{
    /// <summary>How long it waits for more input before it calls <c>idle</c>.</summary>
    private static readonly TimeSpan Linger = TimeSpan.FromMilliseconds(5);

    /// <summary>The maximum input line length in bytes. No broker accepts a larger record.</summary>
    private const int LineBytesMax = 256 << 20;

    private byte[] _buffer = new byte[64 << 10];
    private int _start;
    private int _end;
    private int _scanned;
    private bool _isAtEnd;
    private bool _isFirstLine = true;

    /// <summary>Reads the next line into a new array; null at the end of the stream.</summary>
    public async ValueTask<byte[]?> ReadAsync(CancellationToken cancellation)
    {
        while (true)
        {
            var newline = _buffer.AsSpan(_scanned, _end - _scanned).IndexOf((byte)'\n');
            if (newline >= 0)
                return Extract(_scanned + newline, 1);
            _scanned = _end;
            if (_isAtEnd)
                return _start < _end ? Extract(_end, 0) : null;
            await FillAsync(cancellation);
        }
    }

    private byte[] Extract(int lineEnd, int newlineBytes)
    {
        var line = _buffer.AsSpan(_start, lineEnd - _start);
        if (newlineBytes > 0 && line is [.., (byte)'\r'])
            line = line[..^1];
        var copy = (_isFirstLine ? WithoutByteOrderMark(line) : line).ToArray();
        _isFirstLine = false;
        _start = _scanned = lineEnd + newlineBytes;
        return copy;
    }

    private static Span<byte> WithoutByteOrderMark(Span<byte> line) =>
        line switch
        {
            [0xEF, 0xBB, 0xBF, .. var rest] => rest,
            // Binary records may start with the same two bytes, but ASCII characters in UTF-16 also have a zero byte.
            [0xFF, 0xFE, _, 0, ..] or [0xFE, 0xFF, 0, ..] => throw new LogctlException(
                "The input is UTF-16 text. Save it with the UTF-8 encoding."
            ),
            _ => line,
        };

    private async Task FillAsync(CancellationToken cancellation)
    {
        MakeRoom();
        var reading = stream.ReadAsync(_buffer.AsMemory(_end), cancellation).AsTask();
        if (!reading.IsCompleted && await Task.WhenAny(reading, Task.Delay(Linger, cancellation)) != reading)
            await idle();
        var read = await reading.WaitAsync(cancellation);
        _end += read;
        _isAtEnd = read == 0;
    }

    private void MakeRoom()
    {
        if (_start > 0)
        {
            _buffer.AsSpan(_start, _end - _start).CopyTo(_buffer);
            _end -= _start;
            _scanned -= _start;
            _start = 0;
        }

        if (_end < _buffer.Length)
            return;
        if (_buffer.Length >= LineBytesMax)
            throw new LogctlException($"A line is longer than {LineBytesMax} bytes.");
        Array.Resize(ref _buffer, _buffer.Length * 2);
    }
}
