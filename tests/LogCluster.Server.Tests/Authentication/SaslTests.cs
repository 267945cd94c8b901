using System.Net.Sockets;
using System.Text;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Security.Sasl;

namespace LogCluster.Server.Tests.Authentication;

public sealed class SaslTests : IAsyncLifetime
{
    private const string Refused = "Authentication failed: the credentials are not valid.";

    private GuardedListener Server { get; } =
        new(
            "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            $"{GuardedListener.Jaas} user_alice=\"secret\" user_admin='a \\'b;';",
            "connections.max.reauth.ms=100000"
        );

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync() => await Server.DisposeAsync();

    private static string[] Login(string mechanism, string user = "alice", string password = "secret", bool isToken = false) =>
        [
            "security.protocol=SASL_PLAINTEXT",
            $"sasl.mechanism={mechanism}",
            $"{GuardedListener.Jaas} username=\"{user}\" password=\"{password}\" tokenauth={isToken};",
        ];

    private static async Task<ErrorCode> SayAsync(BrokerClient client, string mechanism, string message)
    {
        using var offer = await client.SendAsync(new SaslHandshakeRequest { Mechanism = mechanism }, 1, Wait.DefaultTimeout);
        if (offer.Body.ErrorCode != ErrorCode.None)
            return offer.Body.ErrorCode;
        using var response = await client.SendAsync(
            new SaslAuthenticateRequest { AuthBytes = Encoding.UTF8.GetBytes(message) },
            2,
            Wait.DefaultTimeout
        );
        return response.Body.ErrorCode;
    }

    [Theory]
    [InlineData("PLAIN", "admin", "a 'b;")]
    [InlineData("SCRAM-SHA-256", "a=2C,ü", "secret")]
    [InlineData("SCRAM-SHA-512", "alice", "secret")]
    public async Task Only_the_log_tells_a_wrong_password_from_an_unknown_user(string mechanism, string user, string password)
    {
        Assert.Equal($"User:{user}", await Server.TryAsync(Login(mechanism, user, password)));
        Assert.Contains(Refused, await Server.TryAsync(Login(mechanism, user, "guess")), StringComparison.Ordinal);
        Assert.Equal($"{mechanism}: The password of {user} is wrong.", await Server.NextRefusalAsync());
        Assert.Contains(Refused, await Server.TryAsync(Login(mechanism, "nobody", password)), StringComparison.Ordinal);
        Assert.Equal($"{mechanism}: The user or token is unknown.", await Server.NextRefusalAsync());
    }

    [Fact]
    public async Task The_salt_of_an_unknown_user_varies_as_a_real_one_does()
    {
        var salt = await SaltAsync(ScramMechanism.Sha256);
        Assert.Equal(salt, await SaltAsync(ScramMechanism.Sha256));
        Assert.NotEqual(salt, await SaltAsync(ScramMechanism.Sha512), StringComparer.Ordinal);
        Assert.NotEqual(salt, await SaltAsync(ScramMechanism.Sha256, ",tokenauth=true"), StringComparer.Ordinal);

        async Task<string> SaltAsync(ScramMechanism mechanism, string extension = "") =>
            (await new ScramServer(mechanism, Server).RespondAsync($"n,,n=nobody,r=abc{extension}")).Answer.Split(',')[1];
    }

    [Fact]
    public async Task A_login_that_is_abandoned_before_its_turn_never_runs()
    {
        using var aborted = new CancellationTokenSource();
        var slow = new TaskCompletionSource<bool>();
        var first = LoginThreads.TakeTurnAsync(() => slow.Task, CancellationToken.None);
        var second = LoginThreads.TakeTurnAsync(() => Task.FromResult(true), aborted.Token);
        await aborted.CancelAsync();
        var fault = await Record.ExceptionAsync(() => second);
        slow.SetResult(true);
        Assert.True(await first);
        Assert.True(fault is OperationCanceledException);
    }

    [Fact]
    public async Task No_request_passes_before_or_within_a_login()
    {
        Assert.Contains("closed the connection", await Server.TryAsync(), StringComparison.Ordinal);
        using var client = await Server.ConnectAsync();
        Assert.Equal(ErrorCode.None, await SayAsync(client, "SCRAM-SHA-256", "n,,n=alice,r=abc"));
        await Assert.ThrowsAsync<IOException>(() => GuardedListener.AskAsync(client));
    }

    [Theory]
    [InlineData("PLAIN", "admin\0alice\0secret")]
    [InlineData("PLAIN", "\0alice\0secret\0admin")]
    [InlineData("SCRAM-SHA-256", "n,a=admin,n=alice,r=abc")]
    public async Task CVE_2017_12610_a_crafted_message_does_not_make_another_user(string mechanism, string message)
    {
        using var client = await Server.ConnectAsync();
        Assert.Equal(ErrorCode.SaslAuthenticationFailed, await SayAsync(client, mechanism, message));
        await client.Closed.WaitAsync(Wait.DefaultTimeout);
    }

