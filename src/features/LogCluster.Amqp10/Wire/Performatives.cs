using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Wire;

/// <summary>The fields of open (section 2.7.1) that the broker uses.</summary>
internal sealed record Open(
    string ContainerId,
    string? HostName,
    uint FrameBytesMax,
    uint IdleTimeoutMs,
    TypedValue DesiredCapabilities,
    TypedValue Properties
)
{
    /// <summary>The capability with which a client claims its container id as a JMS client id.</summary>
    public const string SoleConnection = "sole-connection-for-container";

    public static Open Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        var (container, host, frameBytesMax) = (fields.Text(), fields.OptionalText(), fields.OptionalNumber());
        fields.Skip("channel-max");
        var idleTimeoutMs = fields.OptionalNumber();
        fields.Skip("outgoing-locales", "incoming-locales", "offered-capabilities");
        return new(container, host, frameBytesMax ?? uint.MaxValue, idleTimeoutMs ?? 0, fields.Value(), fields.Value());
    }
}

/// <summary>The fields of begin (section 2.7.2) that the broker uses.</summary>
internal readonly record struct Begin(uint? RemoteChannel, uint NextOutgoingId, uint IncomingWindow)
{
    public static Begin Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        return new(fields.OptionalNumber(), fields.Number(), fields.Number());
    }
}

/// <summary>The fields of attach (section 2.7.3) that the broker uses.</summary>
/// <param name="IsReceiver">Whether the client receives messages on the link.</param>
internal sealed record Attach(
    string Name,
    uint Handle,
    bool IsReceiver,
    uint? SenderSettleMode,
    uint? ReceiverSettleMode,
    Terminus Source,
    Terminus Target
)
{
    /// <summary>The sender settle mode "settled" (section 2.8.2).</summary>
    public const uint SenderSettles = 1;

    /// <summary>The receiver settle mode "first" (section 2.8.3).</summary>
    public const uint ReceiverSettlesFirst = 0;

    public uint InitialDeliveryCount { get; private init; }

    /// <summary>The largest message that the client accepts.</summary>
    public long MessageBytesMax { get; private init; }

    public bool Resumes { get; private init; }

    public TypedValue DesiredCapabilities { get; private init; }

    public TypedValue Properties { get; private init; }

    public int SizeBytes { get; private init; }

    /// <summary>Whether the sender settles each delivery as it sends it.</summary>
    public bool IsPreSettled => SenderSettleMode == SenderSettles;

    /// <summary>The terminus at the broker's end.</summary>
    public Terminus Node => IsReceiver ? Source : Target;

    public static Attach Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        var attach = new Attach(
            fields.Text(),
            fields.Number(),
            fields.Flag(),
            fields.OptionalNumber(),
            fields.OptionalNumber(),
            new(fields.Value()),
            new(fields.Value())
        );
        var (unsettled, _, deliveryCount, messageBytesMax) = (
            fields.Value(),
            fields.Flag(),
            fields.OptionalNumber(),
            fields.Value().Number
        );
        fields.Skip("offered-capabilities");
        return attach with
        {
            Resumes = !unsettled.Items.IsAtEnd,
            InitialDeliveryCount = deliveryCount ?? 0,
            MessageBytesMax = messageBytesMax > 0 ? messageBytesMax.Value : long.MaxValue,
            DesiredCapabilities = fields.Value(),
            Properties = fields.Value(),
            SizeBytes = performative.Encoded.Length,
        };
    }
}

