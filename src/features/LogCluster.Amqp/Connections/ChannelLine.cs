using LogCluster.Amqp.Wire;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp.Connections;

/// <summary>
/// Runs the methods of one channel number in arrival order. A waiting method blocks no other channel.
/// <code>
/// closed --channel.open--> open --channel.close, or the end of the connection--> closed
///                           +--an error--> failed: all is dropped --channel.close-ok--^
/// </code>
/// </summary>
internal sealed class ChannelLine(ushort number, AmqpConnection connection, ClientSession session) : IPublisherChannel, IConsumerChannel
{
    private readonly Queue<ClientMethod> _methods = new();
    private OpenChannel? _open;
    private bool _isRunning;
    private bool _awaitsCloseOk;
    private bool _hasNewSettlements;
    private int _unroutedPublishCount;

    /// <summary>The error that closes the channel once the current method completes; null if there is no error.</summary>
    private AmqpException? _failure;

    public ushort Number => number;

    public bool HasFailed => _failure is not null;

    public bool IsOutputFull => session.Output.IsFull;

    /// <summary>Whether the channel is fully closed, so that the connection may remove it.</summary>
    public bool IsClosed => _open is null && !_isRunning && (!_awaitsCloseOk || session.IsEnding);

    /// <summary>Whether the channel must be flushed in each turn.</summary>
    public bool HasWork =>
        _open is { Consumers.HasWork: true } or { Replies.HasWork: true }
        || _unroutedPublishCount > 0
        || PublishWaitsSinceMs != long.MaxValue;

    /// <summary>
    /// The monotonic time when publishes began waiting for their queues or a routing lease; <see cref="long.MaxValue"/> if none is waiting.
    /// </summary>
    public long PublishWaitsSinceMs =>
        Math.Min(
            _open?.Publisher.WaitingSinceMs ?? long.MaxValue,
            _unroutedPublishCount > 0 && !session.Topology.HasLease ? session.Topology.LeaseStartMs : long.MaxValue
        );

    public FrameWriter Method(MethodId id) => FrameWriter.Method(connection.Output, number, id);

    /// <summary>Returns the channel's details, or null unless it is open.</summary>
    public SurveyResult.ChannelFacts? Describe() =>
        _open is not { } open
            ? null
            : new()
            {
                Number = number,
                Confirms = open.Publisher.Confirms,
                IsTransactional = open.Publisher.IsTransactional,
                Prefetch = open.Consumers.Prefetch,
                Unacknowledged = open.Consumers.Unsettled.All.Count(),
                Consumers = [.. open.Consumers.Describe()],
            };

    public void Deliver(string consumerTag, ulong tag, DeliveryHistory history, AmqpMessage message) =>
        EndWith(Method(MethodId.BasicDeliver).Text(consumerTag).LongLong(tag).Bit(history.IsRedelivered).Raw(message.Route), message);

    public void DeliverOne(ulong tag, bool isRedelivered, AmqpMessage message, long readyCount) =>
        EndWith(Method(MethodId.BasicGetOk).LongLong(tag).Bit(isRedelivered).Raw(message.Route).Long(readyCount), message);

    public void Cancel(string consumerTag)
    {
        if (connection.TakesCancels)
            Method(MethodId.BasicCancel).Text(consumerTag).Bit(true).End();
    }

    public void Confirm(ulong lastNumber, int count, bool isTaken) =>
        Method(isTaken ? MethodId.BasicAck : MethodId.BasicNack).LongLong(lastNumber).Bit(count > 1).End();

    public void Return(AmqpMessage message) =>
        EndWith(Method(MethodId.BasicReturn).Short((int)ReplyCode.NoRoute).Text("NO_ROUTE").Raw(message.Route), message);

    public void Touch() => connection.Touch(this);

    public void Post(Action action) =>
        session.Strand.Post(() =>
        {
            Touch();
            Guard(action);
        });

    public void Add(ClientMethod method)
    {
        _methods.Enqueue(method);
        _hasNewSettlements |= method is ClientMethod.Settle;
        _unroutedPublishCount += method is ClientMethod.Publish ? 1 : 0;
        Run();
        if (_unroutedPublishCount > 0)
            Touch();
    }

    /// <summary>Starts executing the queued methods. If the connection is closing, closes the channel afterwards.</summary>
    public void Run()
    {
        if (_isRunning)
            return;
        _isRunning = true;
        _ = RunAsync();
    }

    public void Flush()
    {
        if (_open is not { } open)
            return;
        open.Publisher.Flush();
        Guard(open.Consumers.Flush);
        if (open.Replies is { HasWork: true } replies)
            Guard(replies.Flush);
        session.Alarm.WakeBy(open.Consumers.DueMs);
    }

    private void EndWith(FrameWriter method, AmqpMessage message) => method.EndWith(message, connection.Parameters.FrameBytesMax);

