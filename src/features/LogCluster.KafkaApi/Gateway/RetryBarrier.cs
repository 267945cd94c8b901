using LogCluster.Core;
using LogCluster.Networking;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Preserves the batch order of a non-idempotent producer. After a batch fails, it rejects the partition's batches that the client sent
/// before it saw the failure, because they would reach the new leader before the retry. Belongs to one client connection. Thread-safe.
/// </summary>
/// <remarks>
/// These batches have no sequence numbers, so the barrier recognizes the retry by the client's backoff: all errors have been sent, and no
/// batch has arrived for a while. Only time spent waiting for the client counts, so a backlog in the socket does not look like a backoff.
/// A client that does not retry never backs off. Its batches pass once it has had time to see the failure and has no backlog.
/// Record timestamps reveal a backlog in the client's own buffers: its batches are older on arrival than usual.
/// </remarks>
internal sealed class RetryBarrier(Connection connection, TimeProvider time)
{
    /// <summary>The usual limit of in-flight requests. More pending batches indicate a backlog that is still draining.</summary>
    private const int InFlightMax = 5;

    /// <summary>The pause that identifies a retry: half of the clients' default <c>retry.backoff.ms</c>.</summary>
    private static readonly TimeSpan BackoffMin = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// The shorter pause that suffices to identify a retry when the batch has the same timestamp as the first failed batch.
    /// </summary>
    private static readonly TimeSpan RepeatBackoffMin = TimeSpan.FromMilliseconds(10);

    /// <summary>The time for an error to reach the client. A client that still sends new batches afterwards is not retrying.</summary>
    private static readonly TimeSpan RoundTripMax = TimeSpan.FromMilliseconds(100);

    /// <summary>The waiting time after which the barrier opens for a client that neither backs off nor sends recent batches.</summary>
    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(1);

    /// <summary>The time that a backlog has to drain before the connection is closed to discard it.</summary>
    private static readonly TimeSpan ClosedMax = TimeSpan.FromSeconds(5);

    private readonly WaitClock _waited = connection.ReceiveWait = new(time);
    private readonly Lock _lock = new();
    private readonly Dictionary<TopicIdPartition, Pipeline> _pipelines = [];

    /// <summary>The lowest age of any batch on arrival, which includes the client's clock offset and linger time.</summary>
    private double _ageMsMin = double.MaxValue;

    /// <summary>
    /// Whether the connection must stop forwarding and close, because a persistent backlog makes the retry undetectable. The client then
    /// resends all unacknowledged batches in order.
    /// </summary>
    public bool MustDisconnect { get; private set; }

    /// <summary>Registers a batch and decides whether it may be forwarded. The caller must complete the ticket either way.</summary>
    public Ticket Admit(TopicIdPartition id, long baseTimestampMs, BatchOrder.Destination destination)
    {
        lock (_lock)
        {
            var ageMs = (double)time.GetUtcNow().ToUnixTimeMilliseconds() - baseTimestampMs;
            _ageMsMin = Math.Min(_ageMsMin, ageMs);
            var isRecent = ageMs - _ageMsMin < BackoffMin.TotalMilliseconds;
            if (!_pipelines.TryGetValue(id, out var pipeline) || MayReopen(pipeline, baseTimestampMs, isRecent))
                _pipelines[id] = pipeline = new(id, destination) { BeganRecent = isRecent || pipeline?.BeganRecent == true };
            MustDisconnect |= pipeline.Drained is { } drained && time.GetElapsedTime(drained.Timestamp) >= ClosedMax;
            // Batches that are still in flight to the former leader may fail.
            pipeline.IsClosed |= destination != pipeline.Destination;
            var extendsWait = !pipeline.IsClosed || !isRecent;
            pipeline.PendingCount++;
            pipeline.HadBacklog |= pipeline.PendingCount > InFlightMax;
            pipeline.ForwardedCount += pipeline.IsClosed ? 0 : 1;
            return new(pipeline, !pipeline.IsClosed, extendsWait, baseTimestampMs, connection.RequestCount);
        }
    }