/// <summary>A source or a target (sections 3.5.3 and 3.5.4).</summary>
internal readonly record struct Terminus(TypedValue Value)
{
    public string? Address => Value[0].Text is { Length: > 0 } address ? address : null;

    public bool IsDurable => Value[1].Number > 0 || Value[2].Is("never");

    public bool IsDynamic => Value[4].Flag == true;

    /// <summary>Whether a source asks for copies of the messages, as a browser does.</summary>
    public bool Copies => Value[6].Is("copy");

    public TypedValue Filters => Value[7];

    public TypedValue DefaultOutcome => Value[8];

    public TypedValue Outcomes => Value[9];

    public bool IsTopic => Has("topic") || Has("temporary-topic");

    /// <summary>The meaning that the capabilities give a bare name. Only JMS and NMS clients send them by default.</summary>
    public AddressKind Kind =>
        IsTopic ? AddressKind.Topic
        : Has("queue") || Has("temporary-queue") ? AddressKind.AutoCreatedQueue
        : AddressKind.Unspecified;

    public bool Has(string capability) => Value[Value.Descriptor == Descriptor.Source ? 10 : 6].Contains(capability);

    /// <summary>Writes this terminus, replacing its address with the given address.</summary>
    public void WriteTo(ValueWriter writer, string? address)
    {
        writer.List(Value.Descriptor).Text(address);
        foreach (var field in Value.Items.Remaining().Skip(1))
            writer.Value(field);
        writer.End();
    }
}

/// <summary>The fields of flow (section 2.7.4) that the broker uses. The link fields are valid only if a handle is present.</summary>
internal readonly record struct Flow(
    uint? NextIncomingId,
    uint IncomingWindow,
    uint? Handle,
    uint? DeliveryCount,
    uint? Credit,
    bool Drains,
    bool Echoes
)
{
    public static TypedValue PropertiesOf(TypedValue performative) => performative[10];

    public static Flow Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        var (nextIncomingId, window) = (fields.OptionalNumber(), fields.Number());
        fields.Skip("next-outgoing-id", "outgoing-window");
        var (handle, deliveryCount, credit) = (fields.OptionalNumber(), fields.OptionalNumber(), fields.OptionalNumber());
        fields.Skip("available");
        return new(nextIncomingId, window, handle, deliveryCount, credit, fields.Flag(), fields.Flag());
    }
}

/// <summary>The fields of transfer (section 2.7.5) that the broker uses. Only a delivery's first frame needs an id.</summary>
/// <param name="HasState">Whether the transfer resumes a delivery or has an unknown state.</param>
internal readonly record struct Transfer(
    uint Handle,
    uint? DeliveryId,
    uint Format,
    bool IsSettled,
    bool HasMore,
    bool HasState,
    bool IsAborted
)
{
    public long? TransactionId { get; init; }

    public static Transfer Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        var (handle, id, _, format) = (fields.Number(), fields.OptionalNumber(), fields.Value(), fields.OptionalNumber());
        var (isSettled, hasMore, _, state, resumes) = (fields.Flag(), fields.Flag(), fields.Value(), fields.Value(), fields.Flag());
        return new(
            handle,
            id,
            format ?? 0,
            isSettled,
            hasMore,
            resumes || state.Descriptor is > Descriptor.Modified and not Descriptor.TransactionalState,
            fields.Flag()
        )
        {
            TransactionId = TransactionIds.OfState(state),
        };
    }
}

/// <summary>A disposition (section 2.7.6), for a range of delivery ids that may wrap around.</summary>
internal readonly record struct Disposition(bool IsReceiver, uint First, uint Last, bool IsSettled, TypedValue State)
{
    public static Disposition Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        var (isReceiver, first) = (fields.Flag(), fields.Number());
        return new(isReceiver, first, fields.OptionalNumber() ?? first, fields.Flag(), fields.Value());
    }
}

/// <summary>The fields of a detach performative (section 2.7.7), which detaches or closes a link.</summary>
internal readonly record struct Detach(uint Handle, bool Closes, bool HasError)
{
    /// <summary>Returns the handle without validating the performative.</summary>
    public static long? HandleOf(TypedValue performative) => performative[0].Number;

    public static Detach Read(TypedValue performative)
    {
        var fields = new FieldList(performative);
        return new(fields.Number(), fields.Flag(), !fields.Value().IsNull);
    }
}
