using System.Globalization;
using System.Net;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;

namespace LogCluster.Cli.Commands.Diagnosis;

/// <summary>
/// Downloads a node's recent log lines and metrics, including memory and thread metrics, into a debug bundle. It verifies the responding
/// node's id, because a configured loopback address may reach a different node from this machine.
/// </summary>
internal sealed class NodePages(DebugBundle bundle, ClusterTarget cluster, CancellationToken cancellation)
{
    private const string ListenerKey = "logcluster.http.listener";

    /// <summary>The header in which each response of a node carries its id.</summary>
    private const string NodeHeader = "LogCluster-Node";

    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(10);

    private static readonly (string File, string Page)[] Pages =
    [
        ("log.txt", "log"),
        ("metrics.txt", "metrics"),
        ("ready.json", "health/ready"),
        ("groups.json", "groups"),
    ];

    /// <summary>Downloads one node's log and metrics pages into the bundle.</summary>
    /// <param name="host">The host name by which this client reaches the node.</param>
    public async Task AddAsync(NodeId node, string host, BrokerConnection connection)
    {
        var all = $"nodes/{node}/log.txt and metrics.txt, with memory and threads";
        if (await ConfigClient.ReadAsync(connection, ResourceName.Broker(node), ListenerKey) is not { Length: > 0 } listener)
        {
            bundle.AddMissing(all, $"the node has no {ListenerKey}. Set it, for example to 127.0.0.1:9464, and restart the node.");
            return;
        }

        var hasTls = listener.StartsWith("https://", StringComparison.Ordinal);
        listener = listener.Split("://")[^1];
        var colon = listener.LastIndexOf(':');
        // A node that listens on all addresses is reached like its other listeners.
        var target = listener[..Math.Max(colon, 0)] is "" or "0.0.0.0" or "[::]" or "*" ? host : listener[..colon].Trim('[', ']');
        var isLoopback = target == "localhost" || (IPAddress.TryParse(target, out var address) && IPAddress.IsLoopback(address));
        var authority = new PeerAddress(target, int.Parse(listener.AsSpan(colon + 1), CultureInfo.InvariantCulture));
        // A password travels only over TLS. No proxy is needed: this command has just reached the node without one.
        using var http = hasTls
            ? cluster.OpenHttps(target)
            : new HttpClient(new SocketsHttpHandler { UseProxy = false, ConnectCallback = OutgoingSockets.ConnectHttpAsync });
        http.Timeout = DefaultTimeout;
        foreach (var (file, page) in Pages)
        {
            try
            {
                // A node that is not ready says why with status 503.
                using var response = await http.GetAsync(new Uri($"{(hasTls ? "https" : "http")}://{authority}/{page}"), cancellation);
                if (
                    isLoopback
                    && !(response.Headers.TryGetValues(NodeHeader, out var ids) && ids.Contains($"{node}", StringComparer.Ordinal))
                )
                    throw new HttpRequestException("The port belongs to another service.");
                bundle.Add($"nodes/{node}/{file}", await response.Content.ReadAsStringAsync(cancellation));
            }
            catch (HttpRequestException e) when (isLoopback && e.HttpRequestError != HttpRequestError.SecureConnectionError)
            {
                bundle.AddMissing(
                    all,
                    $"its {ListenerKey}, {listener}, is reachable only from the node's own machine. Run this command there, too."
                );
                return;
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException or UriFormatException)
            {
                bundle.AddMissing($"nodes/{node}/{file}", e.Message);
            }
        }
    }
}
