using System.Net;
using System.Net.Http.Headers;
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
