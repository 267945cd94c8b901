using LogCluster.Core;
using LogCluster.Records.Compression;
using LogCluster.Records.Tests.Support;

namespace LogCluster.Records.Tests;

public class RecordBatchBuilderTests
{
    [Theory]
    [InlineData(CompressionCodec.None)]
    [InlineData(CompressionCodec.Gzip)]
    [InlineData(CompressionCodec.Snappy)]
    [InlineData(CompressionCodec.Lz4)]
    [InlineData(CompressionCodec.Zstd)]
    public void A_built_batch_is_read_back(CompressionCodec codec)
    {
        for (var seed = 0; seed < 60; seed++)
        {
            var random = new Random(seed);
            var records = Samples.Records(random, random.Next(1, 60), valueBytesMax: seed % 10 == 0 ? 200_000 : 400);
            SampleRecord.AssertHolds(Samples.Batch(codec, records), records);
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(65_535)]
    [InlineData(3_000_001)]
    public void Deferred_values_yield_the_same_batch_and_checksum_without_being_read(int valueBytes)
    {
        var (value, source) = (new byte[valueBytes], new byte[valueBytes]);
        new Random(1).NextBytes(value);
        using RecordBatchBuilder copying = new(),
            deferring = new();
        RecordHeader[] headers = [RecordHeader.OfText("name", "text")];
        for (var i = 0; i < 2; i++)
        {
            copying.Append(i, "key"u8, value, headers);
            copying.Append(i, NullableBytes.Null, "small"u8);
            deferring.AppendDeferred(i, "key"u8, source, Crc32C.Compute(value), headers);
            deferring.Append(i, NullableBytes.Null, "small"u8);
        }

        var (expected, batch) = (copying.Build(), deferring.Build());
        value.CopyTo(source, 0);
        Assert.True(expected.Span.SequenceEqual([.. deferring.Deferred!.ToParts().SelectMany(part => part.ToArray())]));
        deferring.Deferred.CopyIn();
        Assert.True(expected.Span.SequenceEqual(batch.Span));
    }

    [Fact]
    public void A_leader_sets_the_append_time_without_the_deferred_values()
    {
        var value = "a large body"u8.ToArray();
        var options = new BatchValidationOptions { TimestampType = TimestampType.LogAppendTime };
        Assert.False(options.ReadsValues);
        using var builder = new RecordBatchBuilder();
        builder.AppendDeferred(1, NullableBytes.Null, value, Crc32C.Compute(value), []);
        using var batch = RecordBatchValidator.Validate(builder.Build(), options, AppendOrigin.Client, 13, 2, trustsChecksum: true);
        batch.StampTime(2);
        builder.Deferred!.CopyIn();
        Assert.Equal(BatchReadStatus.Complete, RecordBatchView.TryRead(batch.Bytes.Span, out var stored));
        Assert.True(stored.IsCrcValid());
    }

    [Fact]
    public void One_builder_writes_many_batches()
    {
        using var builder = new RecordBatchBuilder
        {
            Codec = CompressionCodec.Lz4,
            ProducerId = 9,
            ProducerEpoch = 3,
            LeaderEpoch = new LeaderEpoch(4),
        };
        for (var round = 0; round < 3; round++)
        {
            var records = Samples.Records(new Random(round), 5 + round);
            builder.Clear();
            builder.BaseOffset = 1000 * round;
            builder.BaseSequence = int.MaxValue - 1;
            foreach (var record in records)
                builder.Append(record.TimestampMs, record.Key, record.Value, record.Headers);
            var batch = builder.Build();
            SampleRecord.AssertHolds(batch.Span, records);
            var header = Samples.View(batch.Span).Header;
            Assert.Equal(1000 * round, header.BaseOffset);
            Assert.Equal((9L, (short)3, 4), (header.ProducerId, header.ProducerEpoch, header.LeaderEpoch.Value));
            Assert.Equal(records.Count - 3, header.LastSequence);
        }
    }

    [Fact]
    public void A_compacted_batch_keeps_its_offsets()
    {
        using var builder = new RecordBatchBuilder
        {
            BaseOffset = 100,
            LastOffset = 119,
            MaxTimestampMs = 77,
        };
        builder.AppendAt(105, 50, NullableBytes.Null, "x"u8.ToArray());
        builder.AppendAt(110, 40, "k"u8.ToArray(), NullableBytes.Null);
        var view = Samples.View(builder.Build().Span);
        Assert.Equal((100L, 119L, 2), (view.BaseOffset, view.LastOffset, view.Header.RecordCount));
        Assert.Equal(77, view.Header.MaxTimestampMs);
        using var reader = new RecordReader(view);
        Assert.True(reader.MoveNext());
        Assert.Equal((105L, 50L), (reader.Current.Offset, reader.Current.TimestampMs));
        Assert.True(reader.MoveNext());
        Assert.Equal((110L, 40L), (reader.Current.Offset, reader.Current.TimestampMs));
        Assert.True(reader.Current.Value.IsNull);
    }

    [Fact]
    public void A_transaction_marker_is_read_back()
    {
        using var builder = new RecordBatchBuilder();
        new EndTransactionMarker(IsCommit: true, CoordinatorEpoch: 13).AppendTo(builder, producerId: 4711, producerEpoch: 5, Samples.NowMs);
        var view = Samples.View(builder.Build().Span);
        Assert.True(view.Header.IsControl && view.Header.IsTransactional);
        Assert.Equal((4711L, (short)5, -1), (view.Header.ProducerId, view.Header.ProducerEpoch, view.Header.BaseSequence));
        using var reader = new RecordReader(view);
        Assert.True(reader.MoveNext());
        Assert.True(EndTransactionMarker.TryRead(reader.Current, out var marker));
        Assert.Equal(new EndTransactionMarker(true, 13), marker);
    }

    [Fact]
    public void The_buffer_grows_with_the_compressed_bytes()
    {
        using var buffer = new ByteBuffer(16);
        var bytes = Samples.Bytes(new Random(1), 100_000);
        buffer.Add(bytes.AsSpan(0, 10));
        buffer.Add(bytes.AsSpan(10));
        Assert.True(buffer.Written.SequenceEqual(bytes));
        var taken = buffer.TakeArray();
        Assert.Equal(0, buffer.Length);
        Assert.True(taken.AsSpan(0, bytes.Length).SequenceEqual(bytes));
        System.Buffers.ArrayPool<byte>.Shared.Return(taken);
    }
}
