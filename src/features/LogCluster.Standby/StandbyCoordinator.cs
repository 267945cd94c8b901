using LogCluster.Standby.Following;
using LogCluster.Standby.Promoting;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby;

/// <summary>
/// Does the work of the cluster's role, for one standby epoch. It first claims a new epoch unless this process owns the current one, which
/// fences all earlier coordinators. Any thread may read its properties.
/// </summary>
internal sealed class StandbyCoordinator(StandbyContext node, StandbyState state, PointStore store)
{
    private const int LogIntervalMs = 60_000;

    /// <summary>How long a promotion waits for an unavailable partition before it defers the topic.</summary>
    private const int DeferAfterMs = 10_000;

    private static readonly Backoff Retries = Backoff.FromMs(50, 2_000);

    private readonly long _startMs = node.MonotonicMs;
    private volatile SyncRounds? _rounds;
    private long _logAtMs = long.MinValue;

    /// <summary>Why the last attempt failed; empty if it succeeded.</summary>
    public string RetryReason { get; private set; } = "";

    /// <inheritdoc cref="SyncRounds.Latest"/>
    public IndexedPoint? Latest => _rounds?.Latest;

    /// <summary>Runs until the epoch ends, or the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        using var client = new SourceClient(node, state);
        using var disconnect = stop.Register(client.Dispose);
        var source = new SourceCluster(node, client);
        var rounds = _rounds = new(node, source, store, stop);
        for (var failureCount = 0; node.State is var current && current.Epoch == state.Epoch; )
        {
            try
            {
                await RunAsync(current, source, rounds, stop);
                failureCount = 0;
            }
            catch (Exception e) when (e.IsExpected())
            {
                stop.ThrowIfCancellationRequested();
                Report(e.Message);
                client.Rotate();
                await node.PauseAsync(Retries.DelayMsAfter(++failureCount), stop);
            }

            if (state.Role == StandbyRole.Following && state.Coordinator == node.ProcessId)
                await node.PauseAsync(Math.Max(1, rounds.DueMs - node.MonotonicMs), stop);
        }
    }

    private async Task RunAsync(StandbyState current, SourceCluster source, SyncRounds rounds, CancellationToken stop)
    {
        Invariant.Check(current.IsCoordinated() && current.Role == state.Role);
        switch (current.Role)
        {
            case var role when current.Coordinator != node.ProcessId:
                await node.ChangeAsync(current, node.NextOf(current, role));
                break;
            case StandbyRole.Following:
                Report(await rounds.RunAsync(new()) ?? "");
                await StoreBrokersAsync(current, source.Client.Advertised);
                break;
            case StandbyRole.Switching:
                await new Switchover(node, source, rounds, store, stop).RunAsync(Report);
                break;
            case StandbyRole.Cancelling:
                if (!current.IsKafka)
                    await source.FenceAsync(isFenced: false);
                await node.ChangeAsync(current, node.NextOf(current, StandbyRole.Following));
                break;
            case StandbyRole.Promoting:
                await new Promotion(node, current, store, stop).RunAsync(mayDefer: node.MonotonicMs - _startMs > DeferAfterMs);
                break;
            case StandbyRole.Verifying when current.Promotion!.IsCompared:
                await new DeferredPromotion(node, current, store, stop).RunAsync();
                break;
            default:
                await new Promotion(node, current, store, stop).VerifyAsync(source.Client);
                break;
        }
    }

    /// <summary>Stores the source's addresses when it has a new one.</summary>
    private async Task StoreBrokersAsync(StandbyState current, List<string> advertised)
    {
        if (advertised.TrueForAll(current.Brokers.Contains))
            return;
        var next = node.NextOf(current, current.Role);
        next.Brokers = advertised;
        await node.ChangeAsync(current, next);
    }

    /// <summary>Logs a failure if it repeats. A single one is usual during an election.</summary>
    private void Report(string reason)
    {
        var repeats = reason.Length > 0 && RetryReason.Length > 0;
        RetryReason = reason.TrimEnd('.');
        if (!repeats || node.MonotonicMs < _logAtMs)
            return;
        _logAtMs = node.MonotonicMs + LogIntervalMs;
        node.Log.LogStandbyDelayed(RetryReason);
    }
}
