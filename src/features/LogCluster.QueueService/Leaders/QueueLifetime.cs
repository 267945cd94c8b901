using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.QueueService.Forwarding;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Decides when a queue without consumers is deleted, because it is auto-delete or has expired. A queue with pending delayed messages
/// counts as used until the last one is due. A parking queue, or the dead-letter queue of a subscription, expires once it is empty and
/// its source is deleted. A restored copy of a delay queue expires after its last message. Only the queue leader calls it.
/// </summary>
internal sealed class QueueLifetime(AmqpQueue queue, IQueueStore store, ForwardServices services, Action wake)
{
    /// <summary>How long a search result for delayed messages remains valid for deciding to delete the queue.</summary>
    private const int SearchValidMs = 1_000;

    /// <summary>How often a queue that the broker has created checks whether it is still needed.</summary>
    private const int CleanupIntervalMs = 60_000;

    private long? _expiresMs;
    private long _usedMs;
    private long _autoDeleteAtMs = long.MaxValue;
    private long _retryAtMs = long.MinValue;

    /// <summary>The search for delayed messages, started when the queue expires and discarded if the queue is used again.</summary>
    private Search? _search;

    /// <summary>The monotonic time when <see cref="PlanRemoval"/> should next be called.</summary>
    public long DueMs => Math.Max(_retryAtMs, Math.Min(_autoDeleteAtMs, ExpiresAtMs));

    /// <summary>Whether the last consumer of an auto-delete queue has left.</summary>
    public bool IsAbandoned => _autoDeleteAtMs != long.MaxValue;

    private long ExpiresAtMs => _search is { Result: null } ? long.MaxValue : _usedMs + _expiresMs ?? long.MaxValue;

    private AmqpContext Node => services.Node;

    private long? ConfiguredExpiresMs => (services.Topology.OptionsOf(queue.Id) ?? queue.Options).ExpiresMs;

    private bool IsEmpty => store.UncertainCount + store.Drive(window => store.CountReady(window) + window.OpenCount) == 0;

    public void FollowOptions()
    {
        var expiresMs =
            queue.Record.Copy is not null ? CleanupIntervalMs
            : Node.Image.RestoreSourceOf(queue.Record.Topic) is not null ? null
            : ConfiguredExpiresMs ?? (AutoCreatedQueues.ParentOf(queue) is null ? null : CleanupIntervalMs);
        if (expiresMs == _expiresMs)
            return;
        _expiresMs = expiresMs;
        OnUsed();
    }

    public void OnUsed() => (_usedMs, _search) = (Node.MonotonicMs, null);

    /// <summary>Records that the last consumer has left, and schedules the deletion of an auto-delete queue.</summary>
    /// <param name="graceMs">How long an auto-delete queue waits for another consumer.</param>
    public void OnLastConsumerLeft(int graceMs)
    {
        OnUsed();
        _autoDeleteAtMs = queue.Record.IsAutoDelete ? _usedMs + graceMs : long.MaxValue;
    }

    public void RetryAfter(int pauseMs) => _retryAtMs = Node.MonotonicMs + pauseMs;

    /// <summary>
    /// Returns the request that deletes the queue, or null if the queue must stay for now. Call once <c>DueMs</c> has passed.
    /// </summary>
    public TopologyRemoval? PlanRemoval()
    {
        var removal = new TopologyRemoval { Id = queue.Id, IsFromLeader = true };
        // JMS discards the delayed messages of a non-durable subscription together with it.
        if (_autoDeleteAtMs <= Node.MonotonicMs || queue.Subscription is { IsDurable: false })
            return removal;
        // The topology leader checks again, because a client may be subscribing right now.
        removal.IfUnused = ConfiguredExpiresMs is null && queue.Record.Copy is null;
        var mayExpire = removal.IfUnused
            ? AutoCreatedQueues.IsOrphaned(queue, services.Topology.FindQueue) && IsEmpty
            : !Node.Image.IsHidden(queue.Record.Topic);
        if (mayExpire)
            return LacksDelayedMessages() ? removal : null;
        OnUsed();
        return null;
    }

    /// <summary>Returns true once it is certain that no delayed message is pending. Otherwise it searches, or postpones expiry.</summary>
    private bool LacksDelayedMessages()
    {
        if (_search?.Result is not { } result || Node.MonotonicMs > result.EndMs + SearchValidMs)
            return services.Topology.HasLease && !TryStartSearch();
        if (result.LastDueMs == 0)
            return true;
        // After an outage of the delay queue, its late messages arrive at once. Their consumers get a full period too.
        OnUsed();
        _usedMs += Math.Max(0, result.LastDueMs - Node.Clock.DeliveryMs ?? 0);
        return false;
    }

    /// <summary>Starts a search for the queue's delayed messages. Returns false if no delay queue can contain any.</summary>
    private bool TryStartSearch()
    {
        var (target, delayQueues) = queue.Record.Copy is null
            ? (queue, DeliveryDelays.SourcesOf(queue, services.Topology))
            : (DeliveryDelays.TargetOf(queue.Record, name => services.Topology.FindQueue(queue.VirtualHost, name)), [queue]);
        if (target is null || delayQueues is [])
            return false;
        var search = _search = new();
        Node.Spawn(async () =>
        {
            var lastDueMs = await services.Delays.FindLastDueMsAsync(target, delayQueues);
            search.Result = new(lastDueMs, Node.MonotonicMs);
            wake();
        });
        return true;
    }

    private sealed class Search
    {
        /// <summary>The search result, which another thread may set; null while the search runs.</summary>
        public SearchResult? Result
        {
            get => Volatile.Read(ref field);
            set => Volatile.Write(ref field, value);
        }
    }

    /// <summary>The result of a search for delayed messages.</summary>
    /// <param name="LastDueMs">See <see cref="DelaySurvey.FindLastDueMsAsync"/>.</param>
    private sealed record SearchResult(long? LastDueMs, long EndMs);
}
