using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.Records;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Caches the topology on this node and forwards changes to the topology leader; see <see cref="TopologyLeases"/>. Thread-safe.
/// </summary>
/// <param name="onQueueDeleted">Gets the id of each queue that is no longer ready.</param>
/// <param name="onOptionsChanged">Called when queue options may have changed.</param>
internal sealed class TopologyCache(AmqpContext node, NodeLinks links, Action<Uuid> onQueueDeleted, Action onOptionsChanged)
{
    private const int RetryPauseMs = 50;

    /// <summary>The number of deletions with if-empty that are remembered for the writes that were in flight.</summary>
    private const int SealedDeletionsMax = 4_096;

    /// <summary>The time that a failover may take after the session of the former leader has timed out.</summary>
    private const int FailOverMs = 5_000;

    private static readonly TimeSpan CatchUpMax = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly OffsetMonitor _applied = new(node.Time, initialOffset: -1);
    private readonly MemoryCharge _memory = new(node.Budgets.AmqpObjects);
    private readonly Queue<Uuid> _sealedDeletions = new();
    private volatile Topology _state = new();
    private long _seenOffset;
    private long _version;
    private (Topology?, long) _announcedPolicies;
    private ((Topology, long) Policies, HashSet<string> Names) _limitedHosts;
    private long _leaseStartMs = long.MinValue;
    private long _fencedMs = long.MinValue;
    private long _lastHeardMs = long.MaxValue;

    /// <summary>Whether this node holds a lease, which guarantees that the cache has every change confirmed to a client.</summary>
    public bool HasLease
    {
        get
        {
            var (startMs, monotonicMs) = (Volatile.Read(ref _leaseStartMs), node.MonotonicMs);
            return monotonicMs < startMs + TopologyLeases.FencedLeaseMs
                || (
                    monotonicMs < startMs + TopologyLeases.LeaseMs
                    && !node.Services.Gate.IsInDoubt
                    && startMs > Volatile.Read(ref _fencedMs)
                );
        }
    }

    /// <summary>When the last lease began, on the monotonic clock; <see cref="long.MinValue"/> if there was none.</summary>
    public long LeaseStartMs => Volatile.Read(ref _leaseStartMs);

    /// <summary>An outage message if no leader has responded for longer than a failover takes; otherwise null.</summary>
    public string? Outage =>
        !HasLease && Volatile.Read(ref _lastHeardMs) < node.MonotonicMs - node.Config.BrokerSessionTimeoutMs - FailOverMs
            ? "This node cannot reach the leader of __amqp_topology, so it serves no queue. A majority of the nodes may be down."
            : null;

    /// <summary>The offset below which the cache has applied all records.</summary>
    public long AppliedOffset => _applied.Current;

    /// <summary>An exclusive upper bound on the offsets of the records visible in the cache.</summary>
    public long SeenOffset => Volatile.Read(ref _seenOffset);

    /// <summary>A counter that increases after each cache change, and when the node regains a lease.</summary>
    public long Version => Volatile.Read(ref _version);

    public List<AmqpPolicy> Policies
    {
        get
        {
            lock (_lock)
                return [.. _state.Policies];
        }
    }

    /// <summary>All ready queues, including delay queues, which clients must not see.</summary>
    public List<AmqpQueue> Queues
    {
        get
        {
            lock (_lock)
                return [.. _state.Queues.Where(queue => queue.Phase == QueuePhase.Ready)];
        }
    }

    /// <summary>The exchanges and queues visible to clients.</summary>
    public List<Destination> Destinations
    {
        get
        {
            lock (_lock)
                return [.. _state.Exchanges, .. Queues.Where(queue => !queue.IsDelayQueue)];
        }
    }

    /// <summary>The auto-delete exchanges whose deletion was postponed.</summary>
    public List<AmqpExchange> AbandonedExchanges
    {
        get
        {
            lock (_lock)
                return [.. _state.Exchanges.Where(exchange => exchange.Record.IsAbandoned && _state.BindingsFrom[exchange.Id].Count == 0)];
        }
    }

    private TopicImage? Topic => node.Image.FindTopic(SystemTopic.AmqpTopology.Name);

    public AmqpExchange? FindExchange(string virtualHost, string name)
    {
        lock (_lock)
            return _state.FindExchange(virtualHost, name);
    }

    public AmqpQueue? FindQueue(string virtualHost, string name)
    {
        lock (_lock)
            return IfReady(_state.FindQueue(virtualHost, name)) is { IsDelayQueue: false } queue ? queue : null;
    }

    public AmqpQueue? FindQueue(Uuid id)
    {
        lock (_lock)
            return IfReady(_state.Find(id));
    }

    /// <summary>
    /// Returns a ready queue's options, or null. Takes the lock to avoid seeing intermediate options while a policy is being replaced.
    /// </summary>
    public QueueOptions? OptionsOf(Uuid queue)
    {
        lock (_lock)
            return IfReady(_state.Find(queue))?.Options;
    }

    /// <summary>Returns whether a queue was recently deleted under a seal; see <see cref="QueueSeals"/>.</summary>
    public bool WasDeletedIfEmpty(Uuid queue)
    {
        lock (_lock)
            return FindQueue(queue) is null && _sealedDeletions.Contains(queue);
    }

    /// <summary>Returns whether an operator policy limits the length of any queues in a virtual host.</summary>
    public bool HasOperatorLimit(string virtualHost)
    {
        lock (_lock)
        {
            if (_limitedHosts.Policies != (_state, _state.PolicyChanges))
                _limitedHosts = ((_state, _state.PolicyChanges), [with(StringComparer.Ordinal), .. _state.LimitedHosts]);
            return _limitedHosts.Names.Contains(virtualHost);
        }
    }

