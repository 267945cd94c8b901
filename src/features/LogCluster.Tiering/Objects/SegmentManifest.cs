using System.Buffers;
using System.Globalization;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Records;
using LogCluster.Records.Compression;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Objects;

/// <summary>
/// The <c>.rsm-manifest</c> of a segment: the positions of its five indexes in the <c>.indexes</c> object, and the chunk layout of the
/// <c>.log</c> object. LogCluster writes uncompressed chunks; Aiven's plugin may compress each with zstd. Immutable.
/// </summary>
/// <param name="Indexes">The byte range of each <see cref="IndexKind"/>; empty for a missing index.</param>
/// <param name="ChunkSize">The bytes of the segment in each chunk but the last.</param>
/// <param name="CompressedPositions">Where each chunk starts in the object, and then its end; null without compression.</param>
public sealed record SegmentManifest(IReadOnlyList<Range> Indexes, int ChunkSize, int[]? CompressedPositions)
{
    /// <summary>The maximum manifest size. It fits the chunk sizes of a 2 GiB segment with chunks as small as 32 KiB.</summary>
    public const int SizeBytesMax = 256 << 10;

    private static readonly string[] IndexNames = ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];

    /// <summary>The size of the <c>.indexes</c> object.</summary>
    public int IndexesBytes => Indexes.Max(range => range.End.Value);

    public ReadOnlySpan<byte> Slice(ReadOnlySpan<byte> indexes, IndexKind kind) => indexes[Indexes[(int)kind]];

    /// <summary>Encodes the manifest of a segment as JSON.</summary>
    /// <param name="indexes">The index contents in <see cref="IndexKind"/> order, which is also their order in the object.</param>
    public static byte[] Write(RemoteSegment segment, NodeId broker, IReadOnlyList<byte[]> indexes, int chunkSize)
    {
        var output = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(output))
        {
            json.WriteStartObject();
            json.WriteString("version", "1");
            json.WriteStartObject("chunkIndex");
            json.WriteString("type", "fixed");
            json.WriteNumber("originalChunkSize", chunkSize);
            json.WriteNumber("originalFileSize", segment.SizeBytes);
            json.WriteNumber("transformedChunkSize", chunkSize);
            json.WriteNumber("finalTransformedChunkSize", ((segment.SizeBytes - 1) % chunkSize) + 1);
            json.WriteEndObject();
            WriteIndexes(json, indexes);
            json.WriteBoolean("compression", false);
            WriteSegment(json, segment, broker);
            json.WriteEndObject();
        }

        return output.WrittenSpan.ToArray();
    }

    private static void WriteIndexes(Utf8JsonWriter json, IReadOnlyList<byte[]> indexes)
    {
        json.WriteStartObject("segmentIndexes");
        var position = 0;
        foreach (var (name, index) in IndexNames.Zip(indexes))
        {
            if (index.Length == 0 && name == IndexNames[(int)IndexKind.Transaction])
            {
                json.WriteNull(name);
                continue;
            }

            json.WriteStartObject(name);
            json.WriteNumber("position", position);
            json.WriteNumber("size", index.Length);
            json.WriteEndObject();
            position += index.Length;
        }

        json.WriteEndObject();
    }

    /// <summary>Writes the segment metadata section. It is informational: no broker reads it.</summary>
    private static void WriteSegment(Utf8JsonWriter json, RemoteSegment segment, NodeId broker)
    {
        json.WriteStartObject("remoteLogSegmentMetadata");
        json.WriteStartObject("remoteLogSegmentId");
        json.WriteStartObject("topicIdPartition");
        json.WriteString("topicId", $"{segment.Partition.Id.TopicId}");
        json.WriteStartObject("topicPartition");
        json.WriteString("topic", segment.Partition.Topic);
        json.WriteNumber("partition", segment.Partition.Id.Partition);
        json.WriteEndObject();
        json.WriteEndObject();
        json.WriteString("id", $"{segment.Id}");
        json.WriteEndObject();
        json.WriteNumber("startOffset", segment.StartOffset);
        json.WriteNumber("endOffset", segment.EndOffset - 1);
        json.WriteNumber("maxTimestampMs", segment.MaxTimestampMs);
        json.WriteNumber("brokerId", broker.Value);
        json.WriteNumber("eventTimestampMs", segment.EventMs);
        json.WriteStartObject("segmentLeaderEpochs");
        foreach (var entry in segment.Epochs)
            json.WriteNumber(entry.Epoch.Value.ToString(CultureInfo.InvariantCulture), entry.StartOffset);
        json.WriteEndObject();
        json.WriteBoolean("txnIdxEmpty", !segment.MayHaveAborts);
        json.WriteEndObject();
    }

    /// <summary>Parses a manifest. Throws <see cref="InvalidDataException"/> if it is corrupt or the segment is encrypted.</summary>
    public static SegmentManifest Parse(ReadOnlyMemory<byte> bytes, RemoteSegment segment)
    {
        try
        {
            using var document = JsonDocument.Parse(bytes);
            var root = document.RootElement;
            if (root.TryGetProperty("encryption", out var encryption) && encryption.ValueKind != JsonValueKind.Null)
                throw new InvalidDataException("its chunks are encrypted, which LogCluster cannot read");
            var (chunks, indexes) = (root.GetProperty("chunkIndex"), root.GetProperty("segmentIndexes"));
            var chunkSize = chunks.GetProperty("originalChunkSize").GetInt32();
            if (chunkSize <= 0 || chunks.GetProperty("originalFileSize").GetInt32() != segment.SizeBytes)
                throw new FormatException();
            var positions = root.GetProperty("compression").GetBoolean()
                ? PositionsOf(chunks, count: ((segment.SizeBytes - 1) / chunkSize) + 1)
                : null;
            return new([.. IndexNames.Select(name => RangeOf(indexes, name))], chunkSize, positions);
        }
        catch (Exception e)
            when (e
                    is JsonException
                        or KeyNotFoundException
                        or InvalidOperationException
                        or FormatException
                        or OverflowException
                        or ArgumentException
            )
        {
            throw new InvalidDataException("its manifest is damaged", e);
        }
    }

    private static Range RangeOf(JsonElement indexes, string name)
    {
        if (!indexes.TryGetProperty(name, out var index) || index.ValueKind == JsonValueKind.Null)
            return 0..0;
        var (position, size) = (index.GetProperty("position").GetInt32(), index.GetProperty("size").GetInt32());
        return size < 0 ? throw new FormatException() : position..checked(position + size);
    }

    /// <summary>
    /// Decodes the positions of compressed chunks from their sizes. The sizes are packed, then compressed: the count; the smallest size and
    /// the delta width; each size's delta from the smallest; and the last size in full. A single size has only the first and last part.
    /// </summary>
    private static int[] PositionsOf(JsonElement chunks, int count)
    {
        if (count > SizeBytesMax)
            throw new FormatException();
        var packed = new byte[16 + (count * sizeof(int))];
        var reader = new WireReader(packed.AsMemory(0, Decompress(chunks.GetProperty("transformedChunks").GetBytesFromBase64(), packed)));
        var isRightCount = reader.ReadInt32() == count;
        var (smallest, width) = count > 1 ? (reader.ReadInt32(), (int)reader.ReadInt8()) : (0, 0);
        var positions = new int[count + 1];
        for (var i = 1; i < count; i++)
        {
            var difference = 0;
            for (var at = 0; at < width; at++)
                difference = (difference << 8) | (byte)reader.ReadInt8();
            positions[i] = checked(positions[i - 1] + smallest + difference);
        }

        positions[count] = checked(positions[count - 1] + reader.ReadInt32());
        return !isRightCount || reader.Failed || positions.Zip(positions.Skip(1)).Any(pair => pair.First >= pair.Second)
            ? throw new FormatException()
            : positions;
    }

    /// <summary>
    /// Decompresses a complete zstd stream into a buffer larger than the output, and returns the decompressed size. Throws
    /// <see cref="InvalidDataException"/>.
    /// </summary>
    internal static int Decompress(ReadOnlySpan<byte> source, Span<byte> destination)
    {
        var decompressor = Decompressor.Rent(CompressionCodec.Zstd);
        try
        {
            return decompressor.Read(source, destination, out _, out var written) == DecompressStatus.Ended
                ? written
                : throw new InvalidDataException("a compressed part is damaged");
        }
        finally
        {
            Decompressor.Return(decompressor);
        }
    }
}

/// <summary>The index types of a segment, in their order in the <c>.indexes</c> object.</summary>
public enum IndexKind
{
    Offset,
    Timestamp,
    ProducerSnapshot,
    LeaderEpoch,
    Transaction,
}
