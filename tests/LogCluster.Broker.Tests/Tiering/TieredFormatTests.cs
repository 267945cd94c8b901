using System.Buffers.Binary;
using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Golden;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Records;
using LogCluster.Simulation;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>Our records and objects, beside those that Kafka 4.4 and Aiven's plugin wrote.</summary>
public sealed class TieredFormatTests
{
    private static readonly NodeId Broker = new(1);
    private static readonly SegmentKeys Keys = new("bucket/", copyId: null);
    private static readonly Dictionary<string, byte[]> Files = Unpack();

    [Fact]
    public void The_records_of_Kafka_are_read_and_written_again_byte_for_byte()
    {
        var known = PartitionSegments.None;
        foreach (var value in Records())
        {
            var (id, next) = RemoteRecords.Apply(value, _ => known)!.Value;
            var changed = next.ById.Values.Single(segment => !ReferenceEquals(segment, known.ById.GetValueOrDefault(segment.Id)));
            Assert.Equal(
                value,
                changed.State == SegmentState.CopyStarted ? RemoteRecords.OfStart(changed, Broker) : RemoteRecords.OfUpdate(changed, Broker)
            );
            Assert.Equal(1, RemoteRecords.ShardOf(id, shardCount: 3));
            known = next;
        }

        Assert.Equal(6, known.Finished.Count());
    }

    [Fact]
    public void The_same_batches_give_the_objects_of_the_plug_in()
    {
        var disk = new SimulatedWorld(1).AddNode("node").Disk;
        disk.CreateDirectory("/log");
        var config = new LogConfig { Tier = new(-1, -1, 0, 0, IsCopyDisabled: false) };
        using var log = PartitionLog.Open(disk, "/log", new("orders", 0), config, default);
        foreach (var segment in Started())
        {
            log.Tier.OnCopied(log.Tier.Snapshot(), log.LogEndOffset);
            Assert.True(log.AppendAsFollower(Files[Keys.Of(segment, SegmentKeys.Log)], segment.MaxTimestampMs).Succeeded);
            log.Roll(segment.MaxTimestampMs);
            using var copy = log.Tier.BeginCopy(long.MaxValue, segment.MaxTimestampMs, isUrgent: false)!;
            var bytes = new byte[copy.SizeBytes];
            copy.Fill(bytes);
            var (offsets, times, transactions) = copy.CompleteIndexes();
            byte[][] indexes =
            [
                offsets,
                times,
                copy.Producers,
                Encoding.UTF8.GetBytes(LeaderEpochCheckpoint.Format(copy.History)),
                transactions,
            ];
            Assert.Equal((segment.EndOffset, segment.MaxTimestampMs), (copy.EndOffset, copy.MaxTimestampMs));
            Assert.True(bytes.AsSpan().SequenceEqual(Files[Keys.Of(segment, SegmentKeys.Log)]));
            Assert.Equal(Files[Keys.Of(segment, SegmentKeys.Indexes)], indexes.SelectMany(index => index));
            Assert.Equal(
                Encoding.UTF8.GetString(Files[Keys.Of(segment, SegmentKeys.Manifest)]),
                Encoding.UTF8.GetString(SegmentManifest.Write(segment, Broker, indexes, chunkSize: 262_144))
            );
        }
    }

    /// <summary>The golden files have no compressed chunks, so this builds them by the plugin's description of its format.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_segment_is_read_in_pieces_of_whole_batches(bool isCompressed)
    {
        var (world, segment) = (new SimulatedWorld(1), Started()[1]);
        var (objects, machine) = (world.Bucket, world.AddNode("node"));
        foreach (var (key, content) in Files)
            objects.Objects[key] = content;
        if (isCompressed)
            Compress(objects.Objects, segment);
        using var bucket = new Bucket(
            objects.Open(machine),
            new(null, "/", "bucket/"),
            new LiveConfig(Broker, NodeConfig.Defaults),
            machine.Time
        );
        var read = new List<byte>();
        world.RunUntil(machine.Run(ReadAsync), TimeSpan.FromMinutes(1), "The read");
        Assert.True(read.SequenceEqual(Files[Keys.Of(segment, SegmentKeys.Log)]));

        async Task ReadAsync()
        {
            var (manifest, indexes) = await bucket.ReadIndexesAsync(segment);
            using var outline = new SegmentOutline(segment, manifest, indexes.Span, pieceBytes: 100_000);
            indexes.Dispose();
            for (var (piece, offset) = (0, segment.StartOffset); piece < outline.PieceCount; piece++)
            {
                Assert.Equal(piece, outline.PieceFor(offset));
                var (position, length) = outline.RangeOf(piece);
                Assert.InRange(length, 1, 100_000);
                var bytes = new byte[length];
                await bucket.ReadLogAsync(segment, manifest, position, bytes);
                offset = outline.Check(piece, bytes);
                read.AddRange(bytes);
            }
        }
    }

