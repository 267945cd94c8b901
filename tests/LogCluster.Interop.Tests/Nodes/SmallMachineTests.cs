using System.Buffers.Binary;
using System.Net.Sockets;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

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

    [Fact]
    [Trait("Category", "Timing")]
    public async Task Small_requests_with_many_entries_take_turns_on_a_node_with_512_MB()
    {
        const int groupCount = 100_000;
        var httpPort = Ports.Free();
        await using var broker = BrokerProcess.CreateThrough(
            ["env", HeapOfSmallContainer],
            $"logcluster.http.listener=127.0.0.1:{httpPort}"
        );
        await broker.StartAgainAsync();
        var network = new TcpNetwork(new());
        var request = new DescribeGroupsRequest { Groups = [.. Enumerable.Range(0, groupCount).Select(number => $"{number}")] };
        await Task.WhenAll(
            Enumerable
                .Range(0, 12)
                .Select(async _ =>
                {
                    using var client = await BrokerClient.ConnectAsync(
                        network,
                        new(broker.Host, broker.Port),
                        "test",
                        TimeProvider.System,
                        Wait.DefaultTimeout
                    );
                    await Wait.UntilAsync(async () =>
                    {
                        using var found = await client.SendAsync(new FindCoordinatorRequest { Key = "g" }, 3, Wait.LongTimeout);
                        return found.Body.ErrorCode == Core.ErrorCode.None;
                    });
                    using var response = await client.SendAsync(request, 5, Wait.LongTimeout);
                    Assert.Equal(groupCount, response.Body.Groups.Count);
                })
        );
        using var http = new HttpClient();
        var metrics = await http.GetStringAsync(new Uri($"http://127.0.0.1:{httpPort}/metrics"));
        Assert.Matches("logcluster_budget_shortages_total{budget=\"requests in memory\"} [1-9]", metrics);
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
