using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Sessions;

/// <summary>
/// A session (section 2.5): it dispatches frames to its links, and counts transfers. After an error it discards frames until
/// the client's end.
/// </summary>
/// <param name="channel">The channel number for frames that the broker sends.</param>
/// <param name="touch">Schedules a flush at the end of the turn.</param>
internal sealed class Session(QueueConnection connection, ushort channel, Begin begin, Action<Session> touch)
{
    private const uint OutgoingWindow = int.MaxValue;
    private const int LinksMax = 1 << 14;

    /// <summary>
    /// The number of attach frame bytes charged as one extra object. The ratio allows for the strings decoded from those bytes.
    /// </summary>
    private const int AttachBytesPerObject = 500;

    /// <summary>How long a session with a closed window may withhold more than one frame while other deliveries wait for memory.</summary>
    private const int BlockedMsMax = 120_000;

    /// <summary>The links that the client has not detached, keyed by the client's handle.</summary>
    private readonly Dictionary<uint, Link> _byHandle = [];

    /// <summary>The links that either side still uses.</summary>
    private readonly HashSet<Link> _links = [];
    private readonly HashSet<Link> _touched = [];
    private readonly List<Link> _flushing = [];

    private AmqpException? _failure;

    private bool _hasSentEnd;
    private bool _hasClientEnded;

    public QueueConnection Connection => connection;

    public ushort Channel => channel;

    public PerformativeWriter Writer => new(connection.Output, channel);

    /// <summary>Completes when the user's channel limit admits the session, or fails with the reason.</summary>
    public Task Admitted { get; } = connection.AdmitChannelAsync();

    public required OpenTransactions Transactions { get; init; }

    public NumberPool Handles { get; } = new();

    public SessionWindow Window { get; } = new(begin.NextOutgoingId, connection.Inbound.TransferBudget);

    public TransferSender Transfers => field ??= new(this, begin.IncomingWindow);

    public UnsettledTransfers Unsettled { get; } = new();

    public IEnumerable<Link> Links => _links.Where(link => link.IsOpen);

    public bool IsEnding { get; private set; }

    /// <summary>Whether both sides have ended the session, so that its channel is free.</summary>
    public bool IsClosed => _hasSentEnd && (_hasClientEnded || connection.IsEnding);

    /// <summary>Whether the session must be flushed in every turn.</summary>
    public bool HasWork => _touched.Count > 0 || Transfers.WithheldBytes > 0;

    public async Task StartAsync(ushort remoteChannel)
    {
        Writer.WriteBegin(remoteChannel, nextOutgoingId: 0, Window.Renew(), OutgoingWindow, handleMax: LinksMax - 1);
        try
        {
            await Admitted;
        }
        catch (AmqpException e)
        {
            Fail(e);
        }

        touch(this);
    }

    /// <summary>Handles any performative of a session or link, except a transfer.</summary>
    public void Receive(TypedValue performative)
    {
        try
        {
            _hasClientEnded |= performative.Descriptor == Descriptor.End;
            if (_hasClientEnded)
                End(isOrderly: !Errors.IsReportedBy(performative));
            else if (!IsEnding)
                Dispatch(performative);
        }
        catch (AmqpException e)
        {
            Fail(e);
        }
    }

    /// <summary>Handles a transfer frame, and takes ownership of the delivery that it completes.</summary>
    public void Receive(uint handle, IncomingDelivery? delivery)
    {
        if (delivery?.Transfer is { TransactionId: { } transactionId, IsAborted: false })
            delivery.Enlist(Transactions.Find(transactionId));
        if (IsEnding || _byHandle.GetValueOrDefault(handle) is not IncomingLink link)
        {
            delivery?.Dispose();
            Fail(Unattached(handle));
            return;
        }

        Window.OnTransfer(handle, delivery);
        if (delivery is null)
            touch(this);
        else
            link.Receive(delivery);
    }

    public void End(bool isOrderly)
    {
        IsEnding = true;
        foreach (var link in _links.ToList())
        {
            link.Close(isOrderly);
            OnClosed(link);
        }

        _byHandle.Clear();
        touch(this);
    }

    /// <summary>Flushes the links, and returns the monotonic time since which the slowest publish has waited.</summary>
    public long Flush()
    {
        var sinceMs = long.MaxValue;
        _flushing.AddRange(_touched);
        foreach (var link in _flushing)
        {
            link.Flush();
            sinceMs = Math.Min(sinceMs, link.WaitingSinceMs);
            if (!link.HasWork || link is { IsClosed: true, Endpoint: not LinkConsumer { IsRetained: true } })
                _touched.Remove(link);
        }

        _flushing.Clear();
        if (!IsEnding && Window.NeedsRenewal)
            WriteFlow(link: null);
        if (
            Transfers.WithheldBytes > Amqp10Framing.FrameBytesMax
            && connection.IsOutputMemoryAwaited
            && connection.MonotonicMs - Transfers.BlockedSinceMs > BlockedMsMax
        )
            Fail(new(ReplyCode.ResourceError, "the session's incoming window stays closed while other deliveries wait for its memory"));
        if (IsEnding && _links.Count == 0 && Admitted.IsCompleted && !_hasSentEnd)
            Finish();
        return sinceMs;
    }

