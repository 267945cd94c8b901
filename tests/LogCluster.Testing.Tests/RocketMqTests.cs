using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace LogCluster.Testing.Tests;

public sealed class RocketMqTests
{
    [Fact]
    public async Task The_chosen_port_serves_routes()
    {
        var port = Ports.Free();
        await using var cluster = await TestCluster.StartAsync(new() { RocketMqPort = port });
        Assert.Equal($"127.0.0.1:{port}", cluster.RocketMqNameServers);
        await cluster.CreateTopicAsync("orders", partitions: 3);

        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, port);
        var (stream, length) = (client.GetStream(), new byte[4]);
        var header = """{"code":105,"opaque":1,"extFields":{"topic":"orders"}}"""u8.ToArray();
        await stream.WriteAsync((byte[])[0, 0, 0, (byte)(4 + header.Length), 0, 0, 0, (byte)header.Length, .. header]);
        await stream.ReadExactlyAsync(length);
        var response = new byte[BinaryPrimitives.ReadInt32BigEndian(length)];
        await stream.ReadExactlyAsync(response);
        Assert.Contains("\"readQueueNums\":3", Encoding.UTF8.GetString(response), StringComparison.Ordinal);
    }
}
