using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;

namespace LogCluster.Interop.Behaviour;

/// <summary>Topics and records that are deleted while a consumer reads them.</summary>
public sealed class DeletionTests
{
    /// <summary>
    /// Far more than the buffers of a connection hold, so most of the response is still in the files when they are deleted.
    /// </summary>
    private const int ResponseBytes = 64 << 20;

    private const int ValueBytes = 512 << 10;

    [Fact]
    public async Task A_response_is_complete_although_its_files_are_deleted_meanwhile()
    {
        await using var broker = await BrokerProcess.StartAsync(
            "log.segment.delete.delay.ms=0",
            "log.initial.task.delay.ms=2000",
            "log.retention.check.interval.ms=500",
            "fetch.max.bytes=100000000"
        );
        await WriteAsync(broker.Bootstrap);
        using var before = await FetchAsync(broker.Port);
        var expected = await RestAsync(before, []);
        Assert.InRange(expected.Length, ResponseBytes / 2, int.MaxValue);

        using var slow = await FetchAsync(broker.Port);
        var first = new byte[ValueBytes];
        await slow.GetStream().ReadExactlyAsync(first);
        using (var admin = StockClient.Admin(broker.Bootstrap))
            await admin.DeleteTopicsAsync(["deleted"]);
        await Wait.UntilAsync(() => !Directory.EnumerateDirectories(broker.DataDirectory, "deleted-*").Any());
        Assert.Equal(expected, await RestAsync(slow, first));
    }

    private static async Task WriteAsync(string bootstrap)
    {
        using var producer = StockClient.Producer(bootstrap);
        var random = new Random(1);
        for (var written = 0; written < ResponseBytes; written += ValueBytes)
        {
            // Digits, so that the string has as many bytes as characters.
            var value = string.Create(ValueBytes, random, static (digits, source) => source.GetItems("0123456789", digits));
            await producer.ProduceAsync("deleted", new() { Value = value });
        }
    }

    /// <summary>Opens a connection and asks for all records at once.</summary>
    private static async Task<TcpClient> FetchAsync(int port)
    {
        var client = new TcpClient { ReceiveBufferSize = 64 << 10 };
        await client.ConnectAsync("127.0.0.1", port);
        await client.GetStream().WriteAsync(FetchRequest());
        return client;
    }

    private static async Task<byte[]> RestAsync(TcpClient client, byte[] first)
    {
        var head = new byte[4];
        if (first.Length < head.Length)
            await client.GetStream().ReadExactlyAsync(head);
        else
            first.AsSpan(0, head.Length).CopyTo(head);
        var response = new byte[head.Length + BinaryPrimitives.ReadInt32BigEndian(head)];
        head.CopyTo(response, 0);
        first.CopyTo(response, 0);
        await client.GetStream().ReadExactlyAsync(response.AsMemory(Math.Max(head.Length, first.Length)));
        return response;
    }

    /// <summary>A Fetch request, version 4, with the request header of version 1: partition 0 from offset 0.</summary>
    private static byte[] FetchRequest()
    {
        using var frame = new MemoryStream();
        foreach (
            var part in new byte[][]
            {
                [0, 0, 0, 0],
                Int16(1),
                Int16(4),
                Int32(7),
                Int16(-1),
                Int32(-1),
                Int32(500),
                Int32(1),
                Int32(ResponseBytes),
                [0],
                Int32(1),
                Int16(7),
                Encoding.ASCII.GetBytes("deleted"),
                Int32(1),
                Int32(0),
                new byte[8],
                Int32(ResponseBytes),
            }
        )
        {
            frame.Write(part);
        }

        var bytes = frame.ToArray();
        BinaryPrimitives.WriteInt32BigEndian(bytes, bytes.Length - 4);
        return bytes;
    }

    private static byte[] Int16(short value)
    {
        var bytes = new byte[2];
        BinaryPrimitives.WriteInt16BigEndian(bytes, value);
        return bytes;
    }

    private static byte[] Int32(int value)
    {
        var bytes = new byte[4];
        BinaryPrimitives.WriteInt32BigEndian(bytes, value);
        return bytes;
    }
}