    [Theory]
    [InlineData("*", true)]
    [InlineData("abc*", true)]
    [InlineData("abcabc*", false)]
    [InlineData("x*", false)]
    [InlineData("*x", false)]
    [InlineData("abc", false)]
    public async Task CVE_2024_56128_a_valid_proof_counts_only_with_the_fresh_nonce(string form, bool isAccepted)
    {
        var scram = ScramMechanism.Sha256;
        var challenge = (SaslStep.Challenge)await new ScramServer(scram, Server).RespondAsync("n,,n=alice,r=abc");
        var parts = challenge.Answer.Split(',');
        var key = scram.ClientKey(scram.SaltPassword("secret", Convert.FromBase64String(parts[1][2..]), 4096));
        var last = $"c=biws,r={form.Replace("*", parts[0][2..], StringComparison.Ordinal)}";
        var signature = scram.Hmac(scram.Hash(key), Encoding.UTF8.GetBytes($"n=alice,r=abc,{challenge.Answer},{last}"));
        var proof = Convert.ToBase64String(key.Zip(signature, (a, b) => (byte)(a ^ b)).ToArray());
        var refusal = await Record.ExceptionAsync(() => challenge.Next($"{last},p={proof}"));
        Assert.Equal(isAccepted ? null : "The nonce does not match this authentication exchange.", refusal?.Message);
    }

    /// <summary>Nanoseconds cannot be measured on a shared machine, so this reads the code.</summary>
    [Theory]
    [InlineData("PlainServer", @"FixedTimeEquals\(\s*DigestOf\(password\)")]
    [InlineData("ScramServer", @"FixedTimeEquals\(\s*mechanism.Hash\(clientKey\)")]
    public void CVE_2021_38153_secrets_are_compared_as_digests_in_fixed_time(string type, string comparison)
    {
        var code = File.ReadAllText(Path.Combine(Repository.Root, $"src/foundations/LogCluster.Security/Sasl/{type}.cs"));
        Assert.Matches(comparison, code);
        Assert.DoesNotMatch(@"SequenceEqual|\.Equals\(|(password|proof) [=!]=|[=!]= (password|proof)", code);
    }

