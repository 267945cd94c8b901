using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Segments;

/// <summary>
/// The offset range in which a log's segments are known to be contiguous, stored in the <c>gapless-range</c> file.
/// <para>
/// LogCluster always rolls at the log end offset, so a gap between its segments means data loss. Kafka rolls at the next batch, and so
/// leaves unrecorded gaps when it replicates a log that was ever compacted. A gap therefore counts as corruption only inside this range.
/// Kafka ignores the file, and its new segments lie above the range. Without the file, the range is empty.
/// </para>
/// Changes require the log's lock; <see cref="Contains"/> is thread-safe.
/// </summary>
public sealed class GaplessRange
{
    public const string FileName = "gapless-range";

    private readonly IDisk _disk;
    private readonly string _path;
    private volatile Bounds _bounds = new(0, 0);
    private Bounds _stored;

    /// <summary>Loads the gapless range from a partition directory.</summary>
    /// <param name="mayExist">False skips reading the file, which a log that has never rolled does not have.</param>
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

    /// <summary>Returns whether the segment at this base offset is known to start exactly where the previous segment ended.</summary>
    public bool Contains(long baseOffset) => _bounds is var (from, to) && from < baseOffset && baseOffset <= to;

    /// <summary>
    /// Records that a segment ends exactly where the next begins. Starts a new range if the current one does not reach that segment.
    /// </summary>
    internal void Extend(long baseOffset, long nextBaseOffset) =>
        _bounds = new(Contains(baseOffset) ? _bounds.From : baseOffset, nextBaseOffset);

    /// <summary>
    /// Adds an offset range that a scan found gapless, whether Kafka or LogCluster wrote it. If the ranges are disjoint, retains the later
    /// one.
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
