using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;
using LogCluster.QueueService.Transactions;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// A queue leader's side of the commit protocol (docs/internals/queues.md#queue-transactions). It prepares the work of a transaction,
/// applies the outcome, and responds once that is stored. Only the leader's loop calls it.
/// </summary>
internal sealed class TransactionParticipant(
    AmqpQueue queue,
    int partition,
    IQueueStore store,
    QueueConsumers consumers,
    NodeLinks links,
    AmqpContext node
)
{
    private const int RetryMs = 1_000;

    /// <summary>The transactions without an outcome, each with the monotonic time at which this leader tries to abort it.</summary>
    private readonly Dictionary<(long Id, short Epoch), (string TransactionalId, long AbortAtMs)> _undecided = [];
    private StagedMessages? _staged;

    /// <summary>Tracks the transactions that a former leader has prepared.</summary>
    public void Attach(DeliveryWindow window)
    {
        foreach (var inherited in window.Consumers.Prepared.All.ToList())
        {
            Track((inherited.ProducerId, inherited.ProducerEpoch), inherited.TransactionalId);
            if (!node.Failpoints.InheritsPrepared)
                _ = window.Consumers.Prepared.Complete((inherited.ProducerId, inherited.ProducerEpoch), isCommit: false);
        }
    }

    /// <summary>Withholds the settled messages from other consumers until the transaction ends.</summary>
    public ErrorCode Prepare(PrepareSettlements step) => Prepare(step.TransactionalId, step.Producer, step.Settled);

    /// <summary>Commits the settlements of a transaction that involves only this queue partition, without a coordinator.</summary>
    public ErrorCode CommitOnePhase(CommitSettlements step) => Prepare(transactionalId: null, step.Producer, step.Settled);

    /// <summary>Releases a step's request, and sends its result once the queue state is stored.</summary>
    public void RespondWhenStored(Incoming request, ErrorCode error)
    {
        QueueLinkCodec.Release(request.Body);
        var storing = store.StoreAsync();
        node.Spawn(async () => links.Respond(request, await storing ? new TransactionResponse { Code = (short)error } : null));
    }

    /// <summary>Runs the timer-driven work, and returns the monotonic time at which more is due.</summary>
    public long Maintain()
    {
        var dueMs = _staged is not { IsBlocked: true } ? long.MaxValue : node.MonotonicMs + (_staged.AppendCommitted() ? 0 : RetryMs);
        if (_undecided.Count == 0)
            return dueMs;
        foreach (var (producer, (id, _)) in _undecided.Where(one => one.Value.AbortAtMs <= node.MonotonicMs).ToList())
        {
            Track(producer, id);
            node.Spawn(() => AbortAsync(producer, id));
        }

        return Math.Min(dueMs, _undecided.Values.Min(one => one.AbortAtMs));
    }

    public void Close() => _staged?.Close();

    private void Track((long Id, short Epoch) producer, string transactionalId) =>
        _undecided[producer] = (transactionalId, node.MonotonicMs + CommitAttempts.TimeoutMs);

    /// <summary>Prepares a transaction's settlements in the delivery window.</summary>
    /// <param name="transactionalId">Null for a one-phase commit, which applies the settlements immediately.</param>
    private ErrorCode Prepare(string? transactionalId, (long Id, short Epoch) producer, List<ParticipantCall.EnlistedSettlement> enlisted)
    {
        if (!enlisted.TrueForAll(settled => store.IsSame(settled.Offset, settled.LeaderEpoch)))
            return ErrorCode.InvalidRecordState;
        foreach (var settled in enlisted.Where(settled => !settled.Annotations.IsEmpty))
            consumers.Annotate(new() { Offset = settled.Offset, Annotations = settled.Annotations });
        var owners = enlisted.Select(settled => (settled.Offset, settled.LeaderSession)).ToHashSet();
        var settlements = enlisted.ConvertAll(settled => (settled.Offset, (Settlement)settled.Outcome));
        var isOnePhase = transactionalId is null;
        return store.Drive(window =>
        {
            var error = window.Consumers.Prepared.Prepare(transactionalId ?? "", producer, settlements, IsOwn, isOnePhase);
            if (error == ErrorCode.None && isOnePhase)
                consumers.Meter.Add(QueueEvent.Ack, window.Consumers.Prepared.CommitOnePhase(producer));
            else if (error == ErrorCode.None)
                Track(producer, transactionalId!);
            return error;
        });

        bool IsOwn(long offset, Holder holder) => holder is AttachedChannel channel && owners.Contains((offset, channel.Id));
    }

    public ErrorCode Stage(StageMessages call)
    {
        Track(call.Producer, call.TransactionalId);
        _staged ??= new(store, node.Budgets.AmqpTemporary.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal));
        return _staged.Stage(call);
    }

    public ErrorCode Complete((long Id, short Epoch) producer, bool isCommit)
    {
        _undecided.Remove(producer);
        _staged?.Complete(producer, isCommit);
        var applies = isCommit || !node.Failpoints.RequeuesAborted;
        consumers.Meter.Add(QueueEvent.Ack, store.Drive(window => window.Consumers.Prepared.Complete(producer, applies)));
        return ErrorCode.None;
    }

    /// <summary>
    /// Asks the coordinator to resolve a transaction. Then aborts any work that is still prepared, because such work arrived after the
    /// outcome.
    /// </summary>
    private async Task AbortAsync((long Id, short Epoch) producer, string transactionalId)
    {
        if (await CoordinatorBridge.CallAsync(new InitializeProducer(transactionalId), links, node) is not { Code: 0 })
            return;
        links.Send(node.Self, new AbortPrepared(queue.Id, partition, producer));
    }
}