    private void Guard(Action action)
    {
        try
        {
            action();
        }
        catch (AmqpException e)
        {
            Fail(e);
            Run();
            // A flush that has failed has not sent what the close has to say.
            session.Strand.Wake();
        }
    }

    private void Fail(AmqpException reason)
    {
        if (reason.ClosesConnection)
            connection.Close(reason);
        else
            _failure ??= reason;
    }

    private async Task RunAsync()
    {
        while (HasFailed || _methods.Count > 0 || (session.IsEnding && _open is not null))
        {
            var method = HasFailed || _methods.Count == 0 ? null : _methods.Dequeue();
            try
            {
                await (method is null ? new(CloseAsync()) : ExecuteAsync(method));
            }
            catch (AmqpException e)
            {
                e.Method = e.Method == MethodId.None ? method?.Id ?? MethodId.None : e.Method;
                Fail(e);
            }
            catch (Exception e)
            {
                connection.OnFailure(e);
            }

            _unroutedPublishCount -= method is ClientMethod.Publish ? 1 : 0;
            if (method is not null)
                connection.Release(method);
            Touch();
        }

        _isRunning = false;
        Touch();
    }

    private async ValueTask ExecuteAsync(ClientMethod method)
    {
        if (connection.HasFailed)
            return;
        switch (method)
        {
            case { Id: MethodId.ChannelClose } when _awaitsCloseOk || _open is not null:
                await CloseAsync();
                Method(MethodId.ChannelCloseOk).End();
                break;
            case var _ when _awaitsCloseOk:
                _awaitsCloseOk = method.Id != MethodId.ChannelCloseOk;
                break;
            case { Id: MethodId.ChannelOpen } when _open is null:
                await WaitForTurnAsync(method);
                await session.Admission.OpenChannelAsync();
                session.CountObjects(1);
                _open = new(this, session);
                Method(MethodId.ChannelOpenOk).LongBytes([]).End();
                break;
            case var _ when _open is null || method.Id == MethodId.ChannelOpen:
                throw new AmqpException(ReplyCode.ChannelError, _open is null ? "expected 'channel.open'" : "second 'channel.open' seen");
            case ClientMethod.Settle settle:
                _open.Settle(settle);
                break;
            case ClientMethod.Publish publish:
                await WaitForTurnAsync(method);
                await session.WaitForTopologyAsync();
                _open.Publish(publish);
                publish.Message = default;
                break;
            default:
                await WaitForTurnAsync(method);
                await _open.ExecuteAsync(method);
                break;
        }
    }

    private Task WaitForTurnAsync(ClientMethod method) => MayRun(method) ? Task.CompletedTask : WaitLongAsync(method);

    /// <summary>
    /// Returns whether the quota and the output buffer allow a method to run. A client may publish without reading, because publishes add
    /// little output.
    /// </summary>
    private bool MayRun(ClientMethod method) =>
        !session.Connection.Mute.IsOn
        && (method is ClientMethod.Publish { Mandatory: false } ? !session.Output.IsOverfull : !session.Output.IsFull);

    /// <summary>
    /// Waits until a method may run. Settlements overtake throttled publishes; otherwise a slow publisher would also be a slow consumer.
    /// </summary>
    private async Task WaitLongAsync(ClientMethod method)
    {
        var mayBeOvertaken = method is ClientMethod.Publish && _open is { Publisher.IsTransactional: false };
        while (!MayRun(method))
        {
            await session.Waits.UntilClientMayAsync(() => MayRun(method) || (mayBeOvertaken && _hasNewSettlements));
            if (mayBeOvertaken && _hasNewSettlements)
                SettleAhead();
        }
    }

    private void SettleAhead()
    {
        _hasNewSettlements = false;
        var settlements = new List<ClientMethod.Settle>();
        var isBehindOther = false;
        for (var left = _methods.Count; left > 0; left--)
        {
            var method = _methods.Dequeue();
            isBehindOther |= method is not (ClientMethod.Settle or ClientMethod.Publish);
            if (method is ClientMethod.Settle settle && !isBehindOther)
                settlements.Add(settle);
            else
                _methods.Enqueue(method);
        }

        settlements.ForEach(connection.Release);
        settlements.ForEach(_open!.Settle);
    }

    private async Task CloseAsync()
    {
        var failure = _failure;
        try
        {
            await (_open?.CloseAsync() ?? Task.CompletedTask);
        }
        finally
        {
            if (_open is not null)
            {
                session.CountObjects(-1);
                session.Admission.CloseChannel();
            }
            _open = null;
            _failure = null;
        }

        if (failure is null)
            return;
        _awaitsCloseOk = true;
        FrameWriter.Close(session.Output.Buffer, number, failure);
        // Frameworks probe for queues and exchanges.
        if (failure.Code != ReplyCode.NotFound || failure.Method == MethodId.BasicPublish)
            session.Log(failure);
    }
}
