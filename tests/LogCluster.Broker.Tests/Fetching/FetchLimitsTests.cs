using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Fetching;

/// <summary>Sizes of answers (KIP-74): the first batch is whole whatever the limits, everything after it is within them.</summary>
public sealed class FetchLimitsTests
{
    private static async Task FillAsync(TestConnection connection)
    {
        await connection.CreateTopicAsync("t", partitions: 2);
        for (var i = 0; i < 6; i++)
            await connection.ProduceAsync("t", Batches.OfSize(1_000), partition: i % 2);
    }

    private static FetchRequest Both(int maxBytes, int partitionMaxBytes)
    {
        var request = Fetch(12, "t", Uuid.Zero, 0);
        request.MaxBytes = maxBytes;
        request.Topics = [Topic(12, "t", Uuid.Zero, (0, 0), (1, 0))];
        foreach (var partition in request.Topics[0].Partitions)
            partition.PartitionMaxBytes = partitionMaxBytes;
        return request;
    }

    [Theory]
    [InlineData(1, 1, 1, 0)]
    [InlineData(0, 0, 1, 0)]
    [InlineData(-1, -1, 1, 0)]
    [InlineData(1 << 20, 1, 1, 0)]
    [InlineData(1 << 20, 2_500, 2, 2)]
    [InlineData(5_000, 1 << 20, 3, 1)]
    [InlineData(1 << 20, 1 << 20, 3, 3)]
    public void The_first_batch_is_complete_and_the_rest_fits_the_limit(int maxBytes, int partitionMaxBytes, int first, int second)
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await FillAsync(connection);
            var partitions = (await connection.CallAsync(Both(maxBytes, partitionMaxBytes), version: 12)).Responses[0].Partitions;
            // A last batch may be cut short; clients read the whole ones.
            Assert.Equal(first, WholeBatches(partitions[0].Records));
            Assert.Equal(second, WholeBatches(partitions[1].Records));
        });
    }

    [Theory]
    [InlineData(1_500, true)]
    [InlineData(5_000, false)]
    public void A_fetch_with_many_entries_waits_only_within_the_budget(int count, bool waits)
    {
        using var node = new MessageBroker();
        node.Create("t");
        node.Broker.Limits = new(MemoryBytes: 16 << 20, OpenFilesMax: int.MaxValue);
        node.Restart();
        var request = Requests.Fetch(12, "t", default, 0);
        request.MaxWaitMs = 900;
        request.Topics[0].Partitions = [.. Enumerable.Repeat(request.Topics[0].Partitions[0], count)];
        var startMs = node.NowMs;
        node.Call(request, version: 12);
        Assert.Equal(waits, node.NowMs - startMs >= request.MaxWaitMs);
    }

    [Fact]
    public void The_node_limits_the_bytes_of_a_response()
    {
        using var broker = new TestBroker(("fetch.max.bytes", "2500"));
        broker.Run(async connection =>
        {
            await FillAsync(connection);
            var answer = await connection.CallAsync(Both(int.MaxValue, int.MaxValue), version: 12);
            Assert.InRange(answer.Responses[0].Partitions.Sum(partition => partition.Records.Length), 1_000, 2_500);
        });
    }

    private static int WholeBatches(LogCluster.Core.Wire.RecordData records)
    {
        var (count, at) = (0, 0);
        var bytes = records.Memory.Span;
        while (bytes.Length - at >= 12)
        {
            at += 12 + System.Buffers.Binary.BinaryPrimitives.ReadInt32BigEndian(bytes[(at + 8)..]);
            if (at <= bytes.Length)
                count++;
        }

        return count;
    }
}
