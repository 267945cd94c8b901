using System.Net;
using System.Net.Sockets;

namespace LogCluster.Server.Tests;

/// <summary>Runs <c>logcluster dev</c> as a user does.</summary>
public sealed class DevTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-dev-").FullName;
    private readonly int _port = RunningNodes.FreePorts();

    [Theory]
    [InlineData(1, "--nodes 3 --dir data", "has the data of a single node")]
    [InlineData(3, "--nodes 2", "has the data of 3 nodes")]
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
        await dev.ExpectAsync("Node 3 has ended");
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

    private RunningNodes Start(string options) => new(_directory, $"logcluster dev --port {_port} {options}");

    public void Dispose() => Directory.Delete(_directory, recursive: true);
}