    /// <summary>Returns the declaration of a queue in any phase, or null if it is not cached.</summary>
    public QueueDeclaration? DeclarationOf(Uuid queue)
    {
        lock (_lock)
            return (_state.Find(queue) as AmqpQueue)?.Options.Declaration;
    }

    /// <summary>Returns the hidden delay queue of an exchange, or null if it is not a delayed exchange.</summary>
    public AmqpQueue? DelayQueueOf(AmqpExchange exchange)
    {
        lock (_lock)
            return exchange.DelayQueue is { } name ? _state.FindQueue(exchange.VirtualHost, name) : null;
    }

    public List<(Destination Source, BindingRecord Record)> BindingsTo(Destination target)
    {
        lock (_lock)
            return
            [
                .. from binding in _state.BindingsTo[target.Id]
                let source = _state.Find(binding.Record.Source)
                where source is not null
                select (source, binding.Record),
            ];
    }

    public AmqpBinding? FindBinding(BindingRecord like)
    {
        lock (_lock)
            return _state.FindBinding(like);
    }

    /// <inheritdoc cref="RoutingTable.HasExactSubscription"/>
    public bool HasExactSubscription(string virtualHost, string topic) => _state.Routes.HasExactSubscription(virtualHost, topic);

    /// <inheritdoc cref="RoutingTable.Route"/>
    public Destination? Route(
        AmqpExchange exchange,
        List<string> keys,
        MessageProperties properties,
        List<AmqpQueue> queues,
        RoutingWork work
    ) => _state.Routes.Route(exchange.Id, keys, properties, node.Services.Authorizer, queues, work);

    /// <summary>Submits a change once, and waits until this cache reflects the result. Returns null if the caller should retry.</summary>
    public async Task<ChangeResult?> TryChangeAsync(IMessage change)
    {
        var result = await links.CallAsync<ChangeResult>(node.Cluster.LeaderOf(Topic, 0), change);
        return result is not null && await _applied.WaitForAsync(result.Offset, CatchUpMax) == WaitOutcome.Reached ? result : null;
    }

    /// <summary>Shortens the lease because this node was fenced, so the leader may have stopped waiting for it.</summary>
    public void OnFenced() => Volatile.Write(ref _fencedMs, node.MonotonicMs);

    /// <summary>Follows the topology log until the node stops.</summary>
    public async Task RunAsync()
    {
        while (!node.IsStopped)
            await FollowAsync();
    }

    /// <summary>
    /// Rebuilds the cache from the start of the topology log, and then follows the log. The previous state stays in use until the rebuild
    /// catches up.
    /// </summary>
    private async Task FollowAsync()
    {
        var state = new Topology(routes: true);
        var topicId = Topic?.Id;
        var offset = 0L;
        CompactionMark? previousMark = null;
        while (!node.IsStopped && Topic?.Id == topicId)
        {
            var askedMs = node.MonotonicMs;
            var fetch = new TopologyFetch { Offset = offset, MayWait = askedMs < _leaseStartMs + (TopologyLeases.FencedLeaseMs / 2) };
            if (await links.CallAsync<TopologyBatches>(node.Cluster.LeaderOf(Topic, 0), fetch) is not { } response)
            {
                await node.PauseAsync(RetryPauseMs);
                continue;
            }

            Volatile.Write(ref _lastHeardMs, node.MonotonicMs);
            var mark = CompactionMark.FromWire(response.MarkEndOffset, response.MarkId);
            if (response.HasDiverged || mark?.Invalidates(offset, previousMark) == true)
                break;
            previousMark = mark;
            Volatile.Write(ref _seenOffset, response.NextOffset);
            Apply(response.Batches.Span, state);
            if (response.NextOffset != offset)
                Interlocked.Increment(ref _version);
            offset = response.NextOffset;
            if (offset < response.EndOffset)
                continue;
            var isNews = !HasLease || state != _state;
            Use(state);
            Volatile.Write(ref _leaseStartMs, askedMs);
            if (isNews)
                Interlocked.Increment(ref _version);
            if (_announcedPolicies != (state, state.PolicyChanges))
                onOptionsChanged();
            _announcedPolicies = (state, state.PolicyChanges);
            _applied.Advance(offset);
        }

        Volatile.Write(ref _leaseStartMs, long.MinValue);
    }

    private void Apply(ReadOnlySpan<byte> batches, Topology state)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (!batch.IsCrcValid())
                throw new InvalidDataException($"{SystemTopic.AmqpTopology.Name} is damaged at offset {batch.Header.BaseOffset}.");
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                Destination? former;
                lock (_lock)
                {
                    former = state.Apply(records.Current.Key.Span, records.Current.Value.Span);
                    if (IfReady(former) is { Record.Seal.IsZero: false } && IfReady(state.Find(former!.Id)) is null)
                        _sealedDeletions.Enqueue(former.Id);
                    if (_sealedDeletions.Count > SealedDeletionsMax)
                        _sealedDeletions.Dequeue();
                }

                if (IfReady(former) is { } queue && FindQueue(queue.Id) is null)
                    onQueueDeleted(queue.Id);
            }
        }
    }

    private void Use(Topology state)
    {
        _memory.Set(state.MemoryBytes);
        if (state == _state)
            return;
        var former = Queues;
        lock (_lock)
            _state = state;
        _applied.Reset(-1);
        foreach (var queue in former.Where(queue => FindQueue(queue.Id) is null))
            onQueueDeleted(queue.Id);
    }

    private static AmqpQueue? IfReady(Destination? found) => found is AmqpQueue { Phase: QueuePhase.Ready } queue ? queue : null;
}
