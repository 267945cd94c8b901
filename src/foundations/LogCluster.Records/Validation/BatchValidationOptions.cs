namespace LogCluster.Records;

/// <summary>
/// The validation rules of one topic, named as in its configuration. Immutable; a changed configuration gets new options.
/// </summary>
public sealed record BatchValidationOptions
{
    public static readonly BatchValidationOptions Default = new();

    /// <summary>The minimum decompressed size limit, which applies even if <see cref="MessageBytesMax"/> is small.</summary>
    public const long DecompressedBytesFloor = 128L * 1024 * 1024;

    /// <summary>
    /// The decompressed size limit as a multiple of <see cref="MessageBytesMax"/>, if that exceeds <c>DecompressedBytesFloor</c>.
    /// </summary>
    public const int DecompressedRatioMax = 16;

    /// <summary>
    /// The memory limit of a decompression context. A zstd frame of level 20 or more requests a window of 32 to 128 MiB, which uses memory
    /// as it is filled. A batch that fills more than this limit is refused, as a few kilobytes could cause it.
    /// </summary>
    public const long ContextBytesMax = 32L * 1024 * 1024;

    /// <summary>
    /// <c>compression.type</c>: the codec of stored batches; null for <c>producer</c>, which keeps the codec of each batch.
    /// </summary>
    public CompressionCodec? Codec { get; init; }

    /// <summary><c>compression.[codec].level</c> for <see cref="Codec"/>, used only to recompress a batch (KIP-390).</summary>
    public int? CompressionLevel { get; init; }

    /// <summary><c>message.timestamp.type</c>: whether the producer or the leader sets timestamps.</summary>
    public TimestampType TimestampType { get; init; } = TimestampType.CreateTime;

    /// <summary><c>message.timestamp.before.max.ms</c>: how far a timestamp may lie in the past (KIP-937).</summary>
    public long TimestampBeforeMaxMs { get; init; } = long.MaxValue;

    /// <summary><c>message.timestamp.after.max.ms</c>: how far a timestamp may lie in the future (KIP-937).</summary>
    public long TimestampAfterMaxMs { get; init; } = 3_600_000;

    /// <summary><c>max.decompressed.message.bytes</c>: the maximum decompressed size of one record in a compressed batch.</summary>
    public int DecompressedRecordBytesMax { get; init; } = int.MaxValue;

    /// <summary><c>max.message.bytes</c>: the maximum batch size, both as sent and as stored.</summary>
    public int MessageBytesMax { get; init; } = 1024 * 1024 + RecordBatchLayout.LogOverheadBytes;

    /// <summary>Whether <c>cleanup.policy</c> contains <c>compact</c>, which needs a key in each record.</summary>
    public bool RequiresKeys { get; init; }

    /// <summary>Whether validation also computes <see cref="ValidatedBatch.StartsAlike"/>.</summary>
    public bool ComparesStarts { get; init; }

    /// <summary>Whether the values of an uncompressed batch are read, to compare or compress them.</summary>
    public bool ReadsValues => ComparesStarts || Codec is not (null or CompressionCodec.None);

    /// <summary>The minimum decompressed size limit in effect. Tests lower it to reach the limit faster.</summary>
    internal long DecompressedBytesFloorOverride { get; init; } = DecompressedBytesFloor;

    /// <summary>
    /// The maximum decompressed batch size, which bounds CPU time and, for some codecs, memory. Kafka has no such limit. Producers stay far
    /// below it; a decompression bomb does not.
    /// </summary>
    public long DecompressedBytesMax => Math.Max(DecompressedBytesFloorOverride, (long)DecompressedRatioMax * MessageBytesMax);
}

/// <summary>The source of a batch, which decides what is checked before an append.</summary>
public enum AppendOrigin
{
    /// <summary>A producer: all rules for clients apply, epochs and sequences are checked, and duplicates are recognised.</summary>
    Client,

    /// <summary>
    /// A coordinator or the controller on this node: epochs are checked, but neither sequences nor the other rules for clients.
    /// </summary>
    Coordinator,

    /// <summary>Another replica's log, or this log during recovery: nothing is checked, as the batches were accepted before.</summary>
    Replication,
}