    [Fact]
    public void A_segment_counts_only_as_far_as_the_log_has_its_epochs()
    {
        Assert.Equal(6_200, ChainOf((0, 0), (2, 3_505)).EndOfRunFrom(0));
        Assert.Equal(4_000, ChainOf((0, 0), (2, 3_505), (3, 4_000)).EndOfRunFrom(0));
        Assert.Equal(1_500, ChainOf((0, 0), (1, 1_500)).EndOfRunFrom(0));
        Assert.Equal(3_505, ChainOf((0, 0)).EndOfRunFrom(0));
    }

    [Fact]
    public void A_disk_keeps_the_records_that_only_a_segment_of_a_replaced_log_has()
    {
        var chain = ChainOf((0, 0), (2, 3_505), (3, 4_000));
        var lastWholeEnd = chain.Extents[^1].FromOffset;

        Assert.InRange(lastWholeEnd, 1, 3_999);
        Assert.Equal(lastWholeEnd, chain.CopiedEndFrom(0));
        Assert.Equal((true, false), (chain.HasReplicaStartFrom(lastWholeEnd), chain.HasReplicaStartFrom(lastWholeEnd + 1)));
    }

    [Fact]
    public void A_sweep_that_comes_after_the_end_of_its_copy_deletes_nothing()
    {
        var segment = Started()[0];
        var sweep = RemoteRecords.OfUpdate(segment with { State = SegmentState.DeleteStarted }, Broker, isSweep: true);
        var finish = RemoteRecords.OfUpdate(segment with { State = SegmentState.CopyFinished }, Broker);
        Assert.Equal(SegmentState.CopyFinished, StateAfter(finish, sweep));
        Assert.Equal(SegmentState.DeleteStarted, StateAfter(sweep, finish));
        Assert.Null(RemoteRecords.Apply(finish, _ => PartitionSegments.None));

        SegmentState StateAfter(params byte[][] values) =>
            values
                .Aggregate(PartitionSegments.None.With(segment), (sum, value) => RemoteRecords.Apply(value, _ => sum)!.Value.Segments)
                .ById[segment.Id]
                .State;
    }

    private static byte[] CompressFrame(byte[] chunk)
    {
        var frame = new byte[ZstandardEncoder.GetMaxCompressedLength(chunk.Length)];
        Assert.True(ZstandardEncoder.TryCompress(chunk, frame, out var length));
        return frame[..length];
    }

    private static void Compress(SortedDictionary<string, byte[]> objects, RemoteSegment segment)
    {
        var chunks = objects[Keys.Of(segment, SegmentKeys.Log)].Chunk(262_144).Select(CompressFrame).ToList();
        var smallest = chunks.SkipLast(1).Min(chunk => chunk.Length);
        var differences = chunks.SkipLast(1).SelectMany(chunk => BytesOf(chunk.Length - smallest)[1..]);
        byte[] sizes = [.. BytesOf(chunks.Count), .. BytesOf(smallest), 3, .. differences, .. BytesOf(chunks[^1].Length)];
        var manifest = JsonNode.Parse(objects[Keys.Of(segment, SegmentKeys.Manifest)])!;
        manifest["compression"] = true;
        manifest["chunkIndex"]!["type"] = "variable";
        manifest["chunkIndex"]!["transformedChunks"] = Convert.ToBase64String(CompressFrame(sizes));
        objects[Keys.Of(segment, SegmentKeys.Manifest)] = Encoding.UTF8.GetBytes(manifest.ToJsonString());
        objects[Keys.Of(segment, SegmentKeys.Log)] = [.. chunks.SelectMany(chunk => chunk)];

        static byte[] BytesOf(int number) => BitConverter.GetBytes(BinaryPrimitives.ReverseEndianness(number));
    }

    private static SegmentChain ChainOf(params (int Epoch, long Offset)[] history) =>
        new(
            Records().Aggregate(PartitionSegments.None, (sum, value) => RemoteRecords.Apply(value, _ => sum)!.Value.Segments),
            [.. history.Select(entry => new EpochStart(new(entry.Epoch), entry.Offset))],
            TieringRules.Default
        );

    private static List<RemoteSegment> Started() =>
        [.. Records().SelectMany(value => RemoteRecords.Apply(value, _ => PartitionSegments.None)?.Segments.ById.Values ?? [])];

    private static List<byte[]> Records()
    {
        var values = new List<byte[]>();
        foreach (var batch in new RecordBatchEnumerator(Files["data/__remote_log_metadata-1/00000000000000000000.log"]))
        {
            using var records = new RecordReader(batch);
            while (records.MoveNext())
                values.Add(records.Current.Value.Span.ToArray());
        }

        return values;
    }

    private static Dictionary<string, byte[]> Unpack()
    {
        using var file = File.OpenRead(Path.Combine(GoldenFiles.RepositoryRoot(), "tests/golden/tiered/tiered.tar.gz"));
        using var unzipped = new GZipStream(file, CompressionMode.Decompress);
        using var archive = new TarReader(unzipped);
        var files = new Dictionary<string, byte[]>(StringComparer.Ordinal);
        while (archive.GetNextEntry() is { } entry)
        {
            files[entry.Name] = new byte[entry.Length];
            entry.DataStream?.ReadExactly(files[entry.Name]);
        }

        return files;
    }
}
