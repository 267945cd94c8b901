using System.CommandLine;
using System.Text;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Output;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Security;
using LogCluster.Security.Sasl;
using LogCluster.Security.Settings;
using LogCluster.Security.Tls;

namespace LogCluster.Cli.Commands.Common;

/// <summary>The bootstrap addresses and credentials of the cluster that a command connects to.</summary>
/// <param name="ClientFile">The path of a Kafka <c>--command-config</c> properties file; null if there is none.</param>
internal sealed record ClusterTarget(IReadOnlyList<PeerAddress> Addresses, string? ClientFile = null)
{
    private static readonly TimeSpan ProbeTimeMax = TimeSpan.FromSeconds(10);

    /// <summary>The URL of an external schema registry; null or empty to use the cluster's registry.</summary>
    public string? RegistryUrl { get; private init; }

    /// <summary>The environment variable or context that supplied the addresses; null for <c>--bootstrap</c> and the default.</summary>
    public string? Origin { get; init; }

    private SaslLogin? Login { get; init; }

    /// <summary>The entries of <see cref="ClientFile"/>, which is read only once, because it may be a pipe.</summary>
    private List<(int Line, string Key, string Value)> ClientProperties { get; init; } = [];

    /// <summary>
    /// Determines the target cluster from the command line. A context's client properties apply only with its own addresses, so its
    /// password reaches no other cluster.
    /// </summary>
    public static ClusterTarget Of(ParseResult parsed, CommonOptions common, bool mayPrompt = true)
    {
        var context = parsed.GetValue(common.Context);
        var named = Bootstrap.Resolve(parsed.GetValue(common.Bootstrap), context);
        var variable =
            context is not null && named?.ClientFile is not null
                ? null
                : Environment.GetEnvironmentVariable(CommonOptions.ClientFileVariable);
        var file = (parsed.GetValue(common.ClientFile) ?? variable) is { Length: > 0 } given ? given : named?.ClientFile;
        var target = (named ?? new([new PeerAddress("localhost", Bootstrap.DefaultPort)])) with
        {
            ClientFile = file,
            ClientProperties = file is null ? [] : Explained(file, () => PropertiesFile.Parse(TextFile.ReadLines(file)).ToList()),
            Login = common.Login.Read(parsed, mayPrompt),
            RegistryUrl = parsed.GetValue(common.Registry) ?? Environment.GetEnvironmentVariable(HttpRegistry.Variable),
        };
        // A context that was saved with this file overrides its addresses. RequireOneClusterAsync checks --bootstrap.
        var isOverridden = named is { Origin: null } || file == named?.ClientFile;
        return isOverridden ? target : target.WithAddressesOfClientFile();
    }

    /// <summary>
    /// Rejects a <c>--bootstrap</c> that contradicts the client file. Different addresses are accepted if both lead to the same cluster.
    /// </summary>
    public async Task RequireOneClusterAsync(TimeSpan timeout)
    {
        if (AddressesOfClientFile() is not { } others || Addresses.Intersect(others).Any())
            return;
        // If --bootstrap does not respond, the command itself explains why.
        if (await TryReadClusterIdAsync(this, timeout) is not { } ownId)
            return;
        var id = await TryReadClusterIdAsync(this with { Addresses = others }, timeout < ProbeTimeMax ? timeout : ProbeTimeMax);
        if (id == ownId)
            return;
        throw new WrongCommandLineException(
            $"--bootstrap selects {string.Join(',', Addresses)}, but {ClientFile} has bootstrap.servers={string.Join(',', others)}, which "
                + $"{(id is null ? "does not respond, and may be" : "is")} another cluster. Remove one of these addresses."
        );
    }

    public ClientSecurity ReadSecurity() =>
        ClientFile is null ? new(Tls: null, Login) : Read(settings => ClientSecurity.Of(settings, TimeProvider.System, Login));

    /// <summary>Creates an HTTPS client for one node, using this target's certificates and password. The caller disposes it.</summary>
    public HttpClient OpenHttps(string host)
    {
        var tls = Read(settings => new TlsContext(settings, TimeProvider.System));
        var http = new HttpClient(
            new SocketsHttpHandler
            {
                SslOptions = tls.OptionsFor(host),
                AllowAutoRedirect = false,
                UseProxy = false,
                ConnectCallback = OutgoingSockets.ConnectHttpAsync,
            }
        );
        if (ReadSecurity().Sasl?.Account is var (user, password))
            http.DefaultRequestHeaders.Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user}:{password}")));
        return http;
    }

    /// <summary>Replaces the default address with the client file's, and rejects a file that contradicts <see cref="Origin"/>.</summary>
    private ClusterTarget WithAddressesOfClientFile()
    {
        if (AddressesOfClientFile() is not { } addresses)
            return this;
        return Origin is null ? this with { Addresses = addresses }
            : Addresses.Intersect(addresses).Any() ? this
            : throw new WrongCommandLineException(
                $"{Origin} selects {string.Join(',', Addresses)}, but {ClientFile} has bootstrap.servers={string.Join(',', addresses)}. "
                    + "Select the file's cluster with --bootstrap, or remove one of these addresses."
            );
    }

    private List<PeerAddress>? AddressesOfClientFile() =>
        ClientProperty("bootstrap.servers") is { Length: > 0 } servers
            ? Bootstrap.Parse(servers, $"bootstrap.servers in {ClientFile}", isCommandLine: true)
            : null;

    private static async Task<string?> TryReadClusterIdAsync(ClusterTarget target, TimeSpan timeout)
    {
        using var admin = CommandContext.Connect(target, timeout);
        try
        {
            await admin.Cluster.AnyAsync();
            return admin.Cluster.Connections.ClusterId;
        }
        catch (NoBrokerException)
        {
            return null;
        }
    }

    private string? ClientProperty(string key) => ClientProperties.FindLast(entry => entry.Key == key).Value?.Trim();

    private T Read<T>(Func<SecuritySettings, T> open) =>
        Explained(ClientFile, () => open(new SecuritySettings(key => ClientProperty(key) ?? DefaultOf(key))));

    private static T Explained<T>(string? clientFile, Func<T> read)
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            throw new WrongCommandLineException($"--command-config {clientFile}: {e.Message}");
        }
    }

    private static string? DefaultOf(string key) =>
        key == JaasFile.Key ? JaasFile.PathIn(Environment.GetEnvironmentVariable(JaasFile.Variable)) : null;
}
