using System.Net;
using System.Text;
using LogCluster.Http;
using LogCluster.Server.Http;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace LogCluster.Server.Tests.Authentication;

[Trait("Category", "Slow")]
public sealed class OAuthTests : IDisposable
{
    private static readonly string[] Login = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER"];

    private readonly TestAuthority _ca = new();

    public void Dispose() => _ca.Dispose();

    private GuardedListener Listen(params string[] more) => new(["sasl.enabled.mechanisms=OAUTHBEARER", .. _ca.OAuth, .. more]);

    /// <summary>The user, or the reason in the log.</summary>
    private async Task<string> ShowAsync(GuardedListener server, string token)
    {
        var outcome = await server.TryAsync([.. Login, $"sasl.oauthbearer.token.endpoint.url=file://{_ca.Write("token", token)}"]);
        return outcome.StartsWith("User:", StringComparison.Ordinal) ? outcome : await server.NextRefusalAsync();
    }

    private string TokenWith(string part, string other) => _ca.Token(TestAuthority.Claims.Replace(part, other, StringComparison.Ordinal));

    [Fact]
    public async Task CVE_2026_33557_a_token_needs_the_signature_of_the_issuer()
    {
        using var forger = new TestAuthority();
        await using var server = Listen();
        var altered = string.Join('.', TokenWith("alice", "admin").Split('.')[..2].Append(_ca.Token().Split('.')[2]));
        foreach (var token in new[] { forger.Token(), _ca.Token(algorithm: "none"), _ca.Token(algorithm: "HS256"), altered })
            Assert.Contains("no valid signature", await ShowAsync(server, token), StringComparison.Ordinal);
        Assert.Equal("User:alice", await ShowAsync(server, _ca.Token()));
    }

    [Fact]
    public async Task CVE_2026_110985_and_CVE_2026_110952_issuer_and_audience_are_always_checked()
    {
        await using var server = Listen();
        Assert.Contains("another issuer", await ShowAsync(server, TokenWith("\"us", "\"them")), StringComparison.Ordinal);
        Assert.Contains("another issuer", await ShowAsync(server, TokenWith("iss", "x")), StringComparison.Ordinal);
        Assert.Contains("another audience", await ShowAsync(server, TokenWith("logs", "logs/")), StringComparison.Ordinal);
        Assert.Contains("another audience", await ShowAsync(server, TokenWith("aud", "x")), StringComparison.Ordinal);
        Assert.Throws<InvalidDataException>(() => Listen("sasl.oauthbearer.expected.issuer="));
        Assert.Throws<InvalidDataException>(() => Listen("sasl.oauthbearer.expected.audience="));
    }

