using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.QueueService.Transactions;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// An open transaction of a client. It buffers sends and settlements from any links of the connection, and then commits all or none of
/// them. Used on the connection's strand; its owner must call <see cref="CommitAsync"/> or <see cref="RollbackAsync"/> exactly once.
/// </summary>
public sealed class ClientTransaction
{
    /// <summary>The estimated bytes per buffered settlement, and per target queue of a buffered message.</summary>
    private const int EntryBytes = 64;

    /// <summary>How long a commit waits for an unavailable queue to apply an outcome that is already decided.</summary>
    private const int CompletionMsMax = 10_000;

    private readonly ClientSession _session;
    private readonly MemoryCharge _memory;
    private readonly List<EnlistedSend> _sends = [];
    private readonly List<(ChannelConsumers Channel, UnsettledDelivery Delivery, ReadOnlyMemory<byte> Annotations)> _settlements = [];
    private string? _failure;
    private int _arrivingCount;
    private State _state;

    internal ClientTransaction(ClientSession session)
    {
        session.CountObjects(1);
        (_session, _memory) = (session, new(session.ShareOf(session.Node.Budgets.AmqpTemporary)));
    }

    private AmqpContext Node => _session.Node;

    /// <summary>Registers a message that its link has not processed yet. A commit waits for the matching <see cref="EndSend"/>.</summary>
    public void BeginSend()
    {
        Invariant.Check(_state == State.Open);
        _arrivingCount++;
    }

    /// <summary>Completes a send that <c>BeginSend</c> announced.</summary>
    /// <param name="failure">Why the message was not accepted, which fails the commit; otherwise null.</param>
    public void EndSend(string? failure)
    {
        Invariant.Check(_arrivingCount > 0);
        _arrivingCount--;
        if (failure is not null)
            Fail(failure);
    }

    /// <summary>
    /// Commits the transaction. Returns null on success, or why it was rolled back. Throws <see cref="AmqpException"/> if the outcome is
    /// unknown, and the caller must then close the connection.
    /// </summary>
    public async Task<string?> CommitAsync()
    {
        Invariant.Check(_state == State.Open);
        _state = State.Committing;
        var result = await DecideAsync();
        if (result.Failure is null)
            SendReplies();
        await EndAsync(
            isCommitted: result.Failure is null,
            result.IsInDoubt ? "unknown"
                : result.Failure is null ? "committed"
                : "failed"
        );
        if (result.IsInDoubt)
            throw new AmqpException(ReplyCode.InternalError, $"the outcome of the transaction is unknown: {result.Failure}");
        var endMs = Node.MonotonicMs + CompletionMsMax;
        await _session.Waits.ForeverAsync(() => result.Completion.IsCompleted || _session.IsEnding || Node.MonotonicMs >= endMs);
        return result.Failure;
    }

    /// <summary>Discards the sends, and requeues the received messages as failed deliveries.</summary>
    public Task RollbackAsync()
    {
        Invariant.Check(_state == State.Open);
        return EndAsync(isCommitted: false, "rolled_back");
    }

    /// <summary>Buffers a routed message until the commit, and takes ownership of its memory lease.</summary>
    internal void Add(EnlistedSend send)
    {
        if (TryCharge(send.Message.MemoryBytes + ((long)(send.Queues.Count + (send.DelayedTargets?.Count ?? 0)) * EntryBytes)))
            _sends.Add(send);
        else
            send.Message.Release();
    }

    /// <summary>Buffers a settlement. The channel holds the message until the transaction ends.</summary>
    internal void Add(ChannelConsumers channel, UnsettledDelivery delivery, Settlement outcome, ReadOnlyMemory<byte> annotations)
    {
        Invariant.Check(_state == State.Open);
        delivery.Pending = outcome;
        _settlements.Add((channel, delivery, TryCharge(EntryBytes + annotations.Length) ? annotations : default));
    }

    /// <summary>
    /// Marks the transaction as failed, and frees its buffered messages. The commit reports the failure, because clients ignore earlier
    /// errors.
    /// </summary>
    public void Fail(string reason)
    {
        _failure ??= reason;
        _sends.ForEach(static send => send.Message.Release());
        _sends.Clear();
        _memory.Set(0);
    }

    private bool TryCharge(long bytes)
    {
        var (total, bytesMax) = (_memory.Bytes + bytes, Node.Config.AmqpTransactionBytesMax);
        if (total > bytesMax)
            Fail($"it exceeds amqp.transaction.bytes.max ({bytesMax} bytes); commit more often, or raise that setting");
        else if (total > _memory.Budget.FreeBytes)
            Fail($"the node has no memory for its {total} bytes, although amqp.transaction.bytes.max allows them; commit more often");
        else if (_failure is null)
            _memory.Set(total);
        return _failure is null;
    }

