using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Manages the upstream connections of one client connection. They open on demand, and close with the client or when their broker hangs or
/// is fenced. If this node stays isolated, it disconnects the client so that the load balancer can select another node. Thread-safe.
/// </summary>
internal sealed partial class UpstreamConnections(GatewayNode node, Connection connection)
{
    private static readonly TimeSpan ReviewInterval = ShareSessions.GatewaySilenceMax / 2;
    private static readonly TimeSpan ReconnectPause = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// How long this node may be isolated before it disconnects the client: longer than fencing takes, and half of the default client
    /// request timeout.
    /// </summary>
    private static readonly TimeSpan TroubleMax = TimeSpan.FromSeconds(15);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<NodeId, UpstreamConnection> _links = [];
    private readonly OffsetMonitor _end = new(node.Time);
    private bool _isEnded;

    /// <summary>
    /// Whether requests are split. If not, there is at most one upstream connection, whose failure disconnects the client.
    /// </summary>
    public bool IsSplit { get; set; } = true;

    /// <summary>
    /// Whether the client may hold record locks. The gateway then sends heartbeats, because leaders count an expired lock as a delivery
    /// attempt only while the gateway is responsive.
    /// </summary>
    public bool HasShareSession { get; set; }

    /// <summary>Returns the connection to a broker. A failed connection is replaced, after a backoff if it never opened.</summary>
    public UpstreamConnection To(NodeId broker)
    {
        lock (_lock)
        {
            if (
                _links.TryGetValue(broker, out var link) && !(IsSplit && link.IsBroken && (link.WasOpened || AgeOf(link) >= ReconnectPause))
            )
                return link;
            // A second open connection to the broker could reorder requests.
            Invariant.Check(broker != node.Self && link is null or { IsBroken: true });
            return _links[broker] = new(node, broker, _isEnded ? null : new(connection.Caller, IsSplit));
        }
    }

    /// <summary>Monitors the upstream connections until the client disconnects, and then closes them. Call it once.</summary>
    public async Task RunAsync()
    {
        using var closing = connection.Closing.Register(_end.Close);
        _ = EndWithPeerAsync();
        var wellAt = node.Time.GetTimestamp();
        while (await _end.WaitForAsync(1, ReviewInterval) == WaitOutcome.TimedOut)
        {
            var trouble = Review();
            // While a request waits, the connection reads nothing, and so does not end with its peer.
            if (trouble is null && !connection.IsAbandoned)
                wellAt = node.Time.GetTimestamp();
            if (node.Time.GetElapsedTime(wellAt) < TroubleMax)
                continue;
            if (trouble is not null)
            {
                LogGatewayCutOff(node.Log, connection.Remote, trouble);
                node.Metrics?.Disconnects.Add(1);
            }

            connection.Dismiss();
        }

        lock (_lock)
            _isEnded = true;
        foreach (var (_, link) in Snapshot())
        {
            if (connection.IsDismissed)
                link.Dispose();
            else
                link.LeaveAsync().OnFailure(node.Report);
        }
    }

    private async Task EndWithPeerAsync()
    {
        await connection.Closed;
        _end.Close();
    }

    /// <summary>Closes connections to hanging and fenced brokers. Returns the name of an unreachable peer, or null.</summary>
    private string? Review()
    {
        var trouble = IsSplit && node.Gate.IsInDoubt ? "the active controller" : null;
        foreach (var (broker, link) in Snapshot())
        {
            if (IsSplit)
                link.EndIfHanging(connection.Closing);
            if (!IsSplit && link.IsBroken)
                connection.Dismiss();
            else if (link.IsOutdated)
                link.Dispose();
            else if (!link.LateFetch.IsCompleted || (!link.WasOpened && AgeOf(link) < TroubleMax - ReviewInterval))
                trouble = $"broker {broker}";
            else if (HasShareSession && connection.InFlight == 0)
                link.CompleteFetchNow();
        }

        return trouble;
    }

    private TimeSpan AgeOf(UpstreamConnection link) => node.Time.GetElapsedTime(link.CreatedAt);

    private List<KeyValuePair<NodeId, UpstreamConnection>> Snapshot()
    {
        lock (_lock)
            return [.. _links];
    }

    [LoggerMessage(
        EventId = EventIds.GatewayCutOff,
        Level = LogLevel.Warning,
        Message = "The gateway closed the connection of {Remote}, so that it may try another node: this one cannot reach {Missing}"
    )]
    private static partial void LogGatewayCutOff(ILogger logger, PeerAddress remote, string missing);
}
