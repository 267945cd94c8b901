using LogCluster.Records;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Clients;

/// <summary>Builds batches of stamped records with random counts, sizes, codecs and timestamps.</summary>
internal sealed class BatchSource(ClusterHistory history, Random random)
{
    private const int RecordsMax = 6;
    private const int LateByMsMax = 3_000;

    private static readonly int[] ValueBytesMax = [24, 120, 700];

    private readonly CompressionCodec _codec = (CompressionCodec)random.Next(5);

    /// <summary>Brokers accept zstd from version 7 of Produce (KIP-110).</summary>
    public short ProduceVersionMin => (short)(_codec == CompressionCodec.Zstd ? 7 : 3);

    public SentBatch Make(
        PartitionHistory partition,
        long nowMs,
        long producerId,
        int baseSequence,
        short epoch = 0,
        bool isTransactional = false
    )
    {
        using var batch = new RecordBatchBuilder
        {
            Codec = random.Next(3) == 0 ? CompressionCodec.None : _codec,
            IsTransactional = isTransactional,
        };
        if (producerId >= 0)
            (batch.ProducerId, batch.ProducerEpoch, batch.BaseSequence) = (producerId, epoch, baseSequence);
        var ids = new long[random.Next(1, RecordsMax)];
        var times = new long[ids.Length];
        var valueBytesMax = ValueBytesMax[random.Next(ValueBytesMax.Length)];
        for (var i = 0; i < ids.Length; i++)
        {
            var stamp = history.NextStamp(partition);
            var value = new byte[random.Next(RecordStamp.SizeBytesMin, valueBytesMax + 1)];
            stamp.Write(value);
            ids[i] = stamp.Id;
            times[i] = nowMs - random.Next(LateByMsMax);
            batch.Append(times[i], random.Next(2) == 0 ? NullableBytes.Null : value.AsSpan(0, 8), value);
        }

        return new SentBatch(partition, batch.Build().ToArray(), ids, times);
    }
}

/// <summary>A batch that a producer sent.</summary>
internal sealed record SentBatch(PartitionHistory Partition, byte[] Bytes, long[] RecordIds, long[] TimestampsMs)
{
    public bool IsCompleted { get; set; }
}
