using System.Text;
using LogCluster.Records;

namespace LogCluster.Simulation.Queues;

/// <summary>A record whose key, value and headers are text. Null reads as empty.</summary>
public sealed record TextRecord(string Key, string Value, params (string Key, string Value)[] Headers)
{
    public int Partition { get; internal init; }

    public long Offset { get; internal init; }

    public long TimestampMs { get; private init; }

    public string? this[string name] => Array.FindLast(Headers, header => header.Key == name).Value;

    public static List<TextRecord> Read(ReadOnlySpan<byte> batches, int partition = 0)
    {
        var records = new List<TextRecord>();
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            using var reader = new RecordReader(batch);
            while (!batch.Header.IsControl && reader.MoveNext())
            {
                var record = reader.Current;
                var headers = new List<(string, string)>();
                foreach (var header in record.Headers)
                    headers.Add((header.Key, Encoding.UTF8.GetString(header.Value.Span)));
                records.Add(
                    new(Encoding.UTF8.GetString(record.Key.Span), Encoding.UTF8.GetString(record.Value.Span), [.. headers])
                    {
                        Partition = partition,
                        Offset = record.Offset,
                        TimestampMs = record.TimestampMs,
                    }
                );
            }
        }

        return records;
    }

    /// <summary>An empty key is written as null.</summary>
    public static byte[] Write(RecordBatchBuilder batch, long timestampMs, IEnumerable<TextRecord> records)
    {
        foreach (var (key, value, headers) in records)
            batch.Append(
                timestampMs,
                key.Length == 0 ? null : Encoding.UTF8.GetBytes(key),
                Encoding.UTF8.GetBytes(value),
                [.. headers.Select(header => RecordHeader.OfText(header.Key, header.Value))]
            );
        return batch.Build().ToArray();
    }
}
