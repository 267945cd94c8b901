using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Records;

namespace LogCluster.Fuzz.Nodes;

/// <summary>The limits of each field type, and values next to them.</summary>
internal static class BoundaryValues
{
    private static readonly string[] Texts =
    [
        "",
        " ",
        ".",
        "..",
        "\0",
        "é€",
        "__consumer_offsets",
        "__cluster_metadata",
        new('x', 249),
        new('x', 250),
        new('y', WireLimits.StringBytesMax),
        new('y', WireLimits.StringBytesMax - 22),
        new('€', WireLimits.StringBytesMax / 3),
        "a b/../\n",
        "-1",
        "2147483648",
        "{}",
        "%s%n",
    ];

    private static readonly long[] Numbers =
    [
        0,
        1,
        -1,
        -2,
        -3,
        2,
        100,
        sbyte.MaxValue,
        sbyte.MinValue,
        short.MaxValue,
        short.MinValue,
        10_001,
        int.MaxValue,
        int.MaxValue - 1,
        int.MinValue,
        long.MaxValue,
        long.MaxValue - 1,
        long.MinValue,
        1L << 32,
    ];

    public static string Text(Random random) => Texts[random.Next(Texts.Length)];

    public static long Number(Random random) => Numbers[random.Next(Numbers.Length)];

    public static Uuid Id(Random random) =>
        random.Next(3) switch
        {
            0 => Uuid.Zero,
            1 => Uuid.MetadataTopic,
            _ => Uuid.Random(random),
        };

    public static byte[] Bytes(Random random)
    {
        var bytes = new byte[
            random.Next(4) switch
            {
                0 => 0,
                1 => random.Next(1, 20),
                2 => random.Next(200),
                _ => random.Next(100_000),
            }
        ];
        random.NextBytes(bytes);
        return bytes;
    }

    /// <summary>A valid batch, in which <paramref name="isOdd"/> sets some property to a boundary value.</summary>
    public static byte[] Records(Random random, bool isOdd)
    {
        if (isOdd && random.Next(4) == 0)
            return Bytes(random);
        using var batch = new RecordBatchBuilder();
        if (isOdd)
            (batch.ProducerId, batch.ProducerEpoch, batch.BaseSequence) = (
                random.Next(-1, 3),
                (short)random.Next(-1, 3),
                random.Next(3) == 0 ? int.MaxValue : random.Next(-1, 3)
            );
        for (var i = random.Next(1, 5); i > 0; i--)
        {
            var timestampMs = isOdd && random.Next(8) == 0 ? Number(random) : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
            batch.Append(timestampMs, random.Next(3) == 0 ? null : new byte[random.Next(10)], isOdd ? Bytes(random) : new byte[10]);
        }

        var bytes = batch.Build().ToArray();
        if (isOdd && random.Next(3) == 0)
            bytes[random.Next(bytes.Length)] ^= (byte)(1 << random.Next(8));
        return bytes;
    }
}