    [Fact]
    public async Task CVE_2022_34917_strangers_get_little_memory_and_not_for_long()
    {
        var strangers = Enumerable.Range(0, 40).Select(_ => new TcpClient(Server.Address.Host, Server.Address.Port)).ToList();
        foreach (var stranger in strangers)
            await stranger.GetStream().WriteAsync(new byte[] { 0, 8, 0, (byte)(stranger == strangers[0] ? 1 : 0) });
        await AssertClosedAsync(strangers[0]);
        Assert.Equal("User:alice", await Server.TryAsync(Login("PLAIN")));
        Assert.InRange(Server.LoginBudget.UsedBytes, 1, Server.LoginBudget.LimitBytes);
        Assert.Equal(0, Server.Limits.RequestBudget.UsedBytes);
        Server.Time.Advance(TimeSpan.FromSeconds(11));
        await Task.WhenAll(strangers.Select(AssertClosedAsync));
        strangers.ForEach(stranger => stranger.Dispose());

        static async Task AssertClosedAsync(TcpClient client)
        {
            try
            {
                Assert.Equal(0, await client.Client.ReceiveAsync(new byte[1]).WaitAsync(Wait.DefaultTimeout));
            }
            catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionReset)
            {
                // TCP resets a connection that the server closes before it has read the frame size.
            }
        }
    }

    [Fact]
    public async Task A_client_logs_in_again_until_its_password_is_changed()
    {
        using var client = await Server.ConnectAsync(Login("SCRAM-SHA-512"));
        for (var i = 0; i < 3; i++)
        {
            Server.Time.Advance(TimeSpan.FromSeconds(90));
            Assert.All(await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => GuardedListener.AskAsync(client))), user =>
                Assert.Equal("User:alice", user)
            );
        }

        Server.Password = "changed";
        Server.Time.Advance(TimeSpan.FromSeconds(90));
        await Assert.ThrowsAnyAsync<IOException>(() => GuardedListener.AskAsync(client));
        await Assert.ThrowsAsync<LoginException>(() => Server.ConnectAsync(Login("SCRAM-SHA-512")));
    }

    [Fact]
    public async Task A_session_ends_and_keeps_its_user_and_mechanism()
    {
        using var first = await Server.ConnectAsync(Login("PLAIN"));
        Assert.Equal(ErrorCode.SaslAuthenticationFailed, await SayAsync(first, "PLAIN", "\0admin\0a 'b;"));
        using var second = await Server.ConnectAsync(Login("SCRAM-SHA-256"));
        Assert.Equal(ErrorCode.UnsupportedSaslMechanism, await SayAsync(second, "PLAIN", "\0alice\0secret"));
        using var idle = await Server.ConnectAsync();
        Assert.Equal(ErrorCode.None, await SayAsync(idle, "PLAIN", "alice\0alice\0secret"));
        Server.Time.Advance(TimeSpan.FromSeconds(100));
        await Assert.ThrowsAsync<IOException>(() => GuardedListener.AskAsync(idle));
    }

    [Fact]
    public async Task A_delegation_token_stands_for_its_owner_until_it_expires()
    {
        Assert.Equal("User:owner by token", await Server.TryAsync(Login("SCRAM-SHA-256", "token", isToken: true)));
        Assert.Contains(Refused, await Server.TryAsync(Login("SCRAM-SHA-256", "token")), StringComparison.Ordinal);
        Server.Time.Advance(TimeSpan.FromSeconds(60));
        Assert.Contains(Refused, await Server.TryAsync(Login("SCRAM-SHA-256", "token", isToken: true)), StringComparison.Ordinal);
    }

    [Fact]
    public Task A_client_notices_a_server_that_does_not_know_its_password() =>
        Assert.ThrowsAsync<LoginException>(() =>
            new ScramClient(ScramMechanism.Sha256, "alice", "secret").RunAsync(message =>
                Task.FromResult(message[0] == 'n' ? $"{message.Split(',')[^1]}x,s=AAAA,i=4096" : "v=AAAA")
            )
        );

    [Theory]
    [InlineData("//user_x=y user_old=gone\n")]
    [InlineData("/*user_x=y\n user_old=gone it's over */")]
    public void A_user_in_a_comment_cannot_log_in(string comment)
    {
        var server = new PlainServer(GuardedListener.Settings($"{GuardedListener.Jaas} {comment} user_a=\"//b/*c*/\"; // end"));
        Assert.False(server.Accepts("old", "gone"));
        Assert.True(server.Accepts("a", "//b/*c*/"));
    }

    [Theory]
    [InlineData("PLAIN")]
    [InlineData("SCRAM-SHA-256")]
    public async Task A_guesser_is_cut_off_without_learning_that_a_guess_was_right(string mechanism)
    {
        for (var guess = 0; guess < 10; guess++)
            Assert.EndsWith(Refused, await Server.TryAsync(Login(mechanism, password: $"{guess}")), StringComparison.Ordinal);
        for (var guess = 0; guess < 10; guess++)
            Assert.False(Server.Guesses.TryWaitAsync("127.0.0.1", "alice", isWrong: true).IsCompleted);
        var outcome = await Server.TryAsync(Login(mechanism, password: "wrong"));
        Assert.DoesNotContain(Refused, outcome, StringComparison.Ordinal);
        Assert.Equal(outcome, await Server.TryAsync(Login(mechanism)));
        Assert.Equal("User:anna", await Server.TryAsync(Login("SCRAM-SHA-256", "anna")));
        Server.Time.Advance(TimeSpan.FromSeconds(6));
        Assert.Equal("User:alice", await Server.TryAsync(Login(mechanism)));
    }

    [Theory]
    [InlineData("PLAIN")]
    [InlineData("SCRAM-SHA-256")]
    [InlineData("SCRAM-SHA-512")]
    public async Task Guesses_at_unknown_names_lock_out_no_user_and_reveal_none(string mechanism)
    {
        for (var guess = 0; guess < 16; guess++)
            Assert.EndsWith(Refused, await Server.TryAsync(Login(mechanism, $"stranger{guess}")), StringComparison.Ordinal);
        for (var guess = 0; guess < 10; guess++)
            _ = Server.Guesses.TryWaitAsync("127.0.0.1", "stranger", isWrong: true, isKnown: false);
        Assert.Equal("User:alice", await Server.TryAsync(Login(mechanism)));
        Assert.DoesNotContain(Refused, await Server.TryAsync(Login(mechanism, "stranger")), StringComparison.Ordinal);
        Assert.DoesNotContain(Refused, await Server.TryAsync(Login(mechanism, password: "typo")), StringComparison.Ordinal);
        Assert.Equal("User:alice", await Server.TryAsync(Login(mechanism)));
    }

    [Fact]
    public async Task A_deleted_token_loses_its_connections()
    {
        using var client = await Server.ConnectAsync(Login("SCRAM-SHA-256", "token", isToken: true));
        Server.TokenId = null;
        Server.Time.Advance(TimeSpan.FromSeconds(1));
        await Assert.ThrowsAnyAsync<IOException>(() => GuardedListener.AskAsync(client));
    }

    [Fact]
    public async Task A_login_that_was_held_back_does_not_outlast_its_password()
    {
        SaslResponder next = new ScramServer(ScramMechanism.Sha256, Server).RespondAsync;
        var login = new ScramClient(ScramMechanism.Sha256, "alice", "secret", isToken: false).RunAsync(async message =>
        {
            var step = await next(message);
            (next, Server.Password) = ((step as SaslStep.Challenge)?.Next ?? next, "changed");
            return step.Answer;
        });
        Assert.Equal("The password of alice is wrong.", (await Assert.ThrowsAsync<LoginException>(() => login)).Message);
    }
}
