using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;

namespace LogCluster.Server.Tests.CloudStores;

/// <summary>
/// Runs a node with each kind of Azure credentials, against Azurite and a stub of Microsoft Entra ID. The node gets an empty environment,
/// in which the identity endpoints are on loopback, and a proxy receives any other request. These tests matter most on the native binary.
/// </summary>
[Trait("Category", "Slow")]
public sealed class AzureCredentialTests(AzureCredentialTests.Azure azure) : IClassFixture<AzureCredentialTests.Azure>
{
    private const string ClientId = "11111111-1111-1111-1111-111111111111";
    private const string Workload = "AZURE_TENANT_ID=tenant AZURE_FEDERATED_TOKEN_FILE={token}";

    [AzuriteTheory]
    [InlineData("AZURE_STORAGE_CONNECTION_STRING={connection}", null)]
    [InlineData("AZURE_STORAGE_SAS_TOKEN=?{sas}", null)]
    [InlineData("", "managed:")]
    [InlineData($"AZURE_CLIENT_ID={ClientId}", $"managed:{ClientId}")]
    [InlineData($"{Workload} AZURE_CLIENT_ID={ClientId}", $"workload:{ClientId}")]
    public async Task A_node_and_logctl_use_the_credentials_of_their_environment(string variables, string? identity)
    {
        var (launcher, address) = (azure.LauncherOf(variables), $"{AzuriteProcess.Address}/{Guid.NewGuid()}");
        azure.LastIdentity = null;
        await using var node = BrokerProcess.CreateThrough(launcher);
        await node.StartAgainAsync();

        await new Tool(Executables.Logctl, "-b", node.Bootstrap, "topics", "create", "orders").RunAsync();
        await new Tool(Executables.Logctl, "-b", node.Bootstrap, "backup", "start", address).RunAsync();
        await new Tool(Executables.Logctl, "-b", node.Bootstrap, "backup", "now").RunAsync();
        var verified = await new Tool(launcher[0], [.. launcher[1..], Executables.Logctl, "backup", "verify", address]).OutputAsync();

        Assert.Contains("orders", verified, StringComparison.Ordinal);
        Assert.Equal(identity, azure.LastIdentity);
        Assert.False(azure.HasOutsideRequests);
    }

    [AzuriteTheory]
    [InlineData("AZURE_STORAGE_SAS_TOKEN={expired}", "responded with AuthorizationFailure (403)")]
    [InlineData($"{Workload} AZURE_CLIENT_ID=unknown", "No matching federated identity")]
    [InlineData(Workload, "the Azure credentials for azure://tests/segments cannot be loaded")]
    [InlineData($"{Workload}-missing AZURE_CLIENT_ID={ClientId}", "token-missing")]
    [InlineData("AZURE_STORAGE_SERVICE_ENDPOINT=http://127.0.0.1:1/tests", "AZURE_STORAGE_SERVICE_ENDPOINT must be an HTTPS URL")]
    public async Task Health_reports_unusable_credentials_without_trying_other_ones(string variables, string cause)
    {
        azure.LastIdentity = null;
        var setting = $"logcluster.remote.log.storage.url={AzuriteProcess.Address}";
        await using var node = BrokerProcess.CreateThrough(azure.LauncherOf(variables), setting);
        await node.StartAgainAsync();

        var (_, output, _) = await Wait.ForAsync(
            () => new Tool(Executables.Logctl, "-b", node.Bootstrap, "health").TryAsync(),
            health => health.ExitCode == 1 && health.Output.Contains("azure://", StringComparison.Ordinal)
        );

        Assert.Contains(cause, output, StringComparison.Ordinal);
        Assert.DoesNotContain([output, .. node.Lines], line => line.Contains("sig=", StringComparison.Ordinal));
        Assert.Null(azure.LastIdentity);
        Assert.False(azure.HasOutsideRequests);
    }

