using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Storage;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Compares this broker's wall clock with other nodes for the <see cref="ClusterClock"/>: periodically, and whenever the clock is not
/// trusted. It queries a few brokers, and the active controller if they are too few to break a tie. A lone node compares its wall clock
/// with its monotonic clock instead. Started and disposed once; thread-safe.
/// </summary>
public sealed partial class ClockMonitor(
    NodeId self,
    MetadataQuorum quorum,
    NodeReplication replication,
    TrustedTimeFile file,
    NodeRuntime runtime
) : IDisposable
{
    /// <summary>
    /// The maximum number of brokers to query. Five clocks outvote two wrong ones, and the cost does not grow with the cluster.
    /// </summary>
    private const int PeersMax = 4;

    /// <summary>The interval between comparisons. Only drift requires them, because a clock step is detected locally.</summary>
    private const long ComparisonIntervalMs = 300_000;

    /// <summary>How long nodes may be unresponsive before that is reported, because a cluster's nodes start at different times.</summary>
    private const long SilenceMsMax = 60_000;

    /// <summary>How long a clock may be behind before a check notices it, even on a busy machine.</summary>
    private const long SlowMarginMs = 60_000;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Timeout = RpcCalls.DescribeClock.Timeout;

    private readonly LeaderRouter _router = new(self, "clock", Timeout, replication, runtime);
    private readonly ControllerClient _controller = quorum.OpenClient("clock", Timeout, TimeSpan.Zero, waitsUntilApplied: false);
    private readonly ILogger _logger = runtime.Logging.Of(LogArea.Node);
    private readonly AsyncSignal _stop = new(runtime.Time);
    private volatile PeerSearch? _search;
    private volatile string? _problem;

    /// <summary>The content of the file, or what its next write will contain.</summary>
    private volatile TrustedTime _saved = new(0);

    /// <summary>
    /// A sentence fragment that explains why the wall clock is not trusted. Null if it is trusted, or awaits its first confirmation by
    /// other nodes. The wait after a plausible downtime is not a problem.
    /// </summary>
    public string? Problem =>
        Clock.IsTrusted || Clock.IsPlausibleDowntime
            ? null
            : _problem
                ?? (
                    IsAlone() ? ExplainAlone()
                    : Clock.IsAssumed ? null
                    : ExplainJump()
                );

    private ClusterClock Clock => runtime.Clock;

    private long MonotonicMs => runtime.Time.MonotonicMs();

    /// <summary>A restarted node is not alone until it leads its quorum, and must not forget the step meanwhile.</summary>
    private bool HasRejectedStep => !Clock.IsTrusted && !Clock.AcceptsAfterProbation && (_saved.HasRejectedStep || IsAlone());

    /// <summary>Whether this node is the active controller, and no other broker runs or has replicas.</summary>
    public bool IsAlone()
    {
        var image = replication.Image;
        if (_search is not { } search || search.ImageOffset != image.NextOffset)
            _search = search = new(image.NextOffset, HasPeers(image));
        return !search.HasPeers && quorum.Raft.IsLeader;
    }

    private bool HasPeers(MetadataImage image) =>
        image.Brokers.Values.Any(broker =>
            broker.Id != self
            && (
                !broker.IsFenced
                || image.Topics.Values.SelectMany(topic => topic.Partitions.Values).Any(one => one.Replicas.Contains(broker.Id))
            )
        );

    /// <summary>Serves <see cref="RpcCalls.DescribeClock"/>.</summary>
    public ClockReport Describe() =>
        new()
        {
            WallClockMs = runtime.WallClockMs,
            Problem = Problem,
            IsAlone = IsAlone(),
            Deferral = !Clock.IsTrusted && Clock.IsPlausibleDowntime ? ExplainAlone() : null,
        };

    /// <summary>
    /// Serves <see cref="RpcCalls.AcceptClock"/>. In a cluster, it requires an agreeing majority. A forced request overrides a tie or
    /// unresponsive nodes, but not a majority with another time, which proves this clock wrong.
    /// </summary>
    public async Task<RpcResult<EmptyMessage>> AcceptAsync(AcceptClockRequest request)
    {
        if (!IsAlone() && (await SampleAsync()).Offsets is var offsets && !Clock.HasMajority(offsets))
        {
            var refusal = $"The time was not accepted, because {Explain(offsets)}.";
            if (Clock.IsOutvoted(offsets))
                return new Fault(ErrorCode.InvalidRequest, $"{refusal} Correct it with NTP.");
            if (!request.Force)
                return new Fault(
                    ErrorCode.InvalidRequest,
                    $"{refusal} Start the stopped nodes, or correct the clocks with NTP. If this time is certainly correct, add "
                        + $"--force-broker {self}."
                );
        }

        Clock.Accept();
        SaveTime();
        return new EmptyMessage();
    }

    /// <summary>Checks the wall clock against the time of the previous process. Call it once, before the broker registers.</summary>
    /// <param name="logs">The opened logs, whose modification times may come from a clock that was behind.</param>
    public void Load(IEnumerable<PartitionLog> logs)
    {
        if (file.Read() is not { } saved)
            return;
        _saved = saved;
        Clock.ResumeFrom(saved.TimeMs, saved.HasRejectedStep);
        foreach (var log in logs)
            log.Retention.AppendTimes.CorrectPast(saved.Slow);
    }

    /// <summary>Runs the clock comparison loop until the monitor is disposed.</summary>
    public async Task RunAsync()
    {
        var (comparedMs, trustedMs) = (MonotonicMs - ComparisonIntervalMs, MonotonicMs);
        do
        {
            List<long> offsets = [];
            var (isAlone, wasTrusted, isDue) = (IsAlone(), Clock.IsTrusted, MonotonicMs - comparedMs >= ComparisonIntervalMs);
            if (isAlone)
                Clock.ReviewAlone();
            else if (isDue || !wasTrusted)
                offsets = await CompareAsync(isOverdue: MonotonicMs - trustedMs >= SilenceMsMax);
            if (isDue || (Clock.IsTrusted && (!wasTrusted || _problem is not null)))
            {
                comparedMs = MonotonicMs;
                SaveTime();
            }
            else if (HasRejectedStep != _saved.HasRejectedStep || ExtendSlowRange() != _saved.Slow)
            {
                SaveTime();
            }

            if (Clock.IsTrusted)
            {
                trustedMs = MonotonicMs;
                Report(null);
            }
            else if (isAlone)
            {
                Report(ExplainAlone());
            }
            else if (offsets.Count > 0 || MonotonicMs - trustedMs >= SilenceMsMax)
            {
                Report(Explain(offsets));
            }
        } while (await _stop.DelayAsync(CheckInterval) != WaitOutcome.Closed);
    }

    private void SaveTime()
    {
        var timeMs = Clock.RetentionMs is > 0 and var trustedMs ? Clock.TimestampOf(trustedMs) : _saved.TimeMs;
        var saved = new TrustedTime(timeMs, HasRejectedStep, ExtendSlowRange());
        if (saved == _saved)
            return;
        _saved = saved;
        if (timeMs > 0)
            file.Write(saved);
    }

    /// <summary>Returns the saved range of wrong times. While the clock is behind, it covers the present and some minutes ahead.</summary>
    private SlowClock ExtendSlowRange()
    {
        var (wallClockMs, known) = (runtime.WallClockMs, _saved.Slow);
        var trueMs = Clock.TimestampOf(wallClockMs);
        if (trueMs == wallClockMs || (wallClockMs >= known.FromMs && wallClockMs + SlowMarginMs < known.ToMs && trueMs < known.TrueMs))
            return known;
        return new(
            Math.Min(wallClockMs - SlowMarginMs, known == default ? long.MaxValue : known.FromMs),
            Math.Max(wallClockMs + ComparisonIntervalMs, known.ToMs),
            trueMs + ComparisonIntervalMs
        );
    }

    /// <summary>Updates the clock, and returns the offsets of the nodes that reported their time.</summary>
    /// <param name="isOverdue">Whether to stop waiting for fenced brokers, which may never return.</param>
    private async Task<List<long>> CompareAsync(bool isOverdue)
    {
        var (offsets, peerCount, responseCount) = await SampleAsync();
        if (offsets.Count > 0)
            Clock.Compare(offsets);
        else if ((responseCount > 0 || (isOverdue && peerCount == 0)) && quorum.Raft.IsLeader)
            Clock.ConfirmAssumed();
        return offsets;
    }

    /// <summary>Returns the offsets of the nodes that reported their time, and how many unfenced brokers exist and responded.</summary>
    private async Task<(List<long> Offsets, int PeerCount, int ResponseCount)> SampleAsync()
    {
        var peers = replication.Image.Brokers.Values.Where(broker => broker.Id != self && !broker.IsFenced).ToList();
        var nearest = peers.Select(broker => broker.Id).OrderBy(id => id.Value < self.Value).Take(PeersMax);
        var samples = (await nearest.Select(QueryBrokerAsync).InOrderAsync()).OfType<Sample>().ToList();
        var timed = samples.FindAll(sample => sample.OffsetMs is not null);
        if (timed.Count < 2 && await QueryControllerAsync() is { } controller && controller.Node != self)
            timed.Add(controller);
        var offsets = timed.DistinctBy(sample => sample.Node).Select(sample => sample.OffsetMs!.Value).ToList();
        return (offsets, peers.Count, samples.Count);
    }

    private async Task<Sample?> QueryBrokerAsync(NodeId broker)
    {
        try
        {
            var result = await _router.RpcTo(broker).CallAsync(RpcCalls.DescribeClock, new());
            return new(broker, result.Response?.WallClockMs - MonotonicMs);
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>
    /// Reads the active controller's clock. The quorum leader reports its current time as its own last fetch, as in Kafka (KIP-836).
    /// </summary>
    private async Task<Sample?> QueryControllerAsync()
    {
        try
        {
            var described = await _controller.DescribeQuorumAsync();
            return described.CurrentVoters.Find(voter => voter.ReplicaId == described.LeaderId) is { LastFetchTimestamp: >= 0 } leader
                ? new(new(described.LeaderId), leader.LastFetchTimestamp - MonotonicMs)
                : null;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return null;
        }
    }

    private string Explain(List<long> offsets)
    {
        if (offsets.Count == 0)
            return "no other node has confirmed its clock";
        var skewMs = offsets.Select(offset => runtime.WallClockMs - MonotonicMs - offset).MaxBy(Math.Abs);
        var skew = new Duration(TimeSpan.FromMilliseconds(Math.Abs(skewMs)));
        return $"its clock is {skew} {(skewMs > 0 ? "ahead of" : "behind")} other nodes";
    }

    private string ExplainAlone()
    {
        if (Clock.IsPlausibleDowntime)
            return $"its clock shows a downtime of {new Duration(TimeSpan.FromMilliseconds(Clock.SkewMs))}, which is not confirmed";
        return $"{ExplainJump()}{(Clock.IsAssumed ? " since it last ran" : "")}"
            + (Clock.AcceptsAfterProbation ? ", and the new time has not lasted an hour yet" : "");
    }

    private string ExplainJump() =>
        $"its clock has jumped {new Duration(TimeSpan.FromMilliseconds(Math.Abs(Clock.SkewMs)))} {(Clock.SkewMs > 0 ? "forward" : "back")}";

    private void Report(string? problem)
    {
        if (_problem is null && problem is not null)
            LogDeletionSuspended(_logger, problem);
        else if (_problem is not null && problem is null)
            LogDeletionResumed(_logger);
        _problem = problem;
    }

    public void Dispose()
    {
        _stop.Close();
        _router.Dispose();
        _controller.Dispose();
    }

    [LoggerMessage(
        EventId = EventIds.DeletionSuspended,
        Level = LogLevel.Warning,
        Message = "This broker does not delete or deliver data by its wall clock, because {Reason}. "
            + "Synchronize the clock with NTP. If its time is correct, run: logctl cluster accept-clock"
    )]
    private static partial void LogDeletionSuspended(ILogger logger, string reason);

    [LoggerMessage(
        EventId = EventIds.DeletionResumed,
        Level = LogLevel.Information,
        Message = "This broker trusts its clock again, so retention, tombstone removal and offset expiry follow the wall clock"
    )]
    private static partial void LogDeletionResumed(ILogger logger);

    /// <summary>
    /// A node's wall clock minus the local monotonic clock. The offset is null for Kafka brokers, which report no time.
    /// </summary>
    private sealed record Sample(NodeId Node, long? OffsetMs);

    /// <summary>Caches whether a metadata image contains peer brokers, because the search may visit every partition.</summary>
    private sealed record PeerSearch(long ImageOffset, bool HasPeers);
}
