using LogCluster.Server.Containers;

namespace LogCluster.Server.Tests;

public sealed class ReadinessSocketTests
{
    [Fact]
    public async Task The_health_check_follows_the_node_even_where_a_killed_one_left_its_file()
    {
        var path = Path.GetTempFileName();
        List<string> reasons = ["It is fenced."];
        using (new ReadinessSocket(path, () => reasons))
        {
            Assert.Throws<System.Net.Sockets.SocketException>(() => new ReadinessSocket(path, () => []));
            Assert.Equal("It is fenced.", await ReadinessSocket.AskAsync(path));
            reasons.Clear();
            Assert.Equal(ReadinessSocket.Ready, await ReadinessSocket.AskAsync(path));
        }

        Assert.Equal($"No node responds at {path}.", await ReadinessSocket.AskAsync(path));
    }
}
