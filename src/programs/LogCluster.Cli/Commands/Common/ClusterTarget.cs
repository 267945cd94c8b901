using System.CommandLine;
using System.Text;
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
    /// <summary>The URL of an external schema registry; null or empty to use the cluster's registry.</summary>
    public string? RegistryUrl { get; private init; }

    private SaslLogin? Login { get; init; }

    /// <summary>
    /// Determines the target cluster from the command line. A context's client properties apply only with its own addresses, so its
    /// password reaches no other cluster.
    /// </summary>
    public static ClusterTarget Of(ParseResult parsed, CommonOptions common, bool mayPrompt = true)
    {
        var context = parsed.GetValue(common.Context);
        var target = Bootstrap.Resolve(parsed.GetValue(common.Bootstrap), context) with
        {
            Login = common.Login.Read(parsed, mayPrompt),
            RegistryUrl = parsed.GetValue(common.Registry) ?? Environment.GetEnvironmentVariable(HttpRegistry.Variable),
        };
        var variable =
            context is not null && target.ClientFile is not null
                ? null
                : Environment.GetEnvironmentVariable(CommonOptions.ClientFileVariable);
        return (parsed.GetValue(common.ClientFile) ?? variable) is { Length: > 0 } file ? target with { ClientFile = file } : target;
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

    private T Read<T>(Func<SecuritySettings, T> open)
    {
        try
        {
            var entries = PropertiesFile.Parse(ClientFile is null ? [] : File.ReadAllLines(ClientFile)).ToList();
            return open(new SecuritySettings(key => entries.FindLast(entry => entry.Key == key).Value?.Trim() ?? DefaultOf(key)));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            throw new WrongCommandLineException($"--command-config {ClientFile}: {e.Message}");
        }
    }

    private static string? DefaultOf(string key) =>
        key == JaasFile.Key ? JaasFile.PathIn(Environment.GetEnvironmentVariable(JaasFile.Variable)) : null;
}