    /// <summary>Records the outcome of a batch. A failure stays pending until the responses before it have been sent.</summary>
    public async Task CompleteAsync(Ticket ticket, bool hasFailed)
    {
        var pipeline = ticket.Pipeline;
        if (hasFailed)
        {
            lock (_lock)
                pipeline.IsClosed = true;
            await connection.WaitUntilSentAsync(ticket.EarlierRequestCount);
        }

        lock (_lock)
        {
            if (hasFailed)
                pipeline.FailedTimestampMs = Math.Min(pipeline.FailedTimestampMs, ticket.TimestampMs);
            pipeline.PendingCount--;
            pipeline.ForwardedCount -= ticket.IsAdmitted ? 1 : 0;
            Invariant.Check(pipeline.ForwardedCount >= 0 && pipeline.ForwardedCount <= pipeline.PendingCount);
            if (pipeline.IsClosed)
            {
                pipeline.LastResponse = _waited.Elapsed;
                if (ticket.ExtendsWait)
                    pipeline.RoundTripStart = pipeline.LastResponse;
                if (pipeline.ForwardedCount == 0)
                    pipeline.Drained ??= (pipeline.LastResponse, time.GetTimestamp());
            }
            else if (pipeline.PendingCount == 0)
            {
                _pipelines.Remove(pipeline.Id);
            }
        }
    }

    private bool MayReopen(Pipeline pipeline, long timestampMs, bool isRecent)
    {
        if (pipeline.Drained is not { } drained)
            return false;
        var waited = _waited.Elapsed;
        // An overloaded client also pauses in the middle of its backlog.
        var isBacklog = pipeline.HadBacklog && !isRecent && timestampMs > pipeline.FailedTimestampMs;
        var isRepeat = pipeline is { BeganRecent: true, HadBacklog: false } && timestampMs == pipeline.FailedTimestampMs;
        var hasBackedOff = !isBacklog && waited - pipeline.LastResponse >= (isRepeat ? RepeatBackoffMin : BackoffMin);
        var skipsRetry = isRecent && waited - pipeline.RoundTripStart >= RoundTripMax;
        return (pipeline.PendingCount == 0 && (hasBackedOff || skipsRetry))
            || (pipeline.PendingCount <= InFlightMax && waited - drained.Waited >= WaitMax);
    }

    /// <summary>The barrier's admission decision for one batch, which the caller passes to <c>CompleteAsync</c>.</summary>
    /// <param name="ExtendsWait">Whether the client needs another round trip to see this batch fail.</param>
    public readonly record struct Ticket(Pipeline Pipeline, bool IsAdmitted, bool ExtendsWait, long TimestampMs, long EarlierRequestCount);

    /// <summary>Consecutive batches of one partition to one destination. Guarded by the barrier's lock.</summary>
    public sealed record Pipeline(TopicIdPartition Id, BatchOrder.Destination Destination)
    {
        /// <summary>Whether further batches are rejected.</summary>
        public bool IsClosed { get; set; }

        /// <summary>The number of batches without a response, including rejected batches.</summary>
        public int PendingCount { get; set; }

        /// <summary>The number of pending batches that were forwarded.</summary>
        public int ForwardedCount { get; set; }

        /// <summary>The time of the latest response, measured as the connection's cumulative wait for its client.</summary>
        public TimeSpan LastResponse { get; set; }

        /// <summary>
        /// The time of the latest response to a forwarded, queued or retried batch, on the same clock as <c>LastResponse</c>.
        /// </summary>
        public TimeSpan RoundTripStart { get; set; }

        /// <summary>The lowest base timestamp of the failed batches, which the retry repeats.</summary>
        public long FailedTimestampMs { get; set; } = long.MaxValue;

        /// <summary>
        /// Whether the first batch had a recent timestamp on its first attempt. If so, timestamps can distinguish the batches.
        /// </summary>
        public bool BeganRecent { get; init; }

        /// <summary>Whether more than <see cref="InFlightMax"/> batches have been pending at once.</summary>
        public bool HadBacklog { get; set; }

        /// <summary>When the last forwarded batch of a closed pipeline completed; null until then.</summary>
        public (TimeSpan Waited, long Timestamp)? Drained { get; set; }
    }
}
