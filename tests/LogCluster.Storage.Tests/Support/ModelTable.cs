using System.Text;
using LogCluster.Records;

namespace LogCluster.Storage.Tests.Support;

/// <summary>
/// What a compacted topic means: the latest committed value of each key. Made from the appended batches alone, to compare with what
/// consumers find.
/// </summary>
internal sealed class ModelTable
{
    private readonly List<Entry> _entries = [];

    public void Append(byte[] batch, long baseOffset)
    {
        Assert.Equal(BatchReadStatus.Complete, RecordBatchView.TryRead(batch, out var view));
        var (producerId, isTransactional) = (view.Header.ProducerId, view.Header.IsTransactional);
        using var records = new RecordReader(view);
        while (records.MoveNext())
        {
            if (view.Header.IsControl)
                End(producerId, baseOffset, EndTransactionMarker.TryRead(records.Current, out var end) && end.IsCommit);
            else
                _entries.Add(
                    new Entry(
                        baseOffset + records.Current.OffsetDelta,
                        producerId,
                        isTransactional,
                        Text(records.Current.Key)!,
                        Text(records.Current.Value)
                    )
                );
        }
    }

    private void End(long producerId, long markerOffset, bool isCommit)
    {
        foreach (
            var entry in _entries.Where(entry => entry.IsTransactional && entry.ProducerId == producerId && entry.MarkerOffset is null)
        )
            (entry.MarkerOffset, entry.IsCommitted) = (markerOffset, isCommit);
    }

    public void TruncateTo(long offset)
    {
        _entries.RemoveAll(entry => entry.Offset >= offset);
        foreach (var entry in _entries.Where(entry => entry.MarkerOffset >= offset))
            (entry.MarkerOffset, entry.IsCommitted) = (null, false);
    }

    /// <summary>The table of a consumer that has read everything below an offset.</summary>
    public SortedDictionary<string, string> At(long endOffset)
    {
        var table = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var entry in _entries.Where(entry => entry.Offset < endOffset && (!entry.IsTransactional || entry.IsCommitted)))
            Apply(table, entry.Key, entry.Value);
        return table;
    }

    public static void Apply(SortedDictionary<string, string> table, string key, string? value)
    {
        if (value is null)
            table.Remove(key);
        else
            table[key] = value;
    }

    public static string? Text(NullableBytes bytes) => bytes.IsNull ? null : Encoding.UTF8.GetString(bytes.Span);

    private sealed class Entry(long offset, long producerId, bool isTransactional, string key, string? value)
    {
        public long Offset { get; } = offset;

        public long ProducerId { get; } = producerId;

        public bool IsTransactional { get; } = isTransactional;

        public string Key { get; } = key;

        public string? Value { get; } = value;

        public long? MarkerOffset { get; set; }

        public bool IsCommitted { get; set; }
    }
}
