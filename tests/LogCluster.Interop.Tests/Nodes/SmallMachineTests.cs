using System.Buffers.Binary;
using System.Net.Sockets;

namespace LogCluster.Interop.Nodes;

/// <summary>A node respects the limits of the operating system or its container.</summary>
public sealed class SmallMachineTests
{
    private const int Topics = 1_100;

    /// <summary>
    /// The heap limit that .NET chooses in a container with 512 MB, in hexadecimal. The native program ignores it after 0x.
    /// </summary>
    private const string HeapOfSmallContainer = "DOTNET_GCHeapHardLimit=18000000";

    [Theory]
    [InlineData("1024:")]
    [InlineData("1024:1024")]
    public async Task A_thousand_topics_fit_into_1024_open_files(string limits)
    {
        await using var broker = BrokerProcess.CreateThrough(["prlimit", $"--nofile={limits}"]);
        await broker.StartAgainAsync();
        using var producer = StockClient.Producer(broker.Bootstrap);
        foreach (var names in Enumerable.Range(0, Topics).Select(number => $"t{number}").Chunk(100))
            await Task.WhenAll(names.Select(name => producer.ProduceAsync(name, new() { Value = name })));
        Assert.Equal(["t0"], StockClient.Values(broker.Bootstrap, "t0", 1));
        Assert.False(broker.HasEnded);
    }

    [Fact]
    public async Task Large_frames_do_not_end_a_node_with_512_MB()
    {
        const int frameBytes = 60 << 20;
        await using var broker = BrokerProcess.CreateThrough(["env", HeapOfSmallContainer]);
        await broker.StartAgainAsync();
        var sending = Enumerable.Range(0, 6).Select(_ => SendAsync(broker.Port, frameBytes)).ToList();
        using var producer = StockClient.Producer(broker.Bootstrap);
        await producer.ProduceAsync("polite", new() { Value = "served" });
        await Task.WhenAll(sending);
        await producer.ProduceAsync("polite", new() { Value = "served again" });
        Assert.False(broker.HasEnded);
    }

    /// <summary>Sends a frame that is not a valid request. The node must read it completely to find out.</summary>
    private static async Task SendAsync(int port, int bytes)
    {
        using var client = new TcpClient();
        await client.ConnectAsync("127.0.0.1", port);
        var frame = new byte[4 + bytes];
        BinaryPrimitives.WriteInt32BigEndian(frame, bytes);
        frame.AsSpan(4).Fill(0xff);
        try
        {
            await client.GetStream().WriteAsync(frame);
            _ = await client.GetStream().ReadAsync(new byte[1]);
        }
        catch (IOException)
        {
            // The node may close the connection at any time.
        }
    }
}