    private async Task<CommitResult> DecideAsync()
    {
        try
        {
            await _session.Waits.UntilClientMayAsync(() => _arrivingCount == 0 || _failure is not null);
            if (_failure is null && Plan() is { IsEmpty: false } plan)
                return await _session.QueueFrontend.Committer.CommitAsync(plan);
        }
        catch (AmqpException e)
        {
            Fail(e.Message);
        }

        return new(_failure, IsInDoubt: false, Task.CompletedTask);
    }

    /// <summary>Groups the transaction's sends and settlements by partition. Rechecks permissions, which may have been revoked.</summary>
    private CommitPlan Plan()
    {
        Invariant.Check(_arrivingCount == 0);
        var plan = new CommitPlan();
        foreach (var (message, exchange, queues, delayedTargets, _) in _sends)
        {
            if (exchange is not null)
                _session.Permissions.Require(exchange, AclOperation.Write, exchange.Protection);
            foreach (var queue in delayedTargets?.Concat(queues) ?? queues)
            {
                if (exchange is null && !queue.IsDelayQueue)
                    _session.Permissions.Require(queue, AclOperation.Write, queue.DirectProtection);
                var exists = _session.Topology.FindQueue(queue.Id) is not null;
                if (!exists && exchange is null && CommitPlan.IsRequired(queue))
                    throw AmqpException.Precondition($"{queue} was deleted");
                if (exists && (delayedTargets is null || queue.IsDelayQueue))
                    plan.AddSend(queue, message, Node.Image);
            }
        }

        // A requeue needs no prepare, because a crash has the same effect.
        var final = _settlements.Where(one =>
            one.Delivery is { Pending: Settlement.Accepted } or { Pending: Settlement.Rejected, LeaderSession.Options.KeepsRejected: false }
        );
        foreach (var source in final.GroupBy(one => one.Delivery.LeaderSession))
        {
            _session.Permissions.RequireReading(source.Key.Queue);
            var settled = plan.WorkOf(source.Key.Queue, source.Key.Partition).Settled;
            foreach (var (_, delivery, annotations) in source)
                settled.Add(
                    new()
                    {
                        LeaderSession = source.Key.Id,
                        Offset = delivery.Offset,
                        LeaderEpoch = delivery.LeaderEpoch,
                        Outcome = (sbyte)delivery.Pending!,
                        Annotations = annotations,
                    }
                );
        }

        return plan;
    }

    /// <summary>Sends the direct replies, which are delivered at most once and so need no prepare.</summary>
    private void SendReplies()
    {
        ReplySender? sender = null;
        foreach (var send in _sends.Where(send => send.Replies is not null))
        {
            _memory.Budget.Charge(send.Message.MemoryBytes);
            var publication = new Publication(send.Message, (_memory.Budget, send.Message.MemoryBytes), static () => { });
            (sender ??= new(_session)).Send(send.Replies!, publication);
            publication.EndPart(isTaken: true);
        }
    }

    /// <summary>
    /// Finishes the transaction, and releases its buffered sends and settlements. For prepared messages, queue leaders ignore these
    /// settlements and apply the stored outcome.
    /// </summary>
    private async Task EndAsync(bool isCommitted, string result)
    {
        Invariant.Check(_state != State.Ended);
        _state = State.Ended;
        if (_sends.Count + _settlements.Count > 0 || _failure is not null)
            Node.Metrics?.Transactions.Add(1, new KeyValuePair<string, object?>("result", result));
        if (isCommitted)
            Node.Metrics?.Published.Add(_sends.Count);
        Fail("it has ended");
        _session.CountObjects(-1);
        foreach (var (channel, delivery, annotations) in _settlements.Where(one => one.Channel.Unsettled.Contains(one.Delivery)))
            channel.Settle(delivery, isCommitted ? delivery.Pending!.Value : Settlement.Requeued, isCommitted ? annotations : default);
        foreach (var channel in _settlements.Select(one => one.Channel).Distinct().Where(channel => channel.Unsettled.PushedCount == 0))
            await channel.DeferredClose;
    }

    private enum State
    {
        Open,
        Committing,
        Ended,
    }
}

/// <summary>A routed message in a transaction.</summary>
/// <param name="Exchange">Null for the default exchange.</param>
/// <param name="DelayedTargets">The queues that receive the message after its delivery delay; null without a delay.</param>
internal readonly record struct EnlistedSend(
    AmqpMessage Message,
    AmqpExchange? Exchange,
    List<AmqpQueue> Queues,
    List<AmqpQueue>? DelayedTargets,
    List<ReplyAddress>? Replies
);
