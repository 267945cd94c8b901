using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Nodes;

/// <summary>The brokers that do not trust their wall clocks, and the registered brokers whose clocks are unknown. Immutable.</summary>
public sealed record ClockSurvey(IReadOnlyList<UntrustedClock> Untrusted, IReadOnlyList<int> SilentBrokers)
{
    /// <summary>Throws if a broker did not respond, because its clock may be the wrong one.</summary>
    public void RequireComplete()
    {
        if (ClusterGaps.Silence(SilentBrokers) is { } silence)
            throw new AdminException($"Not all clocks were checked, because {silence}. Repeat the command when all brokers are running.");
    }
}

/// <summary>A broker's wall clock time in Unix milliseconds, and the clause that explains why the broker does not trust it.</summary>
public sealed record UntrustedClock(NodeId Broker, long WallClockMs, string Reason);
