using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Detects an unresponsive broker before the controller fences it. When no upstream connection has had a recent response, it sends an
/// ApiVersions probe on a separate connection. The broker counts as hanging while the probe is overdue. Thread-safe.
/// </summary>
internal sealed class BrokerWatch(GatewayNode node, BrokerImage broker)
{
    private const long Never = long.MinValue;

    /// <summary>The silence that triggers a probe. It exceeds the default fetch wait, so idle consumers cause no probes.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromMilliseconds(750);

    /// <summary>The time after which a probe is overdue. It tolerates garbage collection pauses.</summary>
    private static readonly TimeSpan ProbeDue = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(10);

    private long _heardAt = node.Time.GetTimestamp();
    private long _probedAt = Never;

    /// <summary>The watched broker registration. A restarted broker gets a new watch.</summary>
    public BrokerImage Broker => broker;

    /// <summary>The address of the broker's inter-broker listener; null if it has no such listener.</summary>
    public PeerAddress? Address { get; } =
        broker.Endpoints.FirstOrDefault(one => one.Listener == node.Settings.InterBrokerListener) is { } own
            ? new(own.Host, own.Port)
            : null;

    public bool IsHanging =>
        Volatile.Read(ref _probedAt) is not Never and var probedAt && node.Time.GetElapsedTime(probedAt) >= ProbeDue && Silence >= ProbeDue;

    private TimeSpan Silence => node.Time.GetElapsedTime(Volatile.Read(ref _heardAt));

    public void OnResponse() => Volatile.Write(ref _heardAt, node.Time.GetTimestamp());

    /// <summary>Starts a probe if the broker is silent and no probe is running.</summary>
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
