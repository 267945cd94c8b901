using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.Records;

namespace LogCluster.QueueService.Topologies;

/// <summary>This node's copy of the topology, and its way to the leader; see <see cref="TopologyLeases"/>. Thread-safe.</summary>
/// <param name="onQueueDeleted">Gets the id of each queue that was ready and is no more.</param>
/// <param name="onOptionsChanged">Called when queues may have other options.</param>
internal sealed class TopologyCache(AmqpContext node, NodeLinks links, Action<Uuid> onQueueDeleted, Action onOptionsChanged)
{
    private const int RetryPauseMs = 50;

    /// <summary>A copy that is older may miss a tombstone, which compaction removes after an hour.</summary>
    private const int AgeMsMax = 1_200_000;

    /// <summary>The time that a fail-over may take after the session of the former leader has timed out.</summary>
    private const int FailOverMs = 5_000;

    private static readonly TimeSpan CatchUpMax = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly OffsetMonitor _applied = new(node.Time, initialOffset: -1);
    private readonly MemoryCharge _memory = new(node.Budgets.AmqpObjects);
    private volatile Topology _state = new();
    private long _seenOffset;
    private long _version;
    private (Topology?, long) _announcedPolicies;
    private long _leaseStartMs = long.MinValue;
    private long _fencedMs = long.MinValue;
    private long _lastHeardMs = long.MaxValue;
    private volatile bool _wasLeaderInDoubt;

    /// <summary>True while the copy has every change that was confirmed to a client.</summary>
    public bool HasLease
    {
        get
        {
            var (startMs, monotonicMs) = (Volatile.Read(ref _leaseStartMs), node.MonotonicMs);
            return monotonicMs < startMs + TopologyLeases.FencedLeaseMs
                || (monotonicMs < startMs + TopologyLeases.LeaseMs && !node.Gate.IsInDoubt && startMs > Volatile.Read(ref _fencedMs));
        }
    }

    /// <summary>When the last lease began, on the monotonic clock; <see cref="long.MinValue"/> if there was none.</summary>
    public long LeaseStartMs => Volatile.Read(ref _leaseStartMs);

    /// <summary>True if the leader had no contact with the controller when it last responded.</summary>
    public bool WasLeaderInDoubt => _wasLeaderInDoubt;

    /// <summary>Says so in a sentence if no leader has responded for longer than a fail-over takes; otherwise null.</summary>
    public string? Outage =>
        !HasLease && Volatile.Read(ref _lastHeardMs) < node.MonotonicMs - node.Config.BrokerSessionTimeoutMs - FailOverMs
            ? "This node runs, but reaches no leader of __amqp_topology, so it serves no queue. Most nodes may be down."
            : null;

    /// <summary>The copy has all records below this offset.</summary>
    public long AppliedOffset => _applied.Current;

    /// <summary>The copy shows no record from this offset on.</summary>
    public long SeenOffset => Volatile.Read(ref _seenOffset);

    /// <summary>Rises after each change of the copy, and when it gets a lease after having none.</summary>
    public long Version => Volatile.Read(ref _version);

    public List<AmqpPolicy> Policies
    {
        get
        {
            lock (_lock)
                return [.. _state.Policies];
        }
    }

    /// <summary>With the delay queues, which clients must not see.</summary>
    public List<AmqpQueue> Queues
    {
        get
        {
            lock (_lock)
                return [.. _state.Queues.Where(queue => queue.Phase == QueuePhase.Ready)];
        }
    }

    /// <summary>The exchanges and queues of clients.</summary>
    public List<Destination> Destinations
    {
        get
        {
            lock (_lock)
                return [.. _state.Exchanges, .. Queues.Where(queue => !queue.IsDelayQueue)];
        }
    }

    private TopicImage? Topic => node.Image.FindTopic(InternalTopic.AmqpTopology.Name);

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

    /// <summary>Under the lock, because a queue has another policy for a moment while its own is replaced.</summary>
    public QueueOptions? OptionsOf(Uuid queue)
    {
        lock (_lock)
            return IfReady(_state.Find(queue))?.Options;
    }

    /// <summary>The declaration of a queue in any phase; null if the copy lacks it.</summary>
    public QueueDeclaration? DeclarationOf(Uuid queue)
    {
        lock (_lock)
            return (_state.Find(queue) as AmqpQueue)?.Options.Declaration;
    }

    /// <summary>The hidden queue with the pending messages of an exchange; null unless it delays.</summary>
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

    /// <inheritdoc cref="RoutingTable.Route"/>
    public Destination? Route(
        AmqpExchange exchange,
        List<string> keys,
        MessageProperties properties,
        List<AmqpQueue> queues,
        RoutingWork work
    ) => _state.Routes.Route(exchange.Id, keys, properties, node.Authorizer, queues, work);

    /// <summary>Makes one attempt at a change. After a result, this copy has the change. After null, the caller may repeat it.</summary>
    public async Task<ChangeResult?> TryChangeAsync(IMessage change)
    {
        var result = await links.CallAsync<ChangeResult>(node.LeaderOf(Topic, 0), change);
        return result is not null && await _applied.WaitForAsync(result.Offset, CatchUpMax) == WaitOutcome.Reached ? result : null;
    }

    /// <summary>The metadata shows this node as fenced, so the leader may have stopped waiting for it.</summary>
    public void OnFenced() => Volatile.Write(ref _fencedMs, node.MonotonicMs);

    /// <summary>Runs until the node stops.</summary>
    public async Task RunAsync()
    {
        while (!node.IsStopped)
            await FollowAsync();
    }

    /// <summary>Reads the log from its start. The former copy stays in use until the new one has caught up.</summary>
    private async Task FollowAsync()
    {
        var state = new Topology(routes: true);
        var topicId = Topic?.Id;
        var offset = 0L;
        for (var heardMs = node.MonotonicMs; !node.IsStopped && Topic?.Id == topicId && node.MonotonicMs - heardMs < AgeMsMax; )
        {
            var askedMs = node.MonotonicMs;
            var fetch = new TopologyFetch { Offset = offset, MayWait = askedMs < _leaseStartMs + (TopologyLeases.FencedLeaseMs / 2) };
            if (await links.CallAsync<TopologyBatches>(node.LeaderOf(Topic, 0), fetch) is not { } response)
            {
                await node.PauseAsync(RetryPauseMs);
                continue;
            }

            Volatile.Write(ref _lastHeardMs, node.MonotonicMs);
            _wasLeaderInDoubt = response.IsLeaderInDoubt;
            if (response.HasDiverged)
                break;
            Volatile.Write(ref _seenOffset, response.NextOffset);
            Apply(response.Batches.Span, state);
            if (response.NextOffset != offset)
                Interlocked.Increment(ref _version);
            offset = response.NextOffset;
            heardMs = askedMs;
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
                throw new InvalidDataException($"{InternalTopic.AmqpTopology.Name} is damaged at offset {batch.Header.BaseOffset}.");
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                Destination? former;
                lock (_lock)
                    former = state.Apply(records.Current.Key.Span, records.Current.Value.Span);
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