    /// <summary>Azurite with TLS, and the token endpoints of managed identity and workload identity.</summary>
    public sealed class Azure : IAsyncLifetime, IDisposable
    {
        private const string Proof = "proof-of-tests";
        private const string Claims = """
            {"iss":"https://sts.windows.net/tenant/","aud":"https://storage.azure.com","iat":1700000000,"nbf":1700000000,"exp":4000000000}
            """;

        private readonly TestAuthority _authority = new();
        private readonly TcpListener _proxy = new(IPAddress.Loopback, Ports.Free());
        private readonly int _port = Ports.Free();
        private AzuriteProcess? _azurite;
        private WebApplication? _entra;

        /// <summary>The kind and the client id of the last identity that received a token.</summary>
        public string? LastIdentity { get; set; }

        public bool HasOutsideRequests => _proxy.Pending();

        public async Task InitializeAsync()
        {
            if (AzuriteProcess.Missing is not null)
                return;
            _proxy.Start();
            _azurite = await AzuriteProcess.StartAsync(_authority);
            var builder = WebApplication.CreateSlimBuilder();
            builder.Logging.ClearProviders();
            builder.WebHost.ConfigureKestrel(kestrel =>
                kestrel.Listen(IPAddress.Loopback, _port, listener => listener.UseHttps(_authority.Issue("CN=entra")))
            );
            _entra = builder.Build();
            _entra.Run(IssueTokenAsync);
            await _entra.StartAsync();
        }

        public string[] LauncherOf(string variables) =>
            [
                "env",
                "--ignore-environment",
                $"DOTNET_ROOT={Environment.GetEnvironmentVariable("DOTNET_ROOT")}",
                $"SSL_CERT_FILE={_authority.PathOf("ca.crt")}",
                $"ALL_PROXY=http://{_proxy.LocalEndpoint}",
                "NO_PROXY=127.0.0.1",
                $"AZURE_STORAGE_SERVICE_ENDPOINT={_azurite!.Endpoint}",
                $"AZURE_AUTHORITY_HOST=https://127.0.0.1:{_port}/",
                $"IDENTITY_ENDPOINT=https://127.0.0.1:{_port}/managed",
                $"IDENTITY_HEADER={Proof}",
                .. variables
                    .Replace("{connection}", _azurite.ConnectionString, StringComparison.Ordinal)
                    .Replace("{sas}", _azurite.Sas(), StringComparison.Ordinal)
                    .Replace("{expired}", _azurite.Sas(expiry: "2020-01-01"), StringComparison.Ordinal)
                    .Replace("{token}", _authority.Write("token", Proof), StringComparison.Ordinal)
                    .Split(' ', StringSplitOptions.RemoveEmptyEntries),
            ];

        private async Task IssueTokenAsync(HttpContext call)
        {
            var form = call.Request.HasFormContentType ? await call.Request.ReadFormAsync() : FormCollection.Empty;
            var identity = call.Request.Path.Value switch
            {
                "/managed" when call.Request.Headers["X-IDENTITY-HEADER"] == Proof => $"managed:{call.Request.Query["client_id"]}",
                "/tenant/oauth2/v2.0/token" when form["client_assertion"] == Proof && form["client_id"] == ClientId =>
                    $"workload:{ClientId}",
                _ => null,
            };
            LastIdentity = identity;
            (call.Response.StatusCode, call.Response.ContentType) = (identity is null ? 400 : 200, "application/json");
            var (token, expiresOn) = (_authority.Token(Claims), DateTimeOffset.UtcNow.AddHours(1).ToUnixTimeSeconds());
            await call.Response.WriteAsync(
                identity is null
                    ? """{"error":"invalid_request","error_description":"AADSTS70021: No matching federated identity record found."}"""
                    : $$"""{"access_token":"{{token}}","token_type":"Bearer","expires_in":3600,"expires_on":"{{expiresOn}}"}"""
            );
        }

        public async Task DisposeAsync() => await (_entra?.DisposeAsync() ?? default);

        public void Dispose()
        {
            _azurite?.Dispose();
            _proxy.Dispose();
            _authority.Dispose();
        }
    }
}
