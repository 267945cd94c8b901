using LogCluster.Core.Security;

namespace LogCluster.Networking;

/// <summary>
/// Samples the activity of a server's connections, and briefly remembers closed ones, so that short-lived clients appear too. Not
/// thread-safe.
/// </summary>
internal sealed class ActivitySampler
{
    private const int SweepsPerSample = 5;

    /// <summary>The number of closed connections that are remembered per sample interval.</summary>
    private const int ClosedMax = 1_000;

    private List<ConnectionReport> _closedEarlier = [];
    private List<ConnectionReport> _closed = [];
    private int _sweepCount;

    public void OnSweep(IEnumerable<Connection> open)
    {
        if (++_sweepCount % SweepsPerSample != 0)
            return;
        (_closedEarlier, _closed) = (_closed, []);
        foreach (var connection in open)
            connection.Activity.Sample(connection.SentBytes);
    }

    public void OnClosed(Connection connection)
    {
        if (_closed.Count < ClosedMax && connection.Activity.ClientId is not null)
            _closed.Add(ReportOf(connection) with { IsOpen = false });
    }

    public List<ConnectionReport> List(IEnumerable<Connection> open) => [.. open.Select(ReportOf), .. _closed, .. _closedEarlier];

    private static ConnectionReport ReportOf(Connection connection) =>
        new(connection.Origin, connection.Remote, connection.Activity, connection.SentBytes)
        {
            IsForwarded = connection.Forwarded is not null,
        };
}

/// <summary>A connection that is open, or has closed within the last seconds.</summary>
public sealed record ConnectionReport(Caller Caller, PeerAddress Remote, ConnectionActivity Activity, long SentBytes)
{
    public bool IsOpen { get; init; } = true;

    /// <summary>Whether a gateway has opened the connection for a client, whose own connection has the same bytes.</summary>
    public bool IsForwarded { get; init; }

    public ActivityRates Rates => Activity.Rates(SentBytes);
}
