using System.Buffers.Binary;
using LogCluster.Core.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>Appends the broker's frames to a buffer. Each performative of sections 2.7 and 5.3.3 has one method.</summary>
internal readonly struct PerformativeWriter(WireWriter output, ushort channel = 0)
{
    public void WriteOpen(
        string containerId,
        uint frameBytesMax,
        int channelMax,
        uint idleTimeoutMs,
        string[] offeredCapabilities,
        IEnumerable<Field> properties
    )
    {
        var frame = Start(Descriptor.Open);
        frame.Fields.Text(containerId).Omit("hostname").Number(frameBytesMax).Number(FormatCode.Unsigned16, channelMax);
        frame.Fields.Number(idleTimeoutMs).Omit("outgoing-locales", "incoming-locales");
        frame.Fields.Texts(FormatCode.Symbol32, offeredCapabilities).Omit("desired-capabilities").Annotations(properties);
        frame.End();
    }

    public void WriteBegin(ushort remoteChannel, uint nextOutgoingId, uint incomingWindow, uint outgoingWindow, uint handleMax)
    {
        var frame = Start(Descriptor.Begin);
        frame.Fields.Number(FormatCode.Unsigned16, remoteChannel).Number(nextOutgoingId);
        frame.Fields.Number(incomingWindow).Number(outgoingWindow).Number(handleMax);
        frame.End();
    }

    public void WriteAttach(
        string name,
        uint handle,
        Role role,
        uint? senderSettleMode,
        uint? receiverSettleMode,
        Action<ValueWriter> writeSource,
        Action<ValueWriter> writeTarget,
        uint initialDeliveryCount,
        long? messageBytesMax,
        Field[] properties
    )
    {
        var frame = Start(Descriptor.Attach);
        frame.Fields.Text(name).Number(handle).Flag(role == Role.Receiver);
        frame.Fields.Number(FormatCode.Unsigned8, senderSettleMode).Number(FormatCode.Unsigned8, receiverSettleMode);
        writeSource(frame.Fields);
        writeTarget(frame.Fields);
        frame.Fields.Omit("unsettled", "incomplete-unsettled").Number(initialDeliveryCount).Number(FormatCode.Unsigned64, messageBytesMax);
        if (properties.Length > 0)
            frame.Fields.Omit("offered-capabilities", "desired-capabilities").Annotations(properties);
        frame.End();
    }

    public void WriteFlow(uint nextIncomingId, uint incomingWindow, uint nextOutgoingId, uint outgoingWindow, LinkFlow? link)
    {
        var frame = Start(Descriptor.Flow);
        frame.Fields.Number(nextIncomingId).Number(incomingWindow).Number(nextOutgoingId).Number(outgoingWindow);
        if (link is var (handle, deliveryCount, credit, drains))
            frame.Fields.Number(handle).Number(deliveryCount).Number(credit).Omit("available").Flag(drains);
        frame.End();
    }

    /// <summary>Writes a transfer whose delivery tag is its delivery id. The caller appends the payload.</summary>
    public void WriteTransfer(uint handle, uint deliveryId, bool settled, bool more, int payloadBytes)
    {
        const uint StandardMessageFormat = 0;
        Span<byte> deliveryTag = stackalloc byte[sizeof(uint)];
        BinaryPrimitives.WriteUInt32BigEndian(deliveryTag, deliveryId);
        var frame = Start(Descriptor.Transfer);
        frame.Fields.Number(handle).Number(deliveryId).Binary(deliveryTag).Number(StandardMessageFormat).Flag(settled).Flag(more);
        frame.End(payloadBytes);
    }

    /// <summary>Writes a disposition frame for a range of deliveries, or for one delivery if <c>last</c> is null.</summary>
    public void WriteDisposition(Role role, uint first, uint? last, bool settled, Outcome state)
    {
        var frame = Start(Descriptor.Disposition);
        var fields = frame.Fields.Flag(role == Role.Receiver).Number(first);
        (last is { } id ? fields.Number(id) : fields.Omit("last")).Flag(settled);
        state.WriteTo(fields);
        frame.End();
    }

    public void WriteDetach(uint handle, bool closed, AmqpException? error)
    {
        var frame = Start(Descriptor.Detach);
        frame.Fields.Number(handle).Flag(closed);
        frame.EndWith(error);
    }

    public void WriteEnd(AmqpException? error) => Start(Descriptor.End).EndWith(error);

    public void WriteClose(AmqpException? error) => Start(Descriptor.Close).EndWith(error);

    public void WriteSaslMechanisms(IEnumerable<string> mechanisms)
    {
        var frame = Start(Descriptor.SaslMechanisms);
        frame.Fields.Texts(FormatCode.Symbol32, mechanisms);
        frame.End();
    }

    public void WriteSaslChallenge(ReadOnlySpan<byte> challenge)
    {
        var frame = Start(Descriptor.SaslChallenge);
        frame.Fields.Binary(challenge);
        frame.End();
    }

    public void WriteSaslOutcome(int code)
    {
        var frame = Start(Descriptor.SaslOutcome);
        frame.Fields.Number(FormatCode.Unsigned8, code);
        frame.End();
    }

    private OutgoingFrame Start(Descriptor performative) => new(output, performative, channel);
}

/// <summary>The broker's role on a link (section 2.8.1).</summary>
internal enum Role
{
    Sender,
    Receiver,
}

/// <summary>The fields of a flow that describe a link.</summary>
internal readonly record struct LinkFlow(uint Handle, uint DeliveryCount, uint Credit, bool Drains);

/// <summary>The outcome of a delivery (sections 3.4 and 4.5).</summary>
/// <param name="Error">The reason for a rejection outside a transaction.</param>
/// <param name="TransactionId">
/// For <c>declared</c>, the new transaction. For other outcomes, the transaction whose commit applies the outcome.
/// </param>
internal readonly record struct Outcome(Descriptor Kind, AmqpException? Error = null, long? TransactionId = null)
{
    public void WriteTo(ValueWriter writer)
    {
        if (TransactionId is not { } id)
            (Error is null ? writer.List(Kind) : writer.List(Kind).Error(Error)).End();
        else if (Kind == Descriptor.Declared)
            writer.List(Kind).TransactionId(id).End();
        else
            writer.List(Descriptor.TransactionalState).TransactionId(id).List(Kind).End().End();
    }
}