    [Fact]
    public async Task A_token_needs_an_expiry_and_a_subject()
    {
        await using var server = Listen("sasl.oauthbearer.sub.claim.name=mail", "sasl.oauthbearer.clock.skew.seconds=300");
        var now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        Assert.Equal("User:a@b", await ShowAsync(server, TokenWith("4000000000", $"{now - 100}")));
        Assert.Contains("has expired", await ShowAsync(server, TokenWith("4000000000", $"{now - 400}")), StringComparison.Ordinal);
        Assert.Contains("never expires", await ShowAsync(server, TokenWith("exp", "x")), StringComparison.Ordinal);
        Assert.Contains("lacks the claim mail", await ShowAsync(server, TokenWith("mail", "x")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Keys_are_read_again_and_outlive_an_outage()
    {
        using var next = new TestAuthority();
        await using var server = Listen("sasl.oauthbearer.jwks.endpoint.refresh.ms=1000");
        foreach (var (keys, issuer) in new[] { (_ca.KeySet, _ca), ("broken", _ca), (next.KeySet, next) })
        {
            _ca.Write("keys.json", keys);
            server.Time.Advance(TimeSpan.FromSeconds(1));
            Assert.Equal("User:alice", await ShowAsync(server, issuer.Token()));
        }

        Assert.Contains("no valid signature", await ShowAsync(server, _ca.Token()), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Token_and_keys_can_come_from_a_provider()
    {
        var url = $"http://127.0.0.1:{Ports.Free()}/";
        using var provider = new HttpListener { Prefixes = { url } };
        provider.Start();
        await using var server = Listen($"sasl.oauthbearer.jwks.endpoint.url={url}");
        var login = server.TryAsync([
            .. Login,
            $"sasl.oauthbearer.token.endpoint.url={url}",
            "sasl.oauthbearer.client.credentials.client.id=a",
            "sasl.oauthbearer.client.credentials.client.secret=b",
            "sasl.oauthbearer.scope=all",
        ]);
        var asked = await provider.GetContextAsync().WaitAsync(Wait.DefaultTimeout);
        using var form = new StreamReader(asked.Request.InputStream);
        Assert.Equal(
            ("Basic YTpi", "grant_type=client_credentials&scope=all"),
            (asked.Request.Headers["Authorization"], await form.ReadToEndAsync())
        );
        asked.Response.Close(Encoding.UTF8.GetBytes($$"""{"access_token":"{{_ca.Token()}}","expires_in":60}"""), willBlock: true);
        (await provider.GetContextAsync().WaitAsync(Wait.DefaultTimeout)).Response.Close(
            Encoding.UTF8.GetBytes(_ca.KeySet),
            willBlock: true
        );
        Assert.Equal("User:alice", await login);
    }

    [Fact]
    public async Task A_known_key_does_not_wait_for_the_search_for_an_unknown_one()
    {
        var url = $"http://127.0.0.1:{Ports.Free()}/";
        using var provider = new HttpListener { Prefixes = { url } };
        provider.Start();
        await using var server = Listen($"sasl.oauthbearer.jwks.endpoint.url={url}");
        var keys = Encoding.UTF8.GetBytes(_ca.KeySet);
        var first = ShowAsync(server, _ca.Token());
        (await provider.GetContextAsync().WaitAsync(Wait.DefaultTimeout)).Response.Close(keys, willBlock: true);
        Assert.Equal("User:alice", await first);
        server.Time.Advance(TimeSpan.FromSeconds(5));
        using var forger = new TestAuthority();
        var stranger = ShowAsync(server, forger.Token(keyId: "unknown"));
        var hanging = await provider.GetContextAsync().WaitAsync(Wait.DefaultTimeout);
        Assert.Equal("User:alice", await ShowAsync(server, _ca.Token()));
        hanging.Response.Close(keys, willBlock: true);
        // Had alice waited for the end of the reading, the reason would be its timeout.
        Assert.Contains("no valid signature", await stranger, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData("null")]
    [InlineData("""{"error":"maintenance"}""")]
    [InlineData("""{"keys":[]}""")]
    [InlineData("""{"keys":[null]}""")]
    [InlineData("""{"keys":[{"kty":"RSA","kid":"k"}]}""")]
    [InlineData("""{"keys":[{"kty":"oct","kid":"k","k":"AAAA"}]}""")]
    public async Task A_response_without_usable_keys_drops_none(string response)
    {
        await using var server = Listen("sasl.oauthbearer.jwks.endpoint.refresh.ms=1000");
        Assert.Equal("User:alice", await ShowAsync(server, _ca.Token()));
        _ca.Write("keys.json", response);
        server.Time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal("User:alice", await ShowAsync(server, _ca.Token()));
    }

    [Fact]
    public async Task A_provider_is_trusted_by_the_store_in_the_JAAS_options_and_not_by_that_of_the_listener()
    {
        var own = GuardedListener.Settings(_ca.Store("provider", _ca.Issue("CN=provider")));
        var tls = new HttpsConnections(new(new(own, TimeProvider.System), own, clientAuth: null), (_, _) => { });
        await using var provider = new HttpServer(new(new("127.0.0.1", 0), Login: null!, tls), new(8, 4_096, 0), PageJson.Default);
        provider.App.Run(context => context.Response.WriteAsync(_ca.KeySet, context.RequestAborted));
        var url = $"sasl.oauthbearer.jwks.endpoint.url=https://127.0.0.1:{await provider.StartAsync()}/";
        await using var trusting = Listen(url, $"{GuardedListener.Jaas} {_ca.Trust};");
        Assert.Equal("User:alice", await ShowAsync(trusting, _ca.Token()));
        await using var other = Listen(url, _ca.Trust);
        Assert.Contains("certificate", await ShowAsync(other, _ca.Token()), StringComparison.Ordinal);
    }
}
