using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Text;
using LogCluster.Http;
using LogCluster.Networking;
using LogCluster.Rules;

namespace LogCluster.Server.Tests;

/// <summary>One user of the registry must not take its port from the others.</summary>
public sealed class RegistryServerTests : IHttpLogin
{
    public bool HasUsers => true;

    Task<LoginOutcome> IHttpLogin.AuthenticateAsync(PeerAddress peer, string user, string password, CancellationToken aborted) =>
        Task.FromResult(user == "throttled" ? LoginOutcome.Withheld : LoginOutcome.Admitted);

    [Fact]
    public async Task A_throttled_login_is_told_to_retry()
    {
        await using var server = Serve(_ => Task.FromResult(new RegistryReply(200, default)));
        using var client = ClientOf("throttled", await server.StartAsync());
        using var response = await client.GetAsync("subjects");
        Assert.Equal(HttpStatusCode.TooManyRequests, response.StatusCode);
        Assert.NotNull(response.Headers.RetryAfter);
        Assert.Empty(response.Headers.WwwAuthenticate);
    }

    [Fact]
    public async Task A_user_that_does_not_read_gets_no_more_large_replies_while_others_do()
    {
        await using var server = Serve(call => Task.FromResult(new RegistryReply(200, new byte[int.Parse(call.Target[1..]) << 20])));
        var port = await server.StartAsync();
        using var rude = ClientOf("rude", port);
        using var quiet = ClientOf("quiet", port);

        using var unread = await rude.GetAsync("20", HttpCompletionOption.ResponseHeadersRead);

        Assert.Equal(HttpStatusCode.TooManyRequests, (await rude.GetAsync("2")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await quiet.GetAsync("2")).StatusCode);
        await unread.Content.LoadIntoBufferAsync();
        await Wait.UntilAsync(async () => (await rude.GetAsync("2")).IsSuccessStatusCode);
    }

    [Fact]
    public async Task Hundreds_of_large_calls_of_one_user_take_turns_and_hold_up_no_other_user()
    {
        var (release, begun) = (new TaskCompletionSource(), 0);
        await using var server = Serve(async call =>
        {
            Interlocked.Increment(ref begun);
            await (call.Target == "/slow" ? release.Task : Task.CompletedTask);
            return new(200, default);
        });
        var port = await server.StartAsync();
        using var rude = ClientOf("rude", port);
        using var quiet = ClientOf("quiet", port);
        var body = new byte[40_000];

        var slow = Task.WhenAll(Enumerable.Range(0, 200).Select(_ => rude.PostAsync("slow", new ByteArrayContent(body))));
        await Wait.UntilAsync(() => Volatile.Read(ref begun) > 0);

        Assert.Equal(HttpStatusCode.OK, (await quiet.PostAsync("quick", new ByteArrayContent(body))).StatusCode);
        Assert.Equal(2, begun);
        release.SetResult();
        Assert.All(await slow, response => Assert.Equal(HttpStatusCode.OK, response.StatusCode));
    }

    [Fact]
    public async Task A_connection_beyond_the_limit_replaces_an_idle_connection_and_spares_a_running_request()
    {
        var (begun, release) = (new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously), new TaskCompletionSource());
        await using var server = Serve(async _ =>
        {
            await (begun.TrySetResult() ? release.Task : Task.CompletedTask);
            return new(200, default);
        });
        var (port, idle) = (await server.StartAsync(), new List<Socket>());
        using var client = ClientOf("user", port);
        var running = client.GetAsync("slow");
        await begun.Task;
        try
        {
            while (idle.Count < 1_023)
            {
                idle.Add(new(SocketType.Stream, ProtocolType.Tcp));
                await idle[^1].ConnectAsync(IPAddress.Loopback, port);
            }

            Assert.Equal(HttpStatusCode.OK, (await client.GetAsync("quick")).StatusCode);
            await Wait.UntilAsync(() => idle.Exists(IsClosed));
            Assert.Single(idle, IsClosed);
            Assert.False(running.IsCompleted);
        }
        finally
        {
            release.SetResult();
            idle.ForEach(socket => socket.Dispose());
        }

        Assert.Equal(HttpStatusCode.OK, (await running).StatusCode);

        static bool IsClosed(Socket socket) => socket.Poll(0, SelectMode.SelectRead);
    }

    [Fact]
    public async Task Oversized_bodies_and_headers_are_rejected()
    {
        await using var server = Serve(_ => Task.FromResult(new RegistryReply(200, default)));
        var port = await server.StartAsync();
        using var large = await BeginPostAsync(port, $"Content-Length: {RegistryCall.BodyBytesMax + 1}");
        Assert.StartsWith("HTTP/1.1 413", await large.ReadLineAsync(), StringComparison.Ordinal);
        using var verbose = await BeginPostAsync(port, $"Padding: {new string('a', RegistryCall.TargetLengthMax)}");
        Assert.StartsWith("HTTP/1.1 431", await verbose.ReadLineAsync(), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "Long")]
    public async Task A_stalled_upload_loses_its_turn_after_thirty_seconds()
    {
        await using var server = Serve(_ => Task.FromResult(new RegistryReply(200, default)));
        var port = await server.StartAsync();
        using var stalled = await BeginPostAsync(port, "Content-Length: 200000");
        await stalled.BaseStream.WriteAsync(new byte[100_000]);
        Assert.DoesNotContain("200", await stalled.ReadLineAsync().WaitAsync(Wait.DefaultTimeout), StringComparison.Ordinal);
        using var client = ClientOf("user", port);
        Assert.Equal(HttpStatusCode.OK, (await client.PostAsync("next", new ByteArrayContent(new byte[100_000]))).StatusCode);
    }

    /// <summary>Sends only the headers of a request, and returns the reader of its response.</summary>
    private static async Task<StreamReader> BeginPostAsync(int port, string header)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, port);
        var credentials = Convert.ToBase64String("user:secret"u8);
        await socket.SendAsync(
            Encoding.UTF8.GetBytes($"POST / HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {credentials}\r\n{header}\r\n\r\n")
        );
        return new(new NetworkStream(socket, ownsSocket: true));
    }

    private RegistryServer Serve(Func<RegistryCall, Task<RegistryReply>> serve) =>
        new(new(new("127.0.0.1", 0), this), () => false, new([]), (_, call) => serve(call));

    private static HttpClient ClientOf(string user, int port) =>
        new(new SocketsHttpHandler { UseProxy = false })
        {
            BaseAddress = new($"http://127.0.0.1:{port}/"),
            DefaultRequestHeaders =
            {
                Authorization = new AuthenticationHeaderValue("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user}:secret"))),
            },
        };
}
