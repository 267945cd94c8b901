using System.Text.Json;
using LogCluster.Networking;
using LogCluster.Security;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Server.Tests.Authentication;

[Trait("Category", "Slow")]
public sealed class OpenIdTests : IAsyncLifetime
{
    private static readonly OpenIdAttempt Mine = new("mine", "http://localhost/login");

    private readonly FakeTimeProvider _time = new(DateTimeOffset.FromUnixTimeSeconds(4_000_000_000 - 100));
    private readonly int _port = Ports.Free();
    private OpenIdClient _client = null!;

    private TestProvider Provider { get; } = new();

    public async Task InitializeAsync()
    {
        await Provider.StartAsync();
        _client = new(new(Provider.Issuer, TestProvider.Client, TestProvider.Secret, ["groups"]), _time);
    }

    public async Task DisposeAsync() => await Provider.DisposeAsync();

    [Theory]
    [InlineData("""{"nonce":"other"}""", "another login")]
    [InlineData("""{"nonce":null}""", "another login")]
    [InlineData("""{"aud":"other"}""", "another audience")]
    [InlineData("""{"aud":["web","other"],"azp":"other"}""", "another client")]
    [InlineData("""{"iss":"http://other"}""", "from another issuer")]
    [InlineData("""{"exp":1700000000}""", "has expired")]
    [InlineData("""{"sub":""}""", "lacks the claim sub")]
    [InlineData("{}", "no valid signature", "none")]
    [InlineData("{}", "no valid signature", "HS256")]
    [InlineData("""{"issuer":"http://other"}""", "reports another issuer")]
    [InlineData("""{"issuer":7}""", "not valid OpenID Connect JSON")]
    [InlineData("""{"authorization_endpoint":"javascript:alert(1)"}""", "no usable authorization_endpoint")]
    [InlineData("""{"jwks_uri":"file:///etc/passwd"}""", "no usable jwks_uri")]
    public async Task A_false_token_or_description_is_refused(string overrides, string reason, string algorithm = "RS256")
    {
        (Provider.Overrides, Provider.Algorithm) = (overrides, algorithm);
        Assert.Contains(reason, (await Assert.ThrowsAsync<LoginException>(LogInAsync)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_stolen_code_is_useless_in_another_browser()
    {
        var thief = Mine with { Secret = "other" };
        var (stolen, own) = (Provider.Approve(await _client.BeginAsync(Mine)), Provider.Approve(await _client.BeginAsync(thief)));

        await Assert.ThrowsAsync<LoginException>(() => _client.CompleteAsync(thief, stolen.Code, stolen.State));
        Assert.DoesNotContain("/token", Provider.Calls, StringComparer.Ordinal);
        var refusal = await Assert.ThrowsAsync<LoginException>(() => _client.CompleteAsync(thief, stolen.Code, own.State));
        Assert.Contains("400", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_login_is_renewed_once_for_all_tabs_and_ends_when_the_provider_has_revoked_it()
    {
        var grant = await LogInAsync();
        foreach (var expiry in (long[])[4_000_000_100, 4_000_000_200])
        {
            Provider.Overrides = $$"""{"exp":{{expiry}}}""";
            Provider.Calls.Clear();
            _time.Advance(TimeSpan.FromSeconds(110));
            Assert.All(await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => grant.KeepAliveAsync())), Assert.True);
            Assert.Equal("/token", Assert.Single(Provider.Calls));
        }

        Provider.RevokeAll();
        _time.Advance(TimeSpan.FromSeconds(79));
        Assert.True(await grant.KeepAliveAsync());
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.False(await grant.KeepAliveAsync());
    }

    [Fact]
    public async Task A_renewal_cannot_change_the_user()
    {
        var grant = await LogInAsync();
        Provider.Overrides = """{"exp":4000009000,"sub":"admin"}""";
        _time.Advance(TimeSpan.FromSeconds(100));
        Assert.False(await grant.KeepAliveAsync());
    }

    [Fact]
    public async Task The_console_calls_the_cluster_as_the_user_of_the_token()
    {
        await using var node = await StartNodeAsync(
            "sasl.enabled.mechanisms=OAUTHBEARER",
            $"sasl.oauthbearer.jwks.endpoint.url={Provider.Issuer}/keys",
            $"sasl.oauthbearer.expected.issuer={Provider.Issuer}",
            $"sasl.oauthbearer.expected.audience={TestProvider.Client}",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:admin;User:ANONYMOUS"
        );
        await UntilLoggedAsync(node, "The console listens");
        Assert.Empty(Provider.Calls);
        using var browser = new HttpClient { BaseAddress = new($"http://127.0.0.1:{_port}/api/") };
        await ExpectAsync(403, HttpMethod.Post, "session/openid");
        browser.DefaultRequestHeaders.Add("X-Requested-With", "test");
        await ExpectAsync(401, HttpMethod.Get, "topics");
        await ExpectAsync(400, HttpMethod.Post, "session", new { user = "admin", password = "" });

        var used = await EnterAsync();
        await ExpectAsync(403, HttpMethod.Put, "session/openid", used);
        await ExpectAsync(403, HttpMethod.Post, "topics", new { name = "orders" });
        await UntilLoggedAsync(node, "User:alice at 127.0.0.1 logged in");

        Provider.Overrides = """{"sub":"admin"}""";
        await EnterAsync();
        await ExpectAsync(200, HttpMethod.Post, "topics", new { name = "orders" });
        var settings = await ExpectAsync(200, HttpMethod.Get, "brokers/1/config");
        Assert.Contains("oidc.client.secret\",\"value\":null", settings, StringComparison.Ordinal);
        Assert.DoesNotMatch(@"eyJ\w{10}|s:e\+c", string.Concat(node.Lines));

        async Task<object> EnterAsync()
        {
            var page = JsonElement.Parse(await ExpectAsync(200, HttpMethod.Post, "session/openid"));
            var (code, state) = Provider.Approve(page.GetProperty("address").GetString()!);
            await ExpectAsync(200, HttpMethod.Put, "session/openid", new { code, state });
            return new { code, state };
        }

        async Task<string> ExpectAsync(int status, HttpMethod method, string path, object? body = null)
        {
            using var request = new HttpRequestMessage(method, path) { Content = body is null ? null : JsonContent.Create(body) };
            using var response = await browser.SendAsync(request);
            var text = await response.Content.ReadAsStringAsync();
            Assert.True(status == (int)response.StatusCode, $"{method} {path}: {response.StatusCode} {text}");
            return text;
        }
    }

    [Fact]
    public async Task Taking_the_name_of_another_user_ends_none_of_their_sessions()
    {
        await using var node = await StartNodeAsync($"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()}");
        await UntilLoggedAsync(node, "The console listens");
        using var first = await EnterAsync();
        Provider.Overrides = """{"sub":"mallory"}""";
        for (var i = 0; i < 17; i++)
            (await EnterAsync()).Dispose();
        using var topics = await first.GetAsync("topics");
        Assert.True(topics.IsSuccessStatusCode);
        await UntilLoggedAsync(node, "User:mallory at 127.0.0.1 logged in");

        async Task<HttpClient> EnterAsync()
        {
            var browser = new HttpClient { BaseAddress = new($"http://127.0.0.1:{_port}/api/") };
            browser.DefaultRequestHeaders.Add("X-Requested-With", "test");
            using var begun = await browser.PostAsync("session/openid", content: null);
            var page = JsonElement.Parse(await begun.Content.ReadAsStringAsync());
            var (code, state) = Provider.Approve(page.GetProperty("address").GetString()!);
            using var completed = await browser.PutAsJsonAsync("session/openid", new { code, state });
            Assert.True(completed.IsSuccessStatusCode);
            return browser;
        }
    }

    [Fact]
    public async Task Without_a_listener_for_tokens_the_console_does_not_lend_the_open_listener_of_the_nodes()
    {
        await using var node = await StartNodeAsync("sasl.enabled.mechanisms=SCRAM-SHA-512");
        await UntilLoggedAsync(node, "requires a listener with OAUTHBEARER");
    }

    private static Task UntilLoggedAsync(BrokerProcess node, string text) =>
        Wait.UntilAsync(() => node.Lines.Any(line => line.Contains(text, StringComparison.Ordinal)));

    private Task<BrokerProcess> StartNodeAsync(params string[] more) =>
        BrokerProcess.StartAsync([
            $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},SASL_PLAINTEXT://127.0.0.1:{Ports.Free()}",
            $"logcluster.console.listener=127.0.0.1:{_port}",
            $"logcluster.console.oidc.issuer={Provider.Issuer}",
            $"logcluster.console.oidc.client.id={TestProvider.Client}",
            $"logcluster.console.oidc.client.secret={TestProvider.Secret}",
            "logcluster.console.oidc.scopes=groups",
            .. more,
        ]);

    private async Task<OpenIdGrant> LogInAsync()
    {
        var (code, state) = Provider.Approve(await _client.BeginAsync(Mine));
        return await _client.CompleteAsync(Mine, code, state);
    }
}
