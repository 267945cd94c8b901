using System.Text;
using LogCluster.Records;

namespace LogCluster.Admin.Logs;

/// <summary>A record, copied out of its batch.</summary>
public sealed record ConsumedRecord(
    TopicPartition Partition,
    long Offset,
    int LeaderEpoch,
    long TimestampMs,
    TimestampType TimestampType,
    byte[]? Key,
    byte[]? Value,
    IReadOnlyList<KeyValuePair<string, byte[]?>> Headers
)
{
    /// <summary>The producer that wrote the record; null unless it was idempotent.</summary>
    public (long Id, short Epoch, bool IsTransactional)? Producer { get; init; }

    /// <summary>The decoded key; null unless the record was decoded and its key names a schema.</summary>
    public SchemaContent? KeyContent { get; init; }

    /// <summary>The decoded value; null unless the record was decoded and its value names a schema.</summary>
    public SchemaContent? ValueContent { get; init; }

    /// <summary>The key for display: its JSON if it was decoded, and otherwise its bytes.</summary>
    public byte[]? ReadableKey => KeyContent?.Json ?? Key;

    /// <summary>The value for display: its JSON if it was decoded, and otherwise its bytes.</summary>
    public byte[]? ReadableValue => ValueContent?.Json ?? Value;

    /// <summary>The place of the record, as TOPIC:PARTITION:OFFSET.</summary>
    public string Address => $"{Partition.Topic}:{Partition.Partition}:{Offset}";

    public static ConsumedRecord From(TopicPartition partition, in RecordBatchHeader batch, in RecordView record) =>
        new(
            partition,
            record.Offset,
            batch.LeaderEpoch.Value,
            record.TimestampMs,
            batch.TimestampType,
            record.Key.ToArray(),
            record.Value.ToArray(),
            CopyHeaders(record)
        )
        {
            Producer = batch.HasProducerId ? (batch.ProducerId, batch.ProducerEpoch, batch.IsTransactional) : null,
        };

    internal static KeyValuePair<string, byte[]?>[] CopyHeaders(in RecordView record)
    {
        if (record.Headers.Count == 0)
            return [];
        var (headers, count) = (new KeyValuePair<string, byte[]?>[record.Headers.Count], 0);
        foreach (var header in record.Headers)
            headers[count++] = new(header.Key, header.Value.ToArray());
        return headers;
    }

    /// <summary>The value of the last header of this name; null without one.</summary>
    public byte[]? Header(string name) => Headers.Count == 0 ? null : Headers.LastOrDefault(header => header.Key == name).Value;

    /// <inheritdoc cref="Header"/>
    public string? HeaderText(string name) => Header(name) is { } bytes ? Encoding.UTF8.GetString(bytes) : null;

    /// <summary>The size of the key, the value and the headers together.</summary>
    public int SizeBytes =>
        (Key?.Length ?? 0) + (Value?.Length ?? 0) + Headers.Sum(header => header.Key.Length + (header.Value?.Length ?? 0));
}

/// <summary>The result of decoding a key or value with its schema: UTF-8 JSON, or the reason why decoding failed.</summary>
/// <param name="Schema">The schema id or GUID.</param>
public sealed record SchemaContent(string Schema, byte[]? Json, string? Fault = null);
