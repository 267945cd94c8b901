using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Quorum;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Rules;
using LogCluster.StateMachines;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Maintains the broker's session with the controller (KIP-631). The broker registers, then sends heartbeats that report its applied
/// metadata offset. A controlled shutdown first moves its leaderships. A controller failover triggers an immediate heartbeat. Started and
/// stopped once.
/// </summary>
public sealed partial class BrokerLifecycle(
    BrokerIdentity identity,
    LogDirectorySet directories,
    ControllerClient controller,
    FencingGate gate,
    DuplicateNodeGuard duplicates,
    MetadataCache metadata,
    OffsetMonitor applied,
    RaftDriver raft,
    TimeProvider time,
    ILogger logger
) : IDisposable
{
    /// <summary>
    /// How long a controlled shutdown waits for an unresponsive controller. An election takes less time, and the whole cluster may be
    /// stopping.
    /// </summary>
    public static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan SilenceCheckInterval = TimeSpan.FromMilliseconds(250);

    private readonly AsyncSignal _wakes = new(time);
    private readonly TaskCompletionSource _unfenced = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _mayStop = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isStopping;
    private volatile bool _isEnded;
    private volatile bool _wantsFence;
    private long _brokerEpoch = -1;
    private long _answeredAt;
    private ErrorCode? _rejectedFor;

    /// <summary>The epoch of this broker's registration; -1 before it.</summary>
    public long BrokerEpoch => Volatile.Read(ref _brokerEpoch);

    /// <summary>
    /// The broker epoch to store in the clean shutdown marker. Until this process has registered, it is the previous epoch.
    /// </summary>
    public long EpochForShutdownMarker => BrokerEpoch >= 0 ? BrokerEpoch : identity.PreviousEpoch;

    /// <summary>
    /// Registers this broker, and returns when it has applied its own registration. Throws <see cref="InvalidDataException"/> if the
    /// cluster id is wrong, this node is a duplicate, or no controller accepts the registration within <paramref name="timeout"/>.
    /// </summary>
    /// <param name="stop">
    /// Cancels retries but not an attempt in progress, because the clean shutdown marker needs the resulting epoch.
    /// </param>
    public async Task RegisterAsync(TimeSpan timeout, CancellationToken stop)
    {
        var started = time.GetTimestamp();
        while (true)
        {
            stop.ThrowIfCancellationRequested();
            var left = timeout - time.GetElapsedTime(started);
            if (_isEnded || left <= TimeSpan.Zero)
                throw new InvalidDataException(
                    $"No controller registered this broker within {timeout.TotalMilliseconds} ms (initial.broker.registration.timeout.ms)."
                );
            if (await TryRegisterAsync())
                break;
            await Task.Delay(identity.HeartbeatInterval / 10, time, stop);
        }

        await metadata.Registered.WaitAsync(stop);
        // A stopping broker must not proceed to unfencing, even if the wait above completed immediately.
        stop.ThrowIfCancellationRequested();
    }

    private async Task<bool> TryRegisterAsync()
    {
        try
        {
            var sentMs = time.MonotonicMs();
            var response = await controller.RegisterBrokerAsync(
                identity.Registration(directories.OnlineForPartitions.Select(directory => directory.Id))
            );
            duplicates.OnResponse(response, sentMs, raft.LeaderEpoch);
            switch (response.ErrorCode)
            {
                case ErrorCode.None:
                    Volatile.Write(ref _brokerEpoch, response.BrokerEpoch);
                    LogRegistrationAccepted(response.BrokerEpoch);
                    return true;
                case ErrorCode.InconsistentClusterId:
                    throw ClusterIdCheck.Rejection(identity.ClusterId);
                default:
                    // The session of this broker's previous process may not have expired yet. After UNSUPPORTED_VERSION, FeatureGuard
                    // terminates the node as soon as it can report the feature levels.
                    if (_rejectedFor != response.ErrorCode)
                        LogRegistrationRejected(response.ErrorCode);
                    _rejectedFor = response.ErrorCode;
                    return false;
            }
        }
        catch (LeaderUnavailableException)
        {
            return false;
        }
    }

    /// <summary>
    /// Starts sending heartbeats. Completes when the controller has unfenced this broker and the local metadata shows it.
    /// </summary>
    /// <param name="fail">Terminates the node if another process has taken over its registration.</param>
    public async Task StartAsync(BackgroundLoops loops, Action<Exception> fail)
    {
        // The controller soon treats a broken connection as a dead broker.
        controller.OnDisconnected(SendSoon);
        _ = loops.RunAsync("heartbeats", () => RunAsync(fail));
        await _unfenced.Task;
        while (true)
        {
            var seen = applied.Current;
            if (
                metadata.Current.Brokers.GetValueOrDefault(identity.Self) is not { IsFenced: true }
                || await applied.WaitForAsync(seen + 1, Timeout.InfiniteTimeSpan) == WaitOutcome.Closed
            )
                break;
        }

        gate.Open();
    }

    private async Task RunAsync(Action<Exception> fail)
    {
        while (!_isEnded)
        {
            var (wakes, changes) = (_wakes.Version, raft.LeadershipChanges.Version);
            var isAnswered = await SendHeartbeatAsync(fail);
            if (!_isEnded)
                await PauseAsync(wakes, changes, isAnswered);
        }

        _mayStop.TrySetResult();
    }

    /// <summary>Waits until the next heartbeat is due. A new controller or a stop ends the wait.</summary>
    private async Task PauseAsync(long wakes, long changes, bool isAnswered)
    {
        var interval =
            isAnswered && _unfenced.Task.IsCompleted && !_isStopping ? identity.HeartbeatInterval : identity.HeartbeatInterval / 20;
        using var change = raft.LeadershipChanges.Register(changes, _wakes);
        await _wakes.WaitAsync(wakes, interval);
    }

    private async Task<bool> SendHeartbeatAsync(Action<Exception> fail)
    {
        try
        {
            var sentAt = time.GetTimestamp();
            var response = await controller.HeartbeatAsync(
                new BrokerHeartbeatRequest
                {
                    BrokerId = identity.Self.Value,
                    BrokerEpoch = BrokerEpoch,
                    CurrentMetadataOffset = metadata.Current.NextOffset - 1,
                    WantFence = _wantsFence,
                    WantShutDown = _isStopping,
                    OfflineLogDirs = [.. directories.All.Where(directory => directory.IsOffline).Select(directory => directory.Id)],
                    CordonedLogDirs = [.. directories.All.Where(directory => directory.IsCordoned).Select(directory => directory.Id)],
                }
            );
            Volatile.Write(ref _answeredAt, time.GetTimestamp());
            await OnAnswerAsync(response);
            await ConfirmAsync(sentAt);
            // A slow response has used up part of the gate's lease, so the next heartbeat follows soon.
            return response.ErrorCode == ErrorCode.None && time.GetElapsedTime(sentAt) < identity.HeartbeatInterval / 2;
        }
        catch (LeaderUnavailableException)
        {
            gate.OnControllerGone();
            return false;
        }
        catch (InvalidDataException refusal)
        {
            _isEnded = true;
            fail(refusal);
            return false;
        }
    }

    /// <summary>Renews the fencing gate's lease. After a loss of contact, this broker must first catch up with the metadata.</summary>
    private async Task ConfirmAsync(long sentAt)
    {
        if (gate.IsInDoubt)
        {
            gate.OnControllerBack();
            if (
                await applied.WaitForAsync((await controller.DescribeQuorumAsync()).HighWatermark, identity.HeartbeatInterval)
                != WaitOutcome.Reached
            )
                throw new LeaderUnavailableException("The metadata did not arrive in time.");
        }

        gate.Confirm(sentAt);
    }

    private async Task OnAnswerAsync(BrokerHeartbeatResponse response)
    {
        switch (response.ErrorCode)
        {
            case ErrorCode.None:
                if (!response.IsFenced)
                {
                    var isFirst = _unfenced.TrySetResult();
                    if (isFirst)
                        LogServiceBegun();
                }

                if (response.ShouldShutDown)
                    _mayStop.TrySetResult();
                break;
            case ErrorCode.BrokerIdNotRegistered or ErrorCode.StaleBrokerEpoch when !_isStopping:
                // The broker was unregistered, or is running twice. The controller decides which process stays registered.
                await TryRegisterAsync();
                break;
        }
    }

    /// <summary>
    /// Asks the controller to move this broker's leaderships. Returns when that is done, when no controller responds, or after
    /// <paramref name="timeout"/>.
    /// </summary>
    public async Task LeaveAsync(TimeSpan timeout)
    {
        if (BrokerEpoch < 0 || !_unfenced.Task.IsCompleted)
            return;
        _isStopping = true;
        Volatile.Write(ref _answeredAt, time.GetTimestamp());
        SendSoon();
        using var silence = time.CreateTimer(_ => StopWaitingInSilence(), null, SilenceCheckInterval, SilenceCheckInterval);
        using var deadline = time.CreateTimer(_ => _mayStop.TrySetResult(), null, timeout, Timeout.InfiniteTimeSpan);
        await _mayStop.Task;
    }

    private void StopWaitingInSilence()
    {
        if (time.GetElapsedTime(Volatile.Read(ref _answeredAt)) > SilenceMax)
            _mayStop.TrySetResult();
    }

    /// <summary>
    /// Whether heartbeats ask the controller to fence this broker. A change triggers an immediate heartbeat. Thread-safe.
    /// </summary>
    public bool WantsFence
    {
        get => _wantsFence;
        set
        {
            _wantsFence = value;
            SendSoon();
        }
    }

    /// <summary>Wakes the heartbeat loop, so that it sends the next heartbeat immediately. Thread-safe.</summary>
    public void SendSoon() => _wakes.Set();

    public void Dispose()
    {
        _isEnded = true;
        _wakes.Close();
        gate.Open();
    }

    [LoggerMessage(
        EventId = EventIds.RegistrationAccepted,
        Level = LogLevel.Debug,
        Message = "The controller registered this broker with epoch {Epoch}"
    )]
    private partial void LogRegistrationAccepted(long epoch);

    [LoggerMessage(
        EventId = EventIds.RegistrationRejected,
        Level = LogLevel.Warning,
        Message = "The controller has not registered this broker yet: {Reason}"
    )]
    private partial void LogRegistrationRejected(ErrorCode reason);

    [LoggerMessage(EventId = EventIds.ServiceBegun, Level = LogLevel.Debug, Message = "The controller unfenced this broker")]
    private partial void LogServiceBegun();
}

