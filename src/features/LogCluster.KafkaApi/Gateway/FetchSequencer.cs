using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Quotas;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Sequences the split requests of one connection. The connection keeps reading during a long poll, so it notices signals and disconnects.
/// The next request ends the poll and starts after it. Used by the receiving loop; <see cref="CompleteFetchNow"/> is thread-safe.
/// </summary>
#pragma warning disable CA1001 // A source without a timer holds nothing to release.
internal sealed class FetchSequencer(GatewayNode node, Connection connection, IRequestRouter? router)
#pragma warning restore CA1001
{
    /// <summary>
    /// How long a fetch continues waiting after the next fetch arrives. This overlap prevents pipelined fetches from busy-looping.
    /// </summary>
    private static readonly TimeSpan OverlapMax = TimeSpan.FromMilliseconds(500);

    private volatile CancellationTokenSource? _completeNow;
    private Task _fetch = Task.CompletedTask;

    /// <summary>Completes the waiting fetch, if any, with the records that are available.</summary>
    public void CompleteFetchNow() => _completeNow?.Cancel();

    public RequestRun Start(PooledBuffer frame, RequestUsage? usage)
    {
        if (_fetch.IsCompleted && !(IsFetch(frame) && connection.UnsentBytes > 0))
            return StartNow(frame, usage);
        var started = StartLaterAsync(frame, usage);
        return new(OrderedAsync(started), ResponseAsync(started));

        static async ValueTask OrderedAsync(Task<RequestRun> run) => await (await run).Ordered;

        static async ValueTask<WireWriter?> ResponseAsync(Task<RequestRun> run) => await (await run).Response;
    }

    private static bool IsFetch(PooledBuffer frame) => frame.Span is [0, (byte)ApiKey.Fetch or (byte)ApiKey.ShareFetch, ..];

    private RequestRun StartNow(PooledBuffer frame, RequestUsage? usage)
    {
        Invariant.Check(_fetch.IsCompleted);
        var completeNow = _completeNow = IsFetch(frame) ? new() : null;
        var run = node.Table.Start(frame, connection, connection.Origin, usage, new(router, IsSplit: true, completeNow));
        if (completeNow is null)
            return run;
        _fetch = ApiTable.EndOf(run.Response).AsTask();
        return run with { Ordered = default };
    }

    private async Task<RequestRun> StartLaterAsync(PooledBuffer frame, RequestUsage? usage)
    {
        // A client that does not read must not pile up records.
        var sent = IsFetch(frame) ? connection.WaitUntilSentAsync() : default;
        if (!IsFetch(frame))
            CompleteFetchNow();
        using (node.Time.CreateTimer(_ => CompleteFetchNow(), null, OverlapMax, Timeout.InfiniteTimeSpan))
            await _fetch;
        await sent;
        // The fetch may have used up a quota.
        if (connection.Mute.IsOn)
            await connection.Mute.WaitAsync(connection);
        var startedAt = node.Time.GetTimestamp();
        var run = StartNow(frame, usage);
        usage?.Charge(node.Time.GetElapsedTime(startedAt));
        return run;
    }
}
