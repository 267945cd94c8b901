using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Links;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.QueueService.Forwarding;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Starts and tracks the queue leaders on this node. A leader starts on its first message or in <see cref="StartAll"/>. Thread-safe.
/// </summary>
internal sealed class LeaderTable(
    TopologyCache topology,
    QueueProvisioner provisioner,
    ForwardServices forwarding,
    NodeLinks links,
    AmqpContext node
)
{
    private const int FailurePauseMs = 100;
    private const int WatchIntervalMs = 1_000;
    private const int PoolTrimIntervalMs = 15_000;
    private const int HandoverMsMax = 2_000;

    private static readonly RetryPolicy HandoverRetries = RetryPolicy.Failover with { FirstPauseMs = 5, EndsByDeadline = true };

    private static readonly TimeSpan DescriptionTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly Dictionary<Uuid, Dictionary<int, QueueLeader>> _byQueue = [];
    private long _endedCount;

    /// <summary>The number of leaders that have stopped or failed to start.</summary>
    public long EndedCount => Volatile.Read(ref _endedCount);

    public List<QueueLeader> All
    {
        get
        {
            lock (_lock)
                return [.. _byQueue.Values.SelectMany(leaders => leaders.Values)];
        }
    }

    /// <summary>Registers the handlers for inter-node messages to queue leaders. Each handler runs on the target leader's loop.</summary>
    public void RegisterHandlers()
    {
        Handle<QueueUpdate>(update => (update.Queue, update.Partition), (leader, message) => leader.UpdateAsync(message));
        Handle<QueueHandover>(former => (former.Queue, former.Partition), (leader, former, call) => leader.ApplyHandover(former, call));
        Handle<QueueAppend>(append => (append.Queue, 0), (leader, append, call) => leader.Append(append, call));
        Handle<QueueFlush>(flush => (flush.Queue, flush.Partition), (leader, _, call) => leader.Flush(call));
        Handle<QueueRoom>(room => (room.Queue, 0), RespondAfterDispatch);
        Handle<CountMessages>(PartitionOf, RespondAfterDispatch);
        Handle<PurgeMessages>(PartitionOf, RespondAfterDispatch);
        Handle<ReadMessage>(PartitionOf, RespondAfterDispatch);
        Handle<SkipMessage>(PartitionOf, RespondAfterDispatch);
        HandleStep<PrepareSettlements>((participant, step) => participant.Prepare(step));
        HandleStep<CommitSettlements>((participant, step) => participant.CommitOnePhase(step));
        HandleStep<StageMessages>((participant, step) => participant.Stage(step));
        HandleStep<CommitPrepared>((participant, step) => participant.Complete(step.Producer, isCommit: true));
        HandleStep<AbortPrepared>((participant, step) => participant.Complete(step.Producer, isCommit: false));

        static void RespondAfterDispatch(QueueLeader leader, IMessage request, Incoming call) => leader.RespondAfterDispatch(call);
    }

    private static (Uuid, int) PartitionOf(LeaderOperation operation) => (operation.Queue, operation.Partition);

    private void HandleStep<T>(Func<TransactionParticipant, T, ErrorCode> execute)
        where T : ParticipantOperation =>
        Handle<T>(PartitionOf, (leader, step, call) => leader.Transactions.RespondWhenStored(call, execute(leader.Transactions, step)));

    private void Handle<T>(Func<T, (Uuid, int)> partitionOf, Action<QueueLeader, T, Incoming> handle)
        where T : IMessage => Handle(partitionOf, (leader, message) =>
        {
            handle(leader, (T)message.Body, message);
            return ValueTask.CompletedTask;
        });

    private void Handle<T>(Func<T, (Uuid, int)> partitionOf, LeaderHandler handle)
        where T : IMessage => links.HandleInOrder<T>((body, message) => Post(partitionOf(body), message, handle));

    private void Post((Uuid Queue, int Partition) target, Incoming message, LeaderHandler handle)
    {
        // No change of the metadata would announce the death of a node that is fenced already.
        var isTaken = node.Cluster.IsLive(message.From) && Open(target.Queue, target.Partition)?.TryPost(message, handle) == true;
        if (!isTaken)
            links.Refuse(message);
    }

    /// <summary>Starts all missing queue leaders, so that expiry and trimming run even for queues without clients.</summary>
    public void StartAll()
    {
        foreach (var queue in topology.Queues)
        {
            for (var partition = queue.PartitionCount(node.Image) - 1; partition >= 0; partition--)
                Open(queue.Id, partition);
        }
    }

    /// <summary>Samples rates and detects wall clock jumps for all leaders, so that idle leaders can sleep.</summary>
    /// <param name="sampleOthers">Samples the node's other rates.</param>
    public async Task WatchAsync(Action sampleOthers)
    {
        var wallClock = new WallClockWatch(node.Time, () => node.Clock.DeliveryMs);
        for (var round = 0L; !node.IsStopped; round++)
        {
            await node.PauseAsync(WatchIntervalMs);
            if (round % (PoolTrimIntervalMs / WatchIntervalMs) == 0)
                node.Budgets.Bodies.Trim();
            if (wallClock.TakeStep())
                All.ForEach(leader => leader.Wake());
            if (round % (QueueMeter.SampleIntervalMs / WatchIntervalMs) != 0)
                continue;
            All.ForEach(leader => leader.Meter.Sample(node.MonotonicMs));
            sampleOthers();
        }
    }

    /// <summary>Returns statistics for these queues from the local leaders that respond in time.</summary>
    public async Task<List<SurveyResult.LeaderFacts>> DescribeAsync(List<Uuid> queues)
    {
        var leaders =
            from queue in queues.Select(topology.FindQueue).OfType<AmqpQueue>()
            from partition in Enumerable.Range(0, queue.PartitionCount(node.Image))
            select Open(queue.Id, partition);
        var results = await AskAsync<SurveyResult.LeaderFacts?>(
            leaders,
            (leader, result) => leader.TryDescribe(result),
            DescriptionTimeout
        );
        return [.. results.OfType<SurveyResult.LeaderFacts>()];
    }

    /// <summary>Makes all leaders store their delivery progress before shutdown, within a short timeout.</summary>
    public Task DrainAsync() => AskAsync<bool>(All, (leader, result) => leader.TryDrain(result), DrainTimeout);

    public void Stop(Uuid queue)
    {
        lock (_lock)
        {
            foreach (var leader in _byQueue.GetValueOrDefault(queue, []).Values)
                leader.Stop();
        }
    }

    private QueueLeader? Open(Uuid id, int partition)
    {
        lock (_lock)
        {
            var leaders = _byQueue.GetValueOrDefault(id);
            if (leaders?.GetValueOrDefault(partition) is { } running)
                return running;
            if (node.IsStopped || topology.FindQueue(id) is not { } queue || queue.LeaderOf(partition, node) != node.Self)
                return null;
            if (StoreOf(queue, partition) is not { } store)
            {
                _endedCount++;
                return null;
            }

            var leader = new QueueLeader(queue, partition, store, links, forwarding);
            _byQueue[id] = leaders ??= [];
            leaders.Add(partition, leader);
            node.Spawn(() => RunAsync(queue, partition, store, leader));
            return leader;
        }
    }

    /// <summary>Sends a request to each leader and collects the results. A leader that times out yields the default value.</summary>
    private async Task<List<T?>> AskAsync<T>(
        IEnumerable<QueueLeader?> leaders,
        Func<QueueLeader, TaskCompletionSource<T?>, bool> ask,
        TimeSpan timeout
    )
    {
        var results = new List<TaskCompletionSource<T?>>();
        foreach (var leader in leaders.OfType<QueueLeader>())
        {
            var result = new TaskCompletionSource<T?>(TaskCreationOptions.RunContinuationsAsynchronously);
            if (ask(leader, result))
                results.Add(result);
        }

        using var deadline = node.Time.CreateTimer(
            _ => results.ForEach(result => result.TrySetResult(default)),
            null,
            timeout,
            Timeout.InfiniteTimeSpan
        );
        return await results.Select(result => result.Task).InOrderAsync();
    }

    /// <summary>
    /// Sends the delivery marks to the next leader, retrying during the takeover. If this fails, a few extra messages are flagged as
    /// redelivered.
    /// </summary>
    private async Task HandOverAsync(AmqpQueue queue, int partition, MarksHandover marks)
    {
        var handover = new QueueHandover
        {
            Queue = queue.Id,
            Partition = partition,
            StateEpoch = marks.StateEpoch,
            FirstSerial = marks.FirstSerial,
            LastSerial = marks.LastSerial,
            Marks = marks.Marks,
        };
        await node.RetryAsync(HandoverRetries, node.MonotonicMs + HandoverMsMax, async () =>
            topology.FindQueue(queue.Id) is null
            || await links.CallAsync<QueueCounts>(queue.LeaderOf(partition, node), handover) is not null
        );
    }

    private IQueueStore? StoreOf(AmqpQueue queue, int partition)
    {
        if (queue.IsInMemory)
            return new MemoryStore(queue, topology, node);
        // The loops of a share partition stay on the context that starts them, which must not be the strand of a connection.
        var caller = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(node.Loop);
        try
        {
            var share = node.Queues.Partitions.Open(new(queue.Record.Resource, new(queue.Record.TopicId, partition)));
            return share is null ? null : new TopicStore(queue, share, node);
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(caller);
        }
    }

    private async Task RunAsync(AmqpQueue queue, int partition, IQueueStore store, QueueLeader leader)
    {
        try
        {
            if (await leader.RunAsync())
                return;
            // The partition may be new, or a loss of power may have taken its state.
            if (store is TopicStore { LacksState: true } && topology.FindQueue(queue.Id) is not null)
                await provisioner.TryCreateGroupAsync(queue);
            await node.PauseAsync(FailurePauseMs);
        }
        finally
        {
            lock (_lock)
            {
                _byQueue[queue.Id].Remove(partition);
                if (_byQueue[queue.Id].Count == 0)
                    _byQueue.Remove(queue.Id);
                _endedCount++;
            }

            if (leader.Handover is { } marks)
                node.Spawn(() => HandOverAsync(queue, partition, marks));
        }
    }
}

/// <summary>Handles one link message on the loop of its queue leader.</summary>
internal delegate ValueTask LeaderHandler(QueueLeader leader, Incoming message);
