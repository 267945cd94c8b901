using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Segments;

/// <summary>
/// The checksums of a log's transaction indexes, in <c>txnindex-checksums</c>. Kafka's format cannot show that an index is lost or changed,
/// and aborted records would then look committed. Kafka ignores the file, so it may be outdated: that only costs the time to rebuild an
/// index. Requires the log's lock.
/// </summary>
public sealed class TransactionIndexChecksums
{
    public const string FileName = "txnindex-checksums";

    /// <summary>A stored checksum that matches no index.</summary>
    private const long Invalid = -1;

    /// <summary>The base offsets of the segments whose rebuilt index may lack entries.</summary>
    private readonly SortedSet<long> _incomplete = [];
    private readonly IDisk _disk;
    private readonly string _path;

    /// <summary>The stored checksums, by the base offset of their segments.</summary>
    private Dictionary<long, long> _stored = [];
    private bool _exists;

    /// <summary>Loads the stored transaction index checksums of a log.</summary>
    /// <param name="exists">True if the file exists. Most logs have no transactions, and so no file.</param>
    public TransactionIndexChecksums(IDisk disk, string directory, bool exists)
    {
        (_disk, _path, _exists) = (disk, Path.Combine(directory, FileName), exists);
        if (!exists || disk.TryReadHint(_path) is not { } text)
            return;
        foreach (var line in CheckpointText.TryParse(text, 2) ?? [])
        {
            if (CheckpointText.TryParseNumber(line[0], out var baseOffset) && CheckpointText.TryParseNumber(line[1], out var checksum))
                _stored[baseOffset] = checksum;
        }
    }

    /// <summary>
    /// Returns whether a segment's transaction index matches its stored checksum; true if no checksum is stored. Throws
    /// <see cref="IOException"/> if the index cannot be read.
    /// </summary>
    internal bool MatchesOrIsUnknown(LogSegment segment) => MatchesOrIsUnknown(segment.BaseOffset, segment.Transactions.Checksum);

    /// <summary>
    /// Returns whether these entries match the stored checksum for the segment at this base offset; true if no checksum is stored.
    /// </summary>
    public bool MatchesOrIsUnknown(long baseOffset, IEnumerable<AbortedTransaction> entries) =>
        MatchesOrIsUnknown(baseOffset, Crc32C.Append(0, TransactionIndex.BytesOf([.. entries])));

    private bool MatchesOrIsUnknown(long baseOffset, uint checksum) =>
        !_stored.TryGetValue(baseOffset, out var stored) || stored == checksum;

    /// <summary>
    /// Durably records that a segment's index may lack entries, so that every startup scans the segment again. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    internal void Invalidate(long baseOffset)
    {
        _incomplete.Add(baseOffset);
        if (_stored.GetValueOrDefault(baseOffset) != Invalid)
            Store(new(_stored) { [baseOffset] = Invalid });
    }

    /// <summary>Writes the file if an index has changed.</summary>
    /// <param name="hasTransactions">Whether to create even an empty file, which spares the next startup its verification.</param>
    internal void Write(LogSegment[] segments, bool hasTransactions)
    {
        try
        {
            var checksums = segments
                .Where(segment => segment.Transactions.Exists || _incomplete.Contains(segment.BaseOffset))
                .ToDictionary(
                    segment => segment.BaseOffset,
                    segment => _incomplete.Contains(segment.BaseOffset) ? Invalid : segment.Transactions.Checksum
                );
            if ((_exists || !hasTransactions) && checksums.Count == _stored.Count && checksums.All(_stored.Contains))
                return;
            Store(checksums);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The log works without the file, so a full disk must not fail it here.
        }
    }

    private void Store(Dictionary<long, long> checksums)
    {
        var text = CheckpointText.Format([.. checksums.Select(entry => $"{entry.Key} {entry.Value}")]);
        _disk.ReplaceText(_path, text, durable: _incomplete.Count > 0);
        (_stored, _exists) = (checksums, true);
    }
}
