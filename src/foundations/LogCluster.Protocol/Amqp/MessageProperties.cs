using System.Text;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// The protocol-neutral view of a message's properties, which routing, expiry, priorities and dead-lettering read. The bytes stay as the
/// publisher encoded them: <see cref="BasicProperties"/> for AMQP 0-9-1, and <see cref="MessageSections"/> for AMQP 1.0. They are converted
/// only when the other protocol reads them.
/// </summary>
public readonly record struct MessageProperties(ReadOnlyMemory<byte> Bytes)
{
    /// <summary>The maximum size of published properties. It leaves room for a direct reply-to address.</summary>
    public const int BytesMax = BasicProperties.FrameRoomBytes - 100;

    /// <summary>The annotation with the history of a dead letter: one table for each queue and reason, the latest first.</summary>
    public const string DeathsAnnotation = "x-death";

    /// <summary>Marks a TTL of 0 as elapsed. Otherwise that TTL would permit the delivery to a waiting consumer.</summary>
    private const string ExpiredAnnotation = "x-opt-ttl-elapsed";

    public bool IsAmqp10 => Bytes.Span is [_, MessageSections.Marker, ..];

    /// <summary>The headers; for AMQP 1.0, the application properties and the annotations that begin with x-.</summary>
    public IEnumerable<Field> Headers => IsAmqp10 ? PropertyConversion.HeadersOf(Sections) : Basic.Headers.Fields;

    /// <summary>The name of the message group; empty without one, and in AMQP 0-9-1.</summary>
    public ReadOnlyMemory<byte> GroupId => IsAmqp10 ? Sections.GroupId : default;

    public byte? Priority => IsAmqp10 ? Sections.Priority : Basic.Priority;

    public string? UserId => IsAmqp10 ? Sections.UserId : Basic.UserId;

    /// <summary>The message id as text or bytes; empty without one.</summary>
    public ReadOnlyMemory<byte> MessageId => IsAmqp10 ? BytesOf(FieldOf(Sections[PropertyField.MessageId])) : Basic.MessageId;

    /// <summary>The TTL in milliseconds as text; null if absent. An AMQP 0-9-1 publisher may have sent a non-numeric value.</summary>
    public string? Expiration =>
        !IsAmqp10 ? Basic.Expiration
        : Sections.TtlMs is { } ms ? $"{ms}"
        : null;

    /// <summary>
    /// The absolute expiry time of a dead letter in Unix milliseconds, or null. The broker ignores this time, but clients still enforce it.
    /// </summary>
    public long? IgnoredExpiryMs =>
        IsAmqp10 && !Sections.Expires && Sections[PropertyField.AbsoluteExpiryTime].Number is > 0 and var ms ? ms : null;

    /// <summary>
    /// The additional routing keys (CC), which consumers can see. AMQP 1.0 application properties are never used for routing.
    /// </summary>
    public Field? VisibleKeys => IsAmqp10 ? FieldOf(Sections.Annotations[PropertyConversion.CcAnnotation]) : Basic.Headers.Find("CC");

    /// <summary>The array of further routing keys that must be removed before delivery.</summary>
    public Field? HiddenKeys => IsAmqp10 ? null : Basic.Headers.Find("BCC");

    /// <summary>Whether the properties are still small enough to store and deliver, after annotations were added.</summary>
    public bool AreDeliverable => IsAmqp10 ? Bytes.Length <= 4 * BytesMax : Basic.FitIntoFrame;

    private BasicProperties Basic => new(Bytes);

    private MessageSections Sections => new(Bytes);

    /// <summary>Returns whether the first two octets of either encoding announce a TTL, a priority or a message group.</summary>
    public static bool AffectDelivery(ushort flags) =>
        (flags & (BasicProperties.ExpirationFlag | BasicProperties.PriorityFlag)) != 0
        || ((byte)flags == MessageSections.Marker && (flags & MessageSections.GroupFlag) != 0);

    /// <summary>Throws <see cref="AmqpException"/> if published properties of this size exceed <see cref="BytesMax"/>.</summary>
    public static void CheckPublishedSize(int bytes)
    {
        if (bytes > BytesMax)
            throw AmqpException.Precondition($"the properties of a message may have at most {BytesMax} bytes");
    }

    /// <summary>Returns one of the <see cref="Headers"/> by its ASCII name, or null.</summary>
    public Field? FindHeader(string name) =>
        IsAmqp10 ? FieldOf(Sections.Annotations[name]) ?? FieldOf(Sections.ApplicationProperties[name]) : Basic.Headers.Find(name);

    /// <summary>
    /// Returns the TTL in milliseconds of a message enqueued at the given wall-clock time. An absolute expiry time overrides a relative
    /// TTL, and gives a negative result if it had already passed.
    /// </summary>
    public long? TtlMsFrom(long startMs) =>
        !IsAmqp10 ? Basic.TtlMs
        : Sections.ExpiryMs is { } expiryMs ? expiryMs - Math.Max(0, startMs)
        : Sections.TtlMs == 0 && Sections.Annotations[ExpiredAnnotation].Flag == true ? -1
        : Sections.TtlMs;

    /// <summary>Deducts a wait from the relative TTL of an AMQP 1.0 message, as an intermediary must (section 3.2.1).</summary>
    public MessageProperties AfterWaiting(long waitedMs)
    {
        if (!IsAmqp10 || waitedMs <= 0 || Sections is not { ExpiryMs: null, TtlMs: { } ttlMs })
            return this;
        var reduced = new MessageProperties(Sections.WithTtl((uint)Math.Max(0, ttlMs - waitedMs)).Bytes);
        return ttlMs > waitedMs ? reduced : reduced.WithAnnotations([Field.Of(ExpiredAnnotation, true)]);
    }

    /// <summary>Returns the content of a text or binary value, or a number as text. Other values and null yield no bytes.</summary>
    public static ReadOnlyMemory<byte> BytesOf(Field? value) =>
        value switch
        {
            { IsTextOrBytes: true } field => field.Value,
            { Integer: { } number } => Encoding.ASCII.GetBytes($"{number}"),
            _ => default,
        };

    /// <summary>Returns the properties for an AMQP 0-9-1 consumer.</summary>
    /// <param name="hasBody">Whether the message body is not empty.</param>
    public BasicProperties ToBasic(bool hasBody = true) => IsAmqp10 ? PropertyConversion.ToBasic(Sections, hasBody) : Basic;

    /// <summary>Returns the sections for an AMQP 1.0 consumer.</summary>
    /// <param name="body">The message body, which the AMQP 0-9-1 type amqp-1.0 marks as already encoded.</param>
    public MessageSections ToSections(ReadOnlyMemory<byte> body = default) =>
        IsAmqp10 ? Sections : PropertyConversion.ToSections(Basic, body);

    /// <summary>Validates stored properties. Throws <see cref="AmqpException"/> if they are malformed.</summary>
    public void Check()
    {
        if (IsAmqp10 && AreDeliverable)
            Sections.Check();
        else
            Basic.Check();
    }

    /// <summary>Adds or replaces broker annotations, which are headers in AMQP 0-9-1.</summary>
    /// <param name="mustFit">Whether to drop the publisher's largest headers if the properties would exceed an AMQP 0-9-1 frame.</param>
    public MessageProperties WithAnnotations(Field[] added, bool mustFit = false)
    {
        if (IsAmqp10)
            return WithAnnotations(TypedValue.Read(ValueWriter.Encode(writer => writer.Annotations(added))));
        var kept = HeadersExcept(added);
        return new((mustFit ? Basic.WithFittingHeaders(kept, added) : Basic.WithHeaders(FieldTable.Of([.. kept, .. added]))).Bytes);
    }

    /// <summary>Returns a copy of the properties with the given AMQP 1.0 annotations merged in.</summary>
    public MessageProperties WithAnnotations(TypedValue added) =>
        IsAmqp10
            ? new(Sections.WithAnnotations(added).Bytes)
            : WithAnnotations([.. added.ToFields().Where(PropertyConversion.IsAnnotation)]);

    public MessageProperties WithoutExpiration() => new(IsAmqp10 ? Sections.WithoutExpiration().Bytes : Basic.WithoutExpiration().Bytes);

    public MessageProperties WithoutHiddenKeys() =>
        HiddenKeys is { } keys ? new(Basic.WithHeaders(FieldTable.Of(HeadersExcept([keys]))).Bytes) : this;

    private static Field? FieldOf(TypedValue value) => value.IsNull ? null : value.ToField();

    private List<Field> HeadersExcept(Field[] fields)
    {
        var names = fields.Select(field => field.Name).ToHashSet(StringComparer.Ordinal);
        return [.. Headers.Where(header => !names.Contains(header.Name))];
    }
}
