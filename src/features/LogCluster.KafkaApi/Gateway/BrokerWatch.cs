using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Tells a hanging broker from a slow request, long before the controller fences it. When no link of this gateway has heard from the broker
/// for a while, a probe asks for its API versions on a connection of its own. The broker hangs while that probe is overdue. Thread-safe.
/// </summary>
internal sealed class BrokerWatch(GatewayNode node, BrokerImage broker)
{
    private const long Never = long.MinValue;

    /// <summary>Longer than the clients' default wait of a fetch, so that idle consumers cause no probes.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromMilliseconds(750);

    /// <summary>A shorter pause, such as one of the collector, must not make producers repeat their writes.</summary>
    private static readonly TimeSpan ProbeDue = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(10);

    private long _heardAt = node.Time.GetTimestamp();
    private long _probedAt = Never;

    /// <summary>The broker as it has registered. After its next start it gets another watch.</summary>
    public BrokerImage Broker => broker;

    /// <summary>The address of its listener between brokers; null if it has none of that name.</summary>
    public PeerAddress? Address { get; } =
        broker.Endpoints.FirstOrDefault(one => one.Listener == node.Settings.InterBrokerListener) is { } own
            ? new(own.Host, own.Port)
            : null;

    public bool IsHanging =>
        Volatile.Read(ref _probedAt) is not Never and var probedAt && node.Time.GetElapsedTime(probedAt) >= ProbeDue && Silence >= ProbeDue;

    private TimeSpan Silence => node.Time.GetElapsedTime(Volatile.Read(ref _heardAt));

    public void OnResponse() => Volatile.Write(ref _heardAt, node.Time.GetTimestamp());

    /// <summary>Starts a probe if the broker is silent, and none is under way.</summary>
    public void ProbeIfSilent(CancellationToken abandoned)
    {
        if (
            Silence > SilenceMax
            && Address is { } address
            && Interlocked.CompareExchange(ref _probedAt, node.Time.GetTimestamp(), Never) == Never
        )
            ProbeAsync(address, abandoned).OnFailure(node.Report);
    }

    private async Task ProbeAsync(PeerAddress address, CancellationToken abandoned)
    {
        try
        {
            var (dialer, clientId) = (node.Runtime.ToBrokers, $"gateway-probe-{node.Self}");
            using var connection = await BrokerClient.ConnectAsync(dialer, address, clientId, node.Time, ProbeTimeout, abandoned);
            using var end = abandoned.Register(connection.Dispose);
            using var response = await connection.SendAsync(new ApiVersionsRequest(), version: 0, ProbeTimeout);
            OnResponse();
        }
        catch (IOException)
        {
            // A broker that refuses connections does not hang, and its links break by themselves.
        }
        finally
        {
            Volatile.Write(ref _probedAt, Never);
        }
    }
}
