using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A broker that a command needs dies while the command starts.</summary>
public sealed class DyingBrokerTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private const short Metadata = 3;
    private const short InitProducerId = 22;
    private const short DescribeQuorum = 55;

    [Theory]
    [InlineData(Metadata)]
    [InlineData(InitProducerId)]
    public async Task A_producer_goes_on_with_the_next_broker(short fatalApi)
    {
        var topic = await live.NewTopicAsync();
        using var dying = new DyingProxy(live.Broker.Port, fatalApi);
        (await Through(dying).RunAsync($"produce {topic}", "one")).Succeeded();
        Assert.True(dying.HasDied);
        Assert.Equal(["one"], (await live.Logctl.RunAsync($"consume {topic}")).Succeeded().Lines);
    }

    [Fact]
    public async Task A_dead_broker_is_not_taken_for_a_lost_majority()
    {
        using var dying = new DyingProxy(live.Broker.Port, DescribeQuorum);
        Assert.Equal(
            "leader",
            (await Through(dying).RunAsync("quorum describe -o jsonl")).Succeeded().Objects.Single().GetProperty("role").GetString()
        );
        Assert.True(dying.HasDied);
    }

    [Fact]
    public async Task A_broker_that_accepts_connections_again_is_not_the_next_choice()
    {
        using var dying = new DyingProxy(live.Broker.Port, Metadata) { KeepsListening = true };
        (await Through(dying).RunAsync($"consume {await live.NewTopicAsync()}")).Succeeded();
        Assert.True(dying.HasDied);
    }

    [Fact]
    public async Task A_producer_waits_for_a_slow_election()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        var logctl = new Logctl(cluster.Nodes[0].Bootstrap);
        (await logctl.RunAsync("topics create orders --assignment 2:1:3 --config min.insync.replicas=1")).Succeeded();
        cluster.Nodes[2].Pause();
        await cluster.Nodes[1].KillAsync();

        using var producer = logctl.Start("produce orders");
        await producer.StandardInput.WriteAsync("one");
        producer.StandardInput.Close();
        while (await producer.StandardError.ReadLineAsync() is var line && line != "Waiting for a majority of the controllers")
            Assert.StartsWith("Waiting for ", line, StringComparison.Ordinal);
        Signals.Send(cluster.Nodes[2].ProcessId, Signals.Resume);

        await producer.WaitForExitAsync();
        Assert.True(producer.ExitCode == 0, await producer.StandardError.ReadToEndAsync());
        Assert.Equal(["one"], (await logctl.RunAsync("consume orders")).Succeeded().Lines);
    }

    private Logctl Through(DyingProxy dying) => new($"{dying.Address},{live.Broker.Bootstrap}");

    /// <summary>Passes on requests to a port of this machine. A request of one API ends its connection, and the listener.</summary>
    private sealed class DyingProxy : IDisposable
    {
        private readonly TcpListener _listener = new(IPAddress.Loopback, 0);

        public DyingProxy(int target, short fatalApi)
        {
            _listener.Start();
            Address = $"{_listener.LocalEndpoint}";
            _ = AcceptAsync(target, fatalApi);
        }

        public string Address { get; }

        public bool KeepsListening { get; init; }

        public bool HasDied { get; private set; }

        private async Task AcceptAsync(int target, short fatalApi)
        {
            while (true)
                _ = PassAsync(await _listener.AcceptTcpClientAsync(), target, fatalApi);
        }

        private async Task PassAsync(TcpClient accepted, int target, short fatalApi)
        {
            using var client = accepted;
            using var server = new TcpClient();
            await server.ConnectAsync(IPAddress.Loopback, target);
            _ = server.GetStream().CopyToAsync(client.GetStream());
            var size = new byte[sizeof(int)];
            while (true)
            {
                await client.GetStream().ReadExactlyAsync(size);
                var request = new byte[BinaryPrimitives.ReadInt32BigEndian(size)];
                await client.GetStream().ReadExactlyAsync(request);
                if (BinaryPrimitives.ReadInt16BigEndian(request) == fatalApi)
                    break;
                await server.GetStream().WriteAsync((byte[])[.. size, .. request]);
            }

            HasDied = true;
            if (!KeepsListening)
                _listener.Stop();
        }

        public void Dispose() => _listener.Dispose();
    }
}
