using System.Text;

namespace LogCluster.Protocol.Amqp;

/// <summary>Converts message properties between AMQP 0-9-1 and AMQP 1.0, by the table in the AMQP 1.0 guide. It follows RabbitMQ.</summary>
internal static class PropertyConversion
{
    /// <summary>The annotation with further routing keys, which corresponds to the CC header.</summary>
    public const string CcAnnotation = "x-cc";

    private const string TypeAnnotation = "x-basic-type";
    private const string EncodedBodyType = "amqp-1.0";
    private const string QueueAddressPrefix = "/queues/";

    /// <summary>Returns the annotations that begin with x-, followed by the application properties with other names.</summary>
    public static IEnumerable<Field> HeadersOf(MessageSections sections) =>
        (sections.Annotations, sections.ApplicationProperties) switch
        {
            ({ IsNull: true }, { IsNull: true }) => [],
            ({ IsNull: true }, var properties) => properties.ToFields(),
            var (annotations, properties) => annotations
                .ToFields()
                .Where(IsAnnotation)
                .UnionBy(properties.ToFields(), field => field.Name, StringComparer.Ordinal),
        };

    public static bool IsAnnotation(Field field) => field.NameUtf8.Span.StartsWith("x-"u8);

    /// <summary>Converts AMQP 1.0 sections to AMQP 0-9-1 basic properties.</summary>
    /// <param name="hasBody">False if the body is empty, so that it cannot consist of encoded sections.</param>
    public static BasicProperties ToBasic(MessageSections sections, bool hasBody)
    {
        var headers = HeadersOf(sections).Where(header => header.Name != TypeAnnotation).ToList();
        List<Field> fields = [new("delivery_mode"u8.ToArray(), 'B', new[] { (byte)(sections.IsDurable ? 2 : 1) })];
        if (sections.Priority is { } priority)
            fields.Add(new("priority"u8.ToArray(), 'B', new[] { priority }));
        if (sections[PropertyField.CreationTime].Number is > 0 and var createdMs)
            fields.Add(Field.Of("timestamp", createdMs / 1_000, 'T'));
        AddId("message_id", "x-message-id", sections[PropertyField.MessageId].ToField());
        AddId("correlation_id", "x-correlation-id", sections[PropertyField.CorrelationId].ToField());
        TryAdd("expiration", sections.TtlMs is { } ttlMs ? $"{ttlMs}" : null);
        TryAdd("user_id", sections.UserId);
        TryAdd("reply_to", QueueOf(sections[PropertyField.ReplyTo].Text));
        TryAdd("content_type", sections[PropertyField.ContentType].Text);
        TryAdd("content_encoding", sections[PropertyField.ContentEncoding].Text);
        TryAdd("app_id", sections[PropertyField.GroupId].Text);
        TryAdd("type", hasBody && sections.HasEncodedBody ? EncodedBodyType : sections.Annotations[TypeAnnotation].Text);
        var basic = BasicProperties.Of(fields);
        return headers.Count == 0 ? basic : basic.WithFittingHeaders(headers, required: []);

        bool TryAdd(string name, string? text)
        {
            var fits = text is not null && Encoding.UTF8.GetByteCount(text) <= byte.MaxValue;
            if (fits)
                fields.Add(Field.Of(name, text!));
            return fits;
        }

        void AddId(string name, string header, Field id)
        {
            if (!id.IsVoid && !TryAdd(name, id.Integer is { } number ? $"{number}" : id.Text))
                headers.Add(id with { NameUtf8 = Encoding.ASCII.GetBytes(header) });
        }
    }

    public static MessageSections ToSections(BasicProperties basic, ReadOnlyMemory<byte> body) =>
        MessageSections.Of(writer =>
        {
            var fields = basic.ToFields().ToDictionary(field => field.Name, StringComparer.Ordinal);
            writer
                .List(Descriptor.Header)
                .Flag(fields.GetValueOrDefault("delivery_mode").Integer == 2)
                .Number(FormatCode.Unsigned8, basic.Priority)
                .Number(FormatCode.Unsigned32, basic.TtlMs <= uint.MaxValue ? basic.TtlMs : null)
                .End();
            var annotations = basic.Headers.Fields.Where(IsAnnotation).ToList();
            if (fields.TryGetValue("type", out var type))
                annotations.Add(type with { NameUtf8 = Encoding.ASCII.GetBytes(TypeAnnotation) });
            if (basic.Headers.Find("CC") is { } keys)
                annotations.Add(keys with { NameUtf8 = Encoding.ASCII.GetBytes(CcAnnotation) });
            writer.Describe(Descriptor.MessageAnnotations).Annotations(annotations);
            WriteProperties(writer, name => fields.GetValueOrDefault(name));

            // Application properties may have only simple types (section 3.2.5).
            if (basic.Headers.Fields.Where(header => !IsAnnotation(header) && header.Type is not ('F' or 'A')).ToList() is [_, ..] simple)
                writer.Describe(Descriptor.ApplicationProperties).Table(simple);
            if (type.Text != EncodedBodyType || !IsEncodedBody(body))
                writer.Describe(Descriptor.Data).Binary([]);
        });

    /// <summary>Returns whether the bytes are only body sections. Any other section would let a publisher forge properties.</summary>
    public static bool IsEncodedBody(ReadOnlyMemory<byte> body)
    {
        try
        {
            return TypedValue.Read(body).Descriptor >= Descriptor.Data && !MessageSections.Split(body).Body.IsEmpty;
        }
        catch (AmqpException)
        {
            return false;
        }
    }

    private static void WriteProperties(ValueWriter writer, Func<string, Field> find)
    {
        WriteId(writer.List(Descriptor.Properties), find("message_id"));
        writer
            .Value(find("user_id") is { IsTextOrBytes: true } user ? user with { Type = 'x' } : default)
            .Omit("to", "subject")
            .Text(find("reply_to").Text is { } queue ? QueueAddressPrefix + Uri.EscapeDataString(queue) : null);
        WriteId(writer, find("correlation_id"));
        writer
            .Symbol(find("content_type").Text)
            .Symbol(find("content_encoding").Text)
            .Omit("absolute-expiry-time")
            .Value(find("timestamp"))
            .Text(find("app_id").Text)
            .End();
    }

    private static void WriteId(ValueWriter writer, Field id)
    {
        if (id.Text?.Split(ValueConversion.UuidPrefix) is ["", var text] && Guid.TryParseExact(text, "D", out var uuid))
            writer.Fixed(FormatCode.Uuid, uuid.ToByteArray(bigEndian: true));
        else
            writer.Value(id);
    }

    private static string? QueueOf(string? address) =>
        address?.Split(QueueAddressPrefix, 2) is ["", var name] ? Uri.UnescapeDataString(name) : address;
}
