using System.Runtime.InteropServices;
using LogCluster.Core.Wire;
using LogCluster.Golden.Messages;

namespace LogCluster.Protocol.Tests;

/// <summary>Faults that are detected before memory is allocated.</summary>
public sealed class ReadingLimitsTests
{
    [Fact]
    public void An_unknown_version_is_refused()
    {
        var reader = new WireReader(new byte[100]);
        ProduceRequest.Read(ref reader, 2);
        Assert.Equal(WireError.UnsupportedVersion, reader.Error);
        reader = new WireReader(new byte[100]);
        ProduceRequest.Read(ref reader, 14);
        Assert.Equal(WireError.UnsupportedVersion, reader.Error);
    }

    [Fact]
    public void An_array_that_exceeds_the_message_allocates_no_memory()
    {
        using var writer = new WireWriter();
        writer.WriteArrayLength(1_000_000);
        writer.WriteRaw(new byte[1_000]);
        var bytes = writer.WrittenSpan.ToArray();
        var warmUp = new WireReader(bytes);
        MetadataRequest.Read(ref warmUp, 1);
        var reader = new WireReader(bytes);
        var before = GC.GetAllocatedBytesForCurrentThread();
        MetadataRequest.Read(ref reader, 1);
        var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        Assert.Equal(WireError.Truncated, reader.Error);
        Assert.True(allocated < 1_000, $"{allocated} bytes");
    }

    [Fact]
    public void An_array_of_more_than_a_million_elements_is_refused()
    {
        using var writer = new WireWriter();
        writer.WriteCompactLength(WireLimits.ArrayElementsMax + 1);
        writer.WriteRaw(new byte[2 * (WireLimits.ArrayElementsMax + 1)]);
        var reader = new WireReader(writer.WrittenMemory);
        DeleteGroupsRequest.Read(ref reader, 2);
        Assert.Equal(WireError.ArrayTooLarge, reader.Error);
    }

    [Fact]
    public void A_tagged_field_must_have_its_announced_size()
    {
        // FetchRequest v12 with its only tag, ClusterId, sized one byte too long.
        var bytes = VectorCheck.Encode(new FetchRequest { ClusterId = "abc" }, 12);
        var at = bytes.AsSpan().LastIndexOf("\u0004abc"u8);
        Assert.Equal(4, bytes[at - 1]);
        bytes[at - 1] = 3;
        var reader = new WireReader(bytes);
        FetchRequest.Read(ref reader, 12);
        Assert.Equal(WireError.InvalidTags, reader.Error);
    }

    [Fact]
    public void A_known_tag_in_an_earlier_version_is_refused()
    {
        var bytes = VectorCheck.Encode(
            new FetchRequest
            {
                ReplicaState = new() { ReplicaId = 1 },
                ReplicaId = -1,
            },
            15
        );
        var older = VectorCheck.Encode(new FetchRequest(), 12).AsSpan(0, VectorCheck.Encode(new FetchRequest(), 12).Length - 1).ToArray();
        var tags = bytes.AsSpan(VectorCheck.Encode(new FetchRequest(), 15).Length - 1).ToArray();
        var reader = new WireReader(older.Concat(tags).ToArray());
        FetchRequest.Read(ref reader, 12);
        Assert.Equal(WireError.InvalidTags, reader.Error);
    }

    [Fact]
    public void Records_are_slices_of_the_request()
    {
        var request = new ProduceRequest
        {
            TopicData = [new() { Name = "t", PartitionData = [new() { Records = new byte[] { 1, 2, 3 } }] }],
        };
        var bytes = VectorCheck.Encode(request, 9);
        var reader = new WireReader(bytes);
        var records = ProduceRequest.Read(ref reader, 9).TopicData[0].PartitionData[0].Records;
        Assert.True(MemoryMarshal.TryGetArray(records.Memory, out var segment));
        Assert.Same(bytes, segment.Array);
    }
}