    public void Touch(Link link)
    {
        if (_touched.Add(link))
            touch(this);
    }

    /// <summary>Releases a link's handle and memory if both sides have finished with it.</summary>
    public void OnClosed(Link link)
    {
        if (!link.IsClosed || !(link.IsDetachedByClient || IsEnding) || !_links.Remove(link))
            return;
        Handles.Release(link.Handle);
        connection.CountObjects(-ObjectsOf(link.Request));
        touch(this);
    }

    /// <summary>Writes a flow, which also renews the incoming window.</summary>
    public void WriteFlow(LinkFlow? link) =>
        Writer.WriteFlow(Window.NextId, Window.Renew(), nextOutgoingId: Transfers.NextTransferId, OutgoingWindow, link);

    public SurveyResult.ChannelFacts Describe() =>
        new()
        {
            Number = channel,
            Confirms = true,
            Unacknowledged = Links.OfType<ConsumeLink>().Sum(link => link.Endpoint.UnsettledCount),
            Links = [.. Links.Select(link => link.Facts)],
            Consumers = [.. Links.OfType<ConsumeLink>().SelectMany(link => link.Endpoint.Facts)],
        };

    private static int ObjectsOf(Attach attach) => 2 + (attach.SizeBytes / AttachBytesPerObject);

    private static AmqpException Unattached(uint handle) =>
        Errors.Of("amqp:session:unattached-handle", $"no link for this frame has the handle {handle}");

    private void Dispatch(TypedValue performative)
    {
        switch (performative.Descriptor)
        {
            case Descriptor.Attach:
                OnAttach(Attach.Read(performative));
                break;
            case Descriptor.Flow when !Flow.PropertiesOf(performative)["txn-id"].IsNull:
                throw Errors.Unsupported("transactional acquisition; settle the deliveries in the transaction instead");
            case Descriptor.Flow:
                OnFlow(Flow.Read(performative));
                break;
            case Descriptor.Disposition:
                OnDisposition(Disposition.Read(performative));
                break;
            default:
                var detach = Detach.Read(performative);
                if (!_byHandle.Remove(detach.Handle, out var link))
                    throw Unattached(detach.Handle);
                Window.OnDetach(detach.Handle);
                link.OnDetach(detach);
                OnClosed(link);
                break;
        }
    }

    private void OnAttach(Attach attach)
    {
        if (_byHandle.ContainsKey(attach.Handle))
            throw Errors.Of("amqp:session:handle-in-use", $"another link has the handle {attach.Handle}");
        if (_links.Count == LinksMax)
            throw new AmqpException(ReplyCode.ResourceError, $"the session has reached its limit of {LinksMax} links");
        connection.CountObjects(ObjectsOf(attach));
        Link link = (attach.IsReceiver, attach.Node.Address) switch
        {
            (true, Addresses.Management) => new ResponseLink(this, attach),
            (false, Addresses.Management) => new RequestLink(this, attach),
            (true, _) => new ConsumeLink(this, attach),
            (false, _) when attach.Target.Value.Descriptor == Descriptor.Coordinator => new CoordinatorLink(this, attach),
            (false, _) => new PublishLink(this, attach),
        };
        _byHandle.Add(attach.Handle, link);
        _links.Add(link);
        link.Start();
    }

    private void OnFlow(Flow flow)
    {
        Transfers.OnFlow(flow);
        if (flow.Handle is { } handle)
        {
            var link = _byHandle.GetValueOrDefault(handle) ?? throw Unattached(handle);
            link.OnFlow(flow);
            link.Touch();
        }
        else if (flow.Echoes)
        {
            WriteFlow(link: null);
        }
    }

    private void OnDisposition(Disposition disposition)
    {
        // The broker settles what it receives first, so a sender's disposition has no effect.
        if (!disposition.IsReceiver)
            return;
        var state = disposition.State;
        var transaction = TransactionIds.OfState(state) is { } id ? Transactions.Find(id) ?? throw TransactionIds.Unknown() : null;
        disposition = transaction is null ? disposition : disposition with { State = TransactionIds.OutcomeOf(state) };
        if (disposition.State.Descriptor > Descriptor.Modified)
            throw Errors.InvalidField("a disposition has an invalid delivery state");
        var isFinal = disposition.IsSettled || UnsettledTransfers.IsOutcome(disposition.State);
        if (!isFinal)
            return;
        var hasSettled = Unsettled.Settle(disposition, transaction);
        if (!hasSettled || disposition.IsSettled)
            return;
        var outcome = new Outcome(disposition.State.Descriptor, TransactionId: TransactionIds.OfState(state));
        Writer.WriteDisposition(Role.Sender, disposition.First, disposition.Last, settled: true, outcome);
    }

    private void Fail(AmqpException reason)
    {
        if (IsEnding)
            return;
        _failure = reason;
        connection.Log(reason);
        End(isOrderly: false);
    }

    private void Finish()
    {
        Invariant.Check(!_hasSentEnd && _links.Count == 0 && _byHandle.Count == 0);
        _hasSentEnd = true;
        if (Admitted.IsCompletedSuccessfully)
            connection.ReleaseChannel();
        if (_hasClientEnded || _failure is not null)
            Writer.WriteEnd(_failure);
    }
}
