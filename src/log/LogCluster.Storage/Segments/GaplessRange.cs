using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Segments;

/// <summary>
/// The offsets of a log within which each segment is known to have begun where the one before it ended, kept in <c>gapless-range</c>.
/// <para>
/// LogCluster always rolls at the log end offset, so a gap between two of its segments means that records are lost. Kafka rolls at the next
/// batch, and so leaves gaps when it copies a log that was ever compacted. None of its files says so. A gap is therefore damage only inside
/// this range. Kafka ignores the file, and the segments that it adds lie above the range. Without the file the range is empty.
/// </para>
/// Changed under the log's lock; <see cref="Contains"/> is thread-safe.
/// </summary>
public sealed class GaplessRange
{
    public const string FileName = "gapless-range";

    private readonly IDisk _disk;
    private readonly string _path;
    private volatile Bounds _bounds = new(0, 0);
    private Bounds _stored;

    /// <param name="mayExist">False spares the read. A log that has never rolled has no file.</param>
    public GaplessRange(IDisk disk, string directory, bool mayExist = true)
    {
        (_disk, _path) = (disk, Path.Combine(directory, FileName));
        if (
            mayExist
            && disk.TryReadHint(_path)?.TrimEnd().Split(' ') is [var first, var last]
            && CheckpointText.TryParseNumber(first, out var from)
            && CheckpointText.TryParseNumber(last, out var to)
        )
            _bounds = new(from, to);
        _stored = _bounds;
    }

    /// <summary>Whether the segment with this base offset began where the one before it ended.</summary>
    public bool Contains(long baseOffset) => _bounds is var (from, to) && from < baseOffset && baseOffset <= to;

    /// <summary>Notes that a segment ends where the next one begins. The range starts over unless it reaches that segment.</summary>
    internal void Extend(long baseOffset, long nextBaseOffset) =>
        _bounds = new(Contains(baseOffset) ? _bounds.From : baseOffset, nextBaseOffset);

    /// <summary>
    /// Adds offsets whose segments were read and found without a gap, whichever binary wrote them. Of two separate ranges the later stays.
    /// </summary>
    internal void Adopt(long from, long to)
    {
        if (to >= _bounds.From)
            _bounds = from > _bounds.To ? new(from, to) : new(Math.Min(from, _bounds.From), Math.Max(to, _bounds.To));
    }

    /// <summary>Writes the file if the range has changed, and then returns its path, which the caller must flush.</summary>
    internal string? Write()
    {
        if (_bounds == _stored)
            return null;
        try
        {
            _disk.ReplaceText(_path, $"{_bounds.From} {_bounds.To}\n", durable: false);
            _stored = _bounds;
            return _path;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The log works without the file, so a full disk must not fail it here.
            return null;
        }
    }

    private sealed record Bounds(long From, long To);
}
