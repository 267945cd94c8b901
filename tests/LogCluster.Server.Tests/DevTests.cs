using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;

namespace LogCluster.Server.Tests;

/// <summary>Runs <c>logcluster dev</c> as a user does.</summary>
[Trait("Category", "Slow")]
public sealed class DevTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-dev-").FullName;
    private readonly int _port = RunningNodes.FreePorts();

    [Theory]
    [InlineData(1, "--nodes 3 --dir data", "contains the data of a single node")]
    [InlineData(3, "--nodes 2", "contains the data of 3 nodes")]
    public async Task Control_C_stops_all_nodes_and_the_next_start_has_their_records(int count, string otherShape, string refusal)
    {
        using var first = Start($"--nodes {count}");
        await new Tool("bash", "-c", await first.ExpectAsync(" -P ")).RunAsync();
        first.PressControlC();
        Assert.Equal(0, await first.EndAsync());

        using var other = Start(otherShape);
        await other.ExpectAsync(refusal);
        Assert.Equal(1, await other.EndAsync());

        using var second = Start($"--nodes {count}");
        Assert.Equal("hello, world\n", await new Tool("bash", "-c", await second.ExpectAsync(" -C ")).OutputAsync());
        second.Terminate();
        Assert.Equal(0, await second.EndAsync());
    }

    [Fact]
    public async Task The_cluster_outlives_a_killed_node()
    {
        using var dev = Start("--nodes 3 --set logcluster.log.format=json");
        var processId = int.Parse((await dev.ExpectAsync("Node 3 is process")).Split(' ', ',')[4]);
        await new Tool("bash", "-c", await dev.ExpectAsync(" -P ")).RunAsync();
        var consume = await dev.ExpectAsync(" -C ");
        Signals.Send(processId, Signals.Kill);
        await dev.ExpectAsync("Node 3 has exited");
        Assert.Equal("hello, world\n", await new Tool("bash", "-c", consume).OutputAsync());
        Assert.StartsWith("{", await File.ReadAllTextAsync(Path.Combine(_directory, "data/cluster/3.log")), StringComparison.Ordinal);
        dev.PressControlC();
        Assert.Equal(0, await dev.EndAsync());
    }

    [Fact]
    public async Task A_port_in_use_is_named_and_stops_the_other_nodes()
    {
        using var taken = new TcpListener(IPAddress.Loopback, _port + 101);
        taken.Start();
        using var dev = Start("--nodes 2");
        Assert.Contains($":{_port + 101}", await dev.ExpectAsync("Node 2 did not start"), StringComparison.Ordinal);
        Assert.Equal(1, await dev.EndAsync());
    }

    [Fact]
    public async Task A_busy_RocketMQ_port_is_a_warning()
    {
        var port = RunningNodes.FreePorts();
        var nameServer = port + 9876 - 9092;
        using var taken = new TcpListener(IPAddress.Loopback, nameServer);
        taken.Start();
        using var dev = new RunningNodes(_directory, $"logcluster dev --port {port} --nodes 2");
        await dev.ExpectAsync($"node 1 serves no RocketMQ clients, because port {nameServer}");
        await dev.ExpectAsync($"RocketMQ clients use the name server localhost:{nameServer + 1}");
        using var client = new TcpClient("127.0.0.1", nameServer + 1);
        dev.PressControlC();
        Assert.Equal(0, await dev.EndAsync());
    }

    [Fact]
    public async Task A_busy_port_for_AMQP_is_a_warning_and_the_next_node_serves_the_next_port()
    {
        const int AmqpOffset = 5672 - 9092;
        var port = Ports.Free(AmqpOffset, AmqpOffset + 1, 1, 100, 101, 200, 201, 8081 - 9092, 8082 - 9092);
        using var taken = new TcpListener(IPAddress.Loopback, port + AmqpOffset);
        taken.Start();
        using var dev = new RunningNodes(_directory, $"logcluster dev --port {port} --nodes 2");
        await dev.ExpectAsync($"node 1 serves no AMQP clients, because port {port + AmqpOffset}");
        await dev.ExpectAsync($"amqp://guest:guest@localhost:{port + AmqpOffset + 1}");
        using var client = new TcpClient(HasIPv6Loopback ? "::1" : "127.0.0.1", port + AmqpOffset + 1);
        await client.GetStream().WriteAsync("AMQP\0\0\x09\x01"u8.ToArray());
        var start = new byte[11];
        await client.GetStream().ReadExactlyAsync(start);
        Assert.Equal([0, 10, 0, 10], start[7..]);
        dev.PressControlC();
        Assert.Equal(0, await dev.EndAsync());
    }

    [Fact]
    public async Task With_a_default_user_the_advice_names_no_guest_and_says_how_logctl_logs_in()
    {
        var port = Ports.Free(5672 - 9092, 200, 8081 - 9092);
        using var dev = new RunningNodes(
            _directory,
            $"export RABBITMQ_DEFAULT_USER=app RABBITMQ_DEFAULT_PASS=secret; logcluster dev --port {port}"
        );
        await dev.ExpectAsync("amqp://USER:PASSWORD@localhost");
        await dev.ExpectAsync("--user USER queues list");
        dev.PressControlC();
        Assert.Equal(0, await dev.EndAsync());
    }

    [Fact]
    public async Task The_variable_of_RabbitMQ_chooses_the_port_for_AMQP()
    {
        var port = Ports.Free(1, 200);
        using var dev = new RunningNodes(_directory, $"export RABBITMQ_NODE_PORT={port + 1}; logcluster dev --port {port}");
        await dev.ExpectAsync($"amqp://guest:guest@localhost:{port + 1}");
        using (var client = new TcpClient())
            await client.ConnectAsync(IPAddress.Loopback, port + 1);
        dev.PressControlC();
        Assert.Equal(0, await dev.EndAsync());
    }

    private static bool HasIPv6Loopback =>
        NetworkInterface
            .GetAllNetworkInterfaces()
            .SelectMany(one => one.GetIPProperties().UnicastAddresses)
            .Any(one => one.Address.Equals(IPAddress.IPv6Loopback));

    private RunningNodes Start(string options) => new(_directory, $"logcluster dev --port {_port} {options}");

    public void Dispose() => Directory.Delete(_directory, recursive: true);
}
