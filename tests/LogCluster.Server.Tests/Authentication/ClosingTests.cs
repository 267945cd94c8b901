using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Server.Http;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>A client gains nothing from the end of its connection, or by announcing that of a node.</summary>
public sealed class ClosingTests
{
    [Fact]
    public async Task After_a_half_close_a_muted_connection_only_produces()
    {
        var processor = new Muting();
        var server = new ConnectionServer(GuardedListener.Network, processor, new(), TimeProvider.System, NullLogger.Instance, e =>
            Assert.Fail($"{e}")
        );
        using var client = new TcpClient("127.0.0.1", server.Listen("TEST", new PeerAddress("127.0.0.1", 0)).Port);
        var stream = client.GetStream();
        foreach (var key in new[] { ApiKey.Fetch, ApiKey.Fetch, ApiKey.Produce, ApiKey.Metadata })
            await stream.WriteAsync((byte[])[0, 0, 0, 16, 0, (byte)key, .. new byte[14]]);
        client.Client.Shutdown(SocketShutdown.Send);
        await stream.CopyToAsync(Stream.Null).WaitAsync(Wait.DefaultTimeout);
        await server.StopAsync();
        Assert.Equal([ApiKey.Fetch, ApiKey.Produce], processor.Started);
    }

    [Theory]
    [InlineData("10.0.0.1", false, false)]
    [InlineData("10.0.0.1", true, true)]
    [InlineData("127.0.0.1", false, true)]
    [InlineData("::1", false, true)]
    public void A_stranger_announces_no_stop(string host, bool hasClusterAction, bool isAllowed) =>
        Assert.Equal(isAllowed, HttpPages.MayAnnounceStop(Caller.Anonymous(host), hasClusterAction));

    [Fact]
    public async Task Logctl_announces_a_stop_without_a_login()
    {
        var port = Ports.Free();
        var hook = new Tool(Executables.Logctl, "health", "--announce-stop", $"{port}", "--wait", "20s");
        Assert.Contains("No node responds", (await hook.TryAsync()).Errors, StringComparison.Ordinal);
        await using var node = BrokerProcess.Create([
            $"authorizer.class.name={AccessPolicy.ClassName}",
            $"logcluster.http.listener=127.0.0.1:{port}",
        ]);
        await SecuredNode.StartAsync(node);
        await hook.OutputAsync();
    }

    private sealed class Muting : IRequestProcessor
    {
        public List<ApiKey> Started { get; } = [];

        public bool OutlastsClose(PooledBuffer frame) => new ApiTable([], authorizer: null!, metrics: null).OutlastsClose(frame);

        public RequestRun Start(PooledBuffer frame, Connection connection)
        {
            Started.Add((ApiKey)frame.Span[1]);
            frame.Dispose();
            connection.Mute.Extend(TimeSpan.FromHours(1));
            return new(default, default);
        }
    }
}
