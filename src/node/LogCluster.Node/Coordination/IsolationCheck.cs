using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Distinguishes a network partition from a controller outage, for the readiness probe. An isolated broker receives no metadata, so it
/// never learns that it is fenced. After a session timeout without a controller, it therefore queries the other brokers. It is isolated if
/// one of them no longer lists it, or if at least half of all brokers are unreachable. Started and disposed once; thread-safe.
/// </summary>
public sealed class IsolationCheck(NodeId self, FencingGate gate, TimeSpan sessionTimeout, NodeReplication replication, NodeRuntime runtime)
    : IDisposable
{
    public const string FencedReason = "The controller has fenced this broker.";

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(3);

    /// <summary>The connections to other brokers. The timeout includes the time for which their fencing gate may delay a request.</summary>
    private readonly LeaderRouter _router = new(self, "isolation", gate.SilenceMax + Interval, replication, runtime);
    private readonly AsyncSignal _stop = new(runtime.Time);
    private volatile string? _reason;

    private enum PeerState
    {
        Reachable,
        Unreachable,
        ReportsFencing,
    }

    /// <summary>Why this broker is isolated, as a sentence; null if it is not.</summary>
    public string? Reason => HasSession || !runtime.Failpoints.DetectsIsolation ? null : _reason;

    private bool HasSession => gate.Silence <= sessionTimeout;

    /// <summary>
    /// Runs the isolation check loop until this object is disposed. It sends nothing while a controller responds to heartbeats.
    /// </summary>
    public async Task RunAsync()
    {
        while (await _stop.DelayAsync(Interval) != WaitOutcome.Closed)
            _reason = HasSession ? null : await FindReasonAsync();
    }

    private async Task<string?> FindReasonAsync()
    {
        var others = replication.Image.Brokers.Values.Where(broker => broker.Id != self && !broker.IsFenced);
        var states = await others.Select(broker => QueryAsync(broker.Id)).InOrderAsync();
        if (states.Contains(PeerState.ReportsFencing))
            return FencedReason;
        var unreachable = states.Count(state => state == PeerState.Unreachable);
        return 2 * unreachable > states.Count
            ? $"This broker is isolated: it can reach neither an active controller nor {Plural.Of(unreachable, "other broker")}."
            : null;
    }

    private async Task<PeerState> QueryAsync(NodeId broker)
    {
        try
        {
            using var response = await _router.SendAsync(broker, new DescribeClusterRequest(), version: 0);
            var isFenced = response.Body.ErrorCode == ErrorCode.None && !response.Body.Brokers.Exists(one => one.BrokerId == self.Value);
            return isFenced ? PeerState.ReportsFencing : PeerState.Reachable;
        }
        catch (IOException e)
        {
            // A refusal shows that the network works, and that the other broker is down.
            return ConnectFailures.IsRefusal(e) ? PeerState.Reachable : PeerState.Unreachable;
        }
    }

    public void Dispose()
    {
        _stop.Close();
        _router.Dispose();
    }
}