/// <summary>The data that this broker sends in its registration. Immutable.</summary>
/// <param name="IncarnationId">New for each process.</param>
/// <param name="PreviousEpoch">The broker epoch before a clean shutdown; -1 after any other end (KIP-966).</param>
public sealed record BrokerIdentity(
    NodeId Self,
    string ClusterId,
    Uuid IncarnationId,
    IReadOnlyList<BrokerEndpoint> Endpoints,
    string? Rack,
    long PreviousEpoch,
    TimeSpan HeartbeatInterval,
    bool RunsSchemaRegistry = false
)
{
    private IEnumerable<(string Name, short Min, short Max)> Features =>
        RunsSchemaRegistry ? [.. SupportedFeatures.WithOwn, (BrokerImage.SchemaRegistryFeature, 0, 1)] : SupportedFeatures.WithOwn;

    /// <summary>Builds the registration request.</summary>
    /// <param name="directories">The ids of the log directories that are online (KIP-858).</param>
    public BrokerRegistrationRequest Registration(IEnumerable<Uuid> directories) =>
        new()
        {
            BrokerId = Self.Value,
            ClusterId = ClusterId,
            IncarnationId = IncarnationId,
            Listeners = [.. Endpoints.Select(endpoint => endpoint.ToWire())],
            Features = [.. Features.Select(feature => new FeatureRange(feature.Min, feature.Max).ToWire(feature.Name))],
            Rack = Rack,
            LogDirs = [.. directories],
            PreviousBrokerEpoch = PreviousEpoch,
        };
}
