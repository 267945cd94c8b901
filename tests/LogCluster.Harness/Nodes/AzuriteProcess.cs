using System.Security.Cryptography;
using System.Text;
using Xunit;

namespace LogCluster.Harness.Nodes;

/// <summary>
/// Azurite, Microsoft's emulator of Azure Blob Storage, with one account and one container on loopback. It stores its blobs in memory.
/// Disposing kills it.
/// </summary>
public sealed class AzuriteProcess : IDisposable
{
    public const string Account = "tests";
    public const string Container = "segments";

    /// <summary>An address for tiered storage or a backup in this container.</summary>
    public const string Address = $"azure://{Account}/{Container}/cluster";

    private static readonly string Script = Path.Combine(Repository.Root, "tests/setup/azurite/node_modules/.bin/azurite-blob");

    private readonly byte[] _key = RandomNumberGenerator.GetBytes(32);
    private readonly NodeProcess _process;

    private AzuriteProcess(TestAuthority? authority)
    {
        var port = Ports.Free();
        Endpoint = $"{(authority is null ? "http" : "https")}://127.0.0.1:{port}/{Account}";
        authority?.Store("azurite", authority.Issue("CN=azurite"));
        string[] tls = authority is null
            ? []
            : ["--oauth", "basic", "--cert", authority.PathOf("azurite/tls.crt"), "--key", authority.PathOf("azurite/tls.key")];
        string[] options = [.. $"--blobHost 127.0.0.1 --blobPort {port} --inMemoryPersistence --disableTelemetry --silent".Split(' ')];
        _process = new NodeProcess(["env", $"AZURITE_ACCOUNTS={Account}:{Convert.ToBase64String(_key)}", Script, .. options, .. tls]);
    }

    /// <summary>The reason why it cannot run; null if it can.</summary>
    public static string? Missing => File.Exists(Script) ? null : "Azurite was not found; run make setup-test.";

    public string Endpoint { get; }

    public string ConnectionString => $"AccountName={Account};AccountKey={Convert.ToBase64String(_key)};BlobEndpoint={Endpoint}";

    /// <summary>The beginning of a command that gives a node the connection string.</summary>
    public string[] WithCredentials => ["env", $"AZURE_STORAGE_CONNECTION_STRING={ConnectionString}"];

    /// <param name="authority">If not null, Azurite uses TLS with a certificate of this authority, and also accepts OAuth tokens.</param>
    public static async Task<AzuriteProcess> StartAsync(TestAuthority? authority = null)
    {
        var azurite = new AzuriteProcess(authority);
        try
        {
            string[] options = [.. "--silent --show-error --fail --noproxy * --request PUT --header Content-Length:0".Split(' ')];
            string[] trust = authority is null ? [] : ["--cacert", authority.PathOf("ca.crt")];
            var create = new Tool("curl", [.. options, .. trust, $"{azurite.Endpoint}/{Container}?restype=container&{azurite.Sas()}"]);
            await Wait.RetryAsync(() => create.RunAsync(), e => e is InvalidOperationException, Wait.LongTimeout);
            return azurite;
        }
        catch
        {
            azurite.Dispose();
            throw;
        }
    }

    /// <summary>Creates an account SAS token for the Blob service.</summary>
    public string Sas(string permissions = "rwdlc", string expiry = "2099-01-01")
    {
        const string Version = "2020-12-06";
        var signature = HMACSHA256.HashData(
            _key,
            Encoding.UTF8.GetBytes($"{Account}\n{permissions}\nb\nco\n\n{expiry}\n\n\n{Version}\n\n")
        );
        return $"sv={Version}&ss=b&srt=co&sp={permissions}&se={expiry}&sig={Uri.EscapeDataString(Convert.ToBase64String(signature))}";
    }

    public void Dispose() => _process.Dispose();
}

/// <summary>A test that starts Azurite. It is skipped if that is not installed.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class AzuriteFactAttribute : FactAttribute
{
    public AzuriteFactAttribute() => Skip = AzuriteProcess.Missing;
}

/// <inheritdoc cref="AzuriteFactAttribute"/>
[AttributeUsage(AttributeTargets.Method)]
public sealed class AzuriteTheoryAttribute : TheoryAttribute
{
    public AzuriteTheoryAttribute() => Skip = AzuriteProcess.Missing;
}
