using System.Buffers.Text;
using System.Collections.Concurrent;
using System.Collections.Specialized;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using System.Web;
using LogCluster.Http;
using LogCluster.Server.Http;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>A provider of OpenID Connect that checks its client strictly, and lies when a test says so.</summary>
internal sealed class TestProvider : IAsyncDisposable
{
    public const string Client = "web";
    public const string Secret = "s:e+c";

    private readonly HttpServer _server = new(new(new("127.0.0.1", 0), Login: null!), new(64, 8_192, 8_192), PageJson.Default);
    private readonly ConcurrentDictionary<string, NameValueCollection> _grants = new(StringComparer.Ordinal);

    public TestAuthority Authority { get; } = new();

    public string Issuer { get; private set; } = "";

    /// <summary>Fields that replace those of its tokens and of its description.</summary>
    public string Overrides { get; set; } = "{}";

    public string Algorithm { get; set; } = "RS256";

    public ConcurrentQueue<string> Calls { get; } = new();

    public async Task StartAsync()
    {
        _server.App.Run(async context => await context.Response.WriteAsync(await RespondAsync(context), context.RequestAborted));
        Issuer = $"http://127.0.0.1:{await _server.StartAsync()}";
    }

    /// <summary>Stands for the user who logs in on the provider's page.</summary>
    public (string Code, string State) Approve(string page)
    {
        var query = HttpUtility.ParseQueryString(new Uri(page).Query);
        Assert.Equal(
            ("code", Client, "S256", "groups openid"),
            (query["response_type"], query["client_id"], query["code_challenge_method"], query["scope"])
        );
        return (Grant(query), query["state"]!);
    }

    public void RevokeAll() => _grants.Clear();

    private string Grant(NameValueCollection query)
    {
        var code = $"{Guid.NewGuid()}";
        _grants[code] = query;
        return code;
    }

    private async Task<string> RespondAsync(HttpContext context)
    {
        Calls.Enqueue(context.Request.Path);
        if (context.Request.Path == "/keys")
            return Authority.KeySet;
        if (context.Request.Path == "/.well-known/openid-configuration")
            return Altered(
                new()
                {
                    ["issuer"] = Issuer,
                    ["authorization_endpoint"] = $"{Issuer}/page?tenant=1",
                    ["token_endpoint"] = $"{Issuer}/token",
                    ["jwks_uri"] = $"{Issuer}/keys",
                }
            );
        var form = await context.Request.ReadFormAsync(context.RequestAborted);
        var isRefresh = form["grant_type"] == "refresh_token";
        _grants.TryRemove($"{form[isRefresh ? "refresh_token" : "code"]}", out var query);
        var challenge = Base64Url.EncodeToString(SHA256.HashData(Encoding.UTF8.GetBytes($"{form["code_verifier"]}")));
        if (
            query is null
            || context.Request.Headers.Authorization != $"Basic {Convert.ToBase64String("web:s%3Ae%2Bc"u8)}"
            || !(isRefresh || (challenge == query["code_challenge"] && form["redirect_uri"] == query["redirect_uri"]))
        )
        {
            context.Response.StatusCode = StatusCodes.Status400BadRequest;
            return "{}";
        }

        var claims = Altered(
            new()
            {
                ["iss"] = Issuer,
                ["aud"] = Client,
                ["sub"] = "alice",
                ["preferred_username"] = "admin",
                ["exp"] = 4_000_000_000,
                ["nonce"] = query["nonce"],
            }
        );
        return $$"""{"id_token":"{{Authority.Token(claims, Algorithm)}}","refresh_token":"{{Grant(query)}}"}""";
    }

    private string Altered(JsonObject json)
    {
        foreach (var (name, value) in JsonNode.Parse(Overrides)!.AsObject())
            json[name] = value?.DeepClone();
        return json.ToJsonString();
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        Authority.Dispose();
    }
}
