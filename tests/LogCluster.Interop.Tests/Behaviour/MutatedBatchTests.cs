using System.Buffers.Binary;
using Confluent.Kafka;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using ErrorCode = LogCluster.Core.ErrorCode;

namespace LogCluster.Interop.Behaviour;

/// <summary>
/// A producer sends compressed data with small changes, under a correct checksum. The node may refuse a batch, but the clients' own
/// decoders must read each one that it accepts.
/// </summary>
public sealed class MutatedBatchTests(BrokerFixture fixture) : IClassFixture<BrokerFixture>
{
    private const int MutationCount = 4_000;
    private const int RecordsPerBatch = 5;

    // Positions in a record batch.
    private const int LengthAt = 8;
    private const int CrcAt = 17;
    private const int AttributesAt = 21;
    private const int HeaderBytes = 61;

    public static TheoryData<CompressionType> Codecs =>
        [CompressionType.Gzip, CompressionType.Snappy, CompressionType.Lz4, CompressionType.Zstd];

    [Theory]
    [MemberData(nameof(Codecs))]
    public async Task Both_versions_of_librdkafka_read_every_accepted_batch(CompressionType codec)
    {
        var (topic, count) = await ProduceMutationsAsync(codec);
        Assert.Equal(count, StockClient.Values(fixture.Bootstrap, topic, count).Length);
        var offsets = await new Tool("kcat", "-b", fixture.Bootstrap, "-C", "-t", topic, "-e", "-q", "-f", @"%o\n").OutputAsync();
        Assert.Equal(count, offsets.Count(character => character == '\n'));
    }

    [KafkaToolsFact]
    public async Task Kafkas_consumer_reads_every_accepted_batch()
    {
        var (topic, count) = (fixture.NewTopic(), 0);
        foreach (var codec in Codecs)
            (_, count) = await ProduceMutationsAsync(codec, topic);
        var (_, _, errors) = await KafkaTools
            .Run(
                "console-consumer",
                "--bootstrap-server",
                fixture.Bootstrap,
                "--topic",
                topic,
                "--partition",
                "0",
                "--offset",
                "earliest",
                "--max-messages",
                $"{count}",
                "--timeout-ms",
                "60000",
                "--formatter-property",
                "print.value=false"
            )
            .TryAsync();
        Assert.Contains($"Processed a total of {count} messages", errors, StringComparison.Ordinal);
    }

    /// <summary>Headers that announce a size, which librdkafka never does. One of the checksums is right.</summary>
    private static IEnumerable<byte[]> UnfinishedLz4Frames() =>
        Enumerable
            .Range(0, 256)
            .Select(checksum => (byte[])[0x04, 0x22, 0x4d, 0x18, 0x68, 0x40, 0xff, 0x7f, 0, 0, 0, 0, 0, 0, (byte)checksum]);

    /// <summary>Returns the topic and the number of its records.</summary>
    private async Task<(string Topic, int Count)> ProduceMutationsAsync(CompressionType codec, string? topic = null)
    {
        topic ??= fixture.NewTopic();
        using var client = await BrokerClient.ConnectAsync(
            new TcpNetwork(new TcpNetworkOptions()),
            new PeerAddress("127.0.0.1", fixture.Broker.Port),
            "mutations",
            TimeProvider.System,
            Wait.DefaultTimeout
        );
        using (await client.SendAsync(new MetadataRequest { Topics = [new() { Name = topic }] }, 9, Wait.DefaultTimeout))
        {
            // The request creates the topic.
        }

        var sound = await SoundBatchAsync(client, codec);
        var payloads = Mutations(sound[HeaderBytes..], codec).ToList();
        if (codec == CompressionType.Lz4)
            payloads.AddRange(UnfinishedLz4Frames());
        var accepted = 0;
        foreach (var some in payloads.Chunk(BrokerClient.InFlightMax / 2))
        {
            accepted += (
                await Task.WhenAll(some.Select(payload => ProduceAsync(client, topic, [.. sound[..HeaderBytes], .. payload])))
            ).Count(isAccepted => isAccepted);
            Assert.True(await ProduceAsync(client, topic, [.. sound]), "A sound batch is refused after broken ones.");
        }

        Assert.InRange(accepted, 50, payloads.Count - 50);
        return (topic, (int)StockClient.EndOffset(fixture.Bootstrap, topic));
    }

    /// <summary>The batch that librdkafka writes for a few records.</summary>
    private async Task<byte[]> SoundBatchAsync(BrokerClient client, CompressionType codec)
    {
        var topic = fixture.NewTopic("sound");
        var config = new ProducerConfig
        {
            BootstrapServers = fixture.Bootstrap,
            CompressionType = codec,
            BatchNumMessages = RecordsPerBatch,
            LingerMs = 30_000,
        };
        using (var producer = new ProducerBuilder<Null, string>(config).Build())
        {
            var values = Enumerable.Range(0, RecordsPerBatch).Select(number => $"record {number}, which repeats itself, repeats itself");
            await Task.WhenAll(
                values.Select(value => producer.ProduceAsync(new Confluent.Kafka.TopicPartition(topic, 0), new() { Value = value }))
            );
        }

        var request = new FetchRequest { Topics = [new() { Topic = topic, Partitions = [new() { PartitionMaxBytes = 1 }] }] };
        using var response = await client.SendAsync(request, 11, Wait.DefaultTimeout);
        var batch = response.Body.Responses[0].Partitions[0].Records.Memory.ToArray();
        Assert.Equal((int)codec, batch[AttributesAt + 1]);
        return batch;
    }

    private static IEnumerable<byte[]> Mutations(byte[] sound, CompressionType codec)
    {
        var random = new Random((int)codec);
        byte[][] forms = codec == CompressionType.Snappy ? [sound, SnappyFramed(sound)] : [sound];
        for (var i = 0; i < MutationCount; i++)
        {
            var bytes = forms[i % forms.Length];
            var at = random.Next(2) == 0 ? random.Next(bytes.Length) : random.Next(24);
            var other = (byte)(random.Next(2) == 0 ? random.Next() : bytes[at] ^ (1 << random.Next(8)));
            yield return random.Next(8) switch
            {
                0 => bytes[..^random.Next(12)],
                1 => [.. bytes, .. random.GetItems<byte>([0, 1, other], random.Next(1, 12))],
                2 => [.. bytes, .. bytes[..at]],
                3 => [.. bytes[..at], other, .. bytes[at..]],
                4 => [.. bytes[..at], .. bytes[(at + 1)..]],
                _ => [.. bytes[..at], other, .. bytes[(at + 1)..]],
            };
        }
    }

    /// <summary>A raw block in the framing of Java's clients.</summary>
    private static byte[] SnappyFramed(byte[] block) =>
        [0x82, .. "SNAPPY"u8, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, (byte)(block.Length >> 8), (byte)block.Length, .. block];

    private static async Task<bool> ProduceAsync(BrokerClient client, string topic, byte[] batch)
    {
        BinaryPrimitives.WriteInt32BigEndian(batch.AsSpan(LengthAt), batch.Length - LengthAt - sizeof(int));
        BinaryPrimitives.WriteUInt32BigEndian(batch.AsSpan(CrcAt), Crc32C.Compute(batch.AsSpan(AttributesAt)));
        var request = new ProduceRequest
        {
            Acks = 1,
            TopicData = [new() { Name = topic, PartitionData = [new() { Records = new RecordData(batch) }] }],
        };
        using var response = await client.SendAsync(request, 9, Wait.DefaultTimeout);
        return response.Body.Responses[0].PartitionResponses[0].ErrorCode == ErrorCode.None;
    }
}
