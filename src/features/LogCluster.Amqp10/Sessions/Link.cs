using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Sessions;

/// <summary>
/// The lifecycle of a link (section 2.6). It responds to the attach once its endpoint in the queue service is open, and to the detach once
/// that endpoint has stored its work. A link that waits blocks no other.
/// <code>
/// opening --> attached --a detach, an error, or the end of the session--> closing --> closed
///    +--an error: attach without a terminus------------------------------^
/// </code>
/// </summary>
internal abstract class Link(Session session, Attach attach) : ILinkOwner
{
    private readonly TaskCompletionSource _closing = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Detach? _clientDetach;

    public Attach Request => attach;

    /// <summary>The handle that identifies this link in frames that the broker sends.</summary>
    public ushort Handle { get; } = session.Handles.Take();

    public bool IsClosing => _closing.Task.IsCompleted;

    public bool IsClosed { get; private set; }

    public bool IsDetachedByClient => _clientDetach is not null;

    /// <summary>Whether the link must be flushed in every turn.</summary>
    public abstract bool HasWork { get; }

    /// <summary>The monotonic time since which the oldest publish has waited; <see cref="long.MaxValue"/> if none waits.</summary>
    public virtual long WaitingSinceMs => long.MaxValue;

    public SurveyResult.LinkFacts Facts =>
        new()
        {
            Handle = attach.Handle,
            Name = Excerpt.Of(attach.Name),
            IsIncoming = !attach.IsReceiver,
            Address = Address ?? "",
            DeliveryCount = DeliveryCount,
            Credit = Credit,
            Unsettled = UnsettledCount,
        };

    /// <summary>The link's endpoint in the queue service; null for a management link.</summary>
    public virtual LinkEndpoint? Endpoint => null;

    public bool IsOpen => IsAttached && !IsClosing;

    protected Session Session => session;

    protected QueueConnection Connection => session.Connection;

    /// <summary>The address of the broker's terminus; null for an anonymous link.</summary>
    protected string? Address { get; set; } = attach.Node.Address;

    /// <summary>The broker's terminus, which is returned in the attach response.</summary>
    protected Terminus Node { get; set; } = attach.Node;

    /// <summary>Whether the client has closed the link, rather than only detached it.</summary>
    protected bool IsClosedByClient => _clientDetach is { Closes: true };

    /// <summary>The error with which the broker detaches the link.</summary>
    protected AmqpException? Failure { get; private set; }

    protected uint DeliveryCount { get; set; } = attach.IsReceiver ? 0 : attach.InitialDeliveryCount;

    protected virtual uint Credit { get; set; }

    protected virtual int UnsettledCount => 0;

    /// <summary>Whether the client closed the link, its session or its connection itself, and without an error.</summary>
    protected bool IsOrderly { get; private set; }

    private bool IsAttached { get; set; }

    /// <summary>Starts the background task that runs the link from attach to detach.</summary>
    public void Start() => _ = Connection.GuardAsync(RunAsync, then: OnClosed);

    public void Touch() => session.Touch(this);

    public void Fail(AmqpException reason)
    {
        if (reason.IsOfNode())
            Connection.Close(reason);
        else if (Failure is null)
            Connection.Log(reason);
        Failure ??= reason;
        Close(isOrderly: false);
    }

    public void Close(bool isOrderly)
    {
        if (!_closing.TrySetResult())
            return;
        IsOrderly = isOrderly;
        if (!isOrderly)
            (Endpoint as LinkConsumer)?.OnLost();
    }

    public void OnDetach(Detach detach)
    {
        Invariant.Check(!IsDetachedByClient);
        _clientDetach = detach;
        Close(isOrderly: !detach.HasError);
    }

    public abstract void OnFlow(Flow flow);

    /// <summary>Writes the dispositions and flows of this turn.</summary>
    public abstract void Flush();

    /// <summary>Opens the endpoint. An <see cref="AmqpException"/> rejects the link.</summary>
    protected virtual Task OpenAsync() => Task.CompletedTask;

    /// <summary>Releases the endpoint, even if it failed to open.</summary>
    protected abstract Task CloseAsync();

    /// <summary>Returns the parsed address, after creating the node of a dynamic terminus.</summary>
    protected async Task<LinkAddress?> ResolveAsync()
    {
        if (attach.Node.IsDynamic)
            Address = await Endpoint!.CreateTemporaryAsync(attach.Node.IsTopic);
        return Address is null ? null : Addresses.Parse(Address, attach.Node.Kind);
    }

    protected virtual void WriteOwnTerminus(ValueWriter fields) => Node.WriteTo(fields, Address);

    protected virtual void WriteFlow(bool drains)
    {
        Invariant.Check(IsAttached);
        session.WriteFlow(new(Handle, DeliveryCount, Credit, drains));
    }

    private async Task RunAsync()
    {
        try
        {
            await AttachAsync();
            await _closing.Task;
        }
        finally
        {
            await CloseAsync();
        }

        if (session.IsEnding && _clientDetach is null && Failure is null)
            return;
        session.Writer.WriteDetach(Handle, closed: _clientDetach?.Closes ?? true, Failure);
    }

    private async Task AttachAsync()
    {
        try
        {
            await session.Admitted;
            CheckTerminus();
            await OpenAsync();
            IsAttached = true;
        }
        catch (AmqpException e)
        {
            Fail(e);
        }

        session.Writer.WriteAttach(
            attach.Name,
            Handle,
            role: attach.IsReceiver ? Role.Sender : Role.Receiver,
            senderSettleMode: attach.SenderSettleMode,
            receiverSettleMode: attach.IsReceiver ? attach.ReceiverSettleMode : Attach.ReceiverSettlesFirst,
            writeSource: fields => WriteTerminus(fields, attach.Source, isOwn: attach.IsReceiver),
            writeTarget: fields => WriteTerminus(fields, attach.Target, isOwn: !attach.IsReceiver),
            initialDeliveryCount: 0,
            messageBytesMax: attach.IsReceiver ? null : IncomingDelivery.BytesMax,
            properties: Address == Addresses.Management ? [Field.Of("paired", true)] : []
        );
        Touch();
    }

    private void CheckTerminus()
    {
        var terminus = attach.Node.Value;
        if (attach.Resumes)
            throw Errors.Unsupported("link resumption");
        if (this is CoordinatorLink)
            return;
        if (terminus.IsNull && attach.IsReceiver)
            return;
        if (!terminus.IsList || terminus.Descriptor != (attach.IsReceiver ? Descriptor.Source : Descriptor.Target))
            throw Errors.InvalidField("a sender requires a target, and a receiver requires a source");
        if (Address is "$cbs" or "$management")
            throw Errors.Unsupported($"the Azure address {Address}");
    }

    private void WriteTerminus(ValueWriter fields, Terminus terminus, bool isOwn)
    {
        if (isOwn && IsAttached)
            WriteOwnTerminus(fields);
        else
            fields.Value(isOwn ? default : terminus.Value);
    }

    private void OnClosed()
    {
        Invariant.Check(!IsClosed);
        IsClosed = true;
        session.OnClosed(this);
    }
}
