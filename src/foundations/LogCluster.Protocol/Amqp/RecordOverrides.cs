using System.Globalization;
using System.Text;
using System.Text.Unicode;
using LogCluster.Core.Buffers;
using LogCluster.Rules;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// Keeps a message consistent with its Kafka record. A Kafka application may change the value or the headers of a record, and forward the
/// stored message head with it. The record's own value and headers then take precedence. Pure.
/// </summary>
public static class RecordOverrides
{
    /// <summary>The record header that stores a delayed message's due time, in wall clock milliseconds.</summary>
    public const string DueHeader = "amqp.due";

    /// <summary>
    /// The empty header that follows numeric and boolean properties. Release 0.11.0 wrote neither, so only with this header does a missing
    /// number mean that it was removed.
    /// </summary>
    private const string TypedHeader = "amqp.typed";

    /// <summary>Returns the record headers that represent a message's headers, each as text or bytes.</summary>
    public static IEnumerable<Field> HeadersOf(MessageProperties properties) =>
        properties.IsAmqp10
            ? HeadersOf(properties.ToSections())
            : properties.Headers.Where(static field => field.IsTextOrBytes && !Ascii.Equals(field.NameUtf8.Span, AmqpMessage.HeadHeader));

    /// <summary>Applies the headers that were added, changed or removed. A changed number retains its type if it still fits.</summary>
    /// <param name="headers">The headers of the record, of which the last with each name counts.</param>
    public static MessageProperties WithHeaders(MessageProperties stored, IReadOnlyCollection<Field> headers)
    {
        var (written, actual) = (ByName(HeadersOf(stored)), ByName(headers));
        var (original, isTyped) = (ByName(stored.Headers), headers.Any(header => header.Name == TypedHeader));
        var changed = actual
            .Values.Where(header => written.GetValueOrDefault(header.Name).Identity != header.Identity)
            .Select(header => Retyped(header, original.GetValueOrDefault(header.Name)))
            .ToList();

        // A redrive omits the timing headers, but must not change the message.
        var stale = written
            .Keys.Where(name => !actual.ContainsKey(name) && !QueueHeaders.IsTiming(name) && (isTyped || original[name].IsTextOrBytes))
            .Concat(changed.Select(header => header.Name))
            .ToHashSet(StringComparer.Ordinal);
        return stale.Count == 0 ? stored : Replace(stored, stale, changed);
    }

    /// <summary>Removes a header, annotation or application property.</summary>
    public static MessageProperties WithoutHeader(MessageProperties stored, string name) =>
        stored.FindHeader(name) is null ? stored : Replace(stored, new(StringComparer.Ordinal) { name }, []);

    /// <summary>Changes the body type to a data section if the value is no longer a valid body of the published type.</summary>
    public static MessageProperties WithValue(MessageProperties stored, ReadOnlySpan<byte> value)
    {
        if (!stored.IsAmqp10)
            return stored;
        var sections = stored.ToSections();
        var isValid = sections.HasEncodedBody
            ? AreBodySections(value)
            : !sections.Find(Descriptor.AmqpValue).IsString || Utf8.IsValid(value);
        if (isValid)
            return stored;
        sections = Replace(sections, new(StringComparer.Ordinal) { "x-opt-jms-msg-type" }, []);
        return new(
            sections.With(Descriptor.AmqpValue, _ => { }).With(Descriptor.Data, writer => writer.Describe(Descriptor.Data).Binary([])).Bytes
        );
    }

    private static IEnumerable<Field> HeadersOf(MessageSections sections)
    {
        var isTyped = false;
        foreach (var field in PropertyConversion.HeadersOf(sections))
        {
            if (field.IsTextOrBytes && !IsInternal(field.Name))
            {
                yield return field;
            }
            else if (!field.NameUtf8.Span.StartsWith("x-opt-"u8) && TextOf(field) is { } text && !IsInternal(field.Name))
            {
                isTyped = true;
                yield return new(field.NameUtf8, 'S', Encoding.UTF8.GetBytes(text));
            }
        }

        if (isTyped)
            yield return Field.Of(TypedHeader, "");
    }

    private static bool IsInternal(string name) =>
        name is AmqpMessage.HeadHeader or DueHeader or TypedHeader || QueueHeaders.IsSetByCluster(name);

    private static Dictionary<string, Field> ByName(IEnumerable<Field> fields)
    {
        var byName = new Dictionary<string, Field>(StringComparer.Ordinal);
        foreach (var field in fields.Where(field => !IsInternal(field.Name)))
            byName[field.Name] = field;
        return byName;
    }

    private static string? TextOf(Field field) =>
        field switch
        {
            { Flag: { } flag } => flag ? "true" : "false",
            { Type: 'f', Real: { } real } => ((float)real).ToString(CultureInfo.InvariantCulture),
            _ => field.Integer?.ToString(CultureInfo.InvariantCulture) ?? field.Real?.ToString(CultureInfo.InvariantCulture),
        };

    private static Field Retyped(Field header, Field original)
    {
        if (original.Flag is not null && bool.TryParse(header.Text, out var flag))
            return Field.Of(header.Name, flag);
        if (original.Integer is not null && long.TryParse(header.Text, CultureInfo.InvariantCulture, out var number))
        {
            var (wide, narrow) = (Field.Of(header.Name, number), WithBits(number));
            return narrow.Integer == number ? narrow : wide;
        }

        if (original.Type is 'f' or 'd' && double.TryParse(header.Text, CultureInfo.InvariantCulture, out var real))
            return WithBits(original.Type == 'f' ? BitConverter.SingleToInt32Bits((float)real) : BitConverter.DoubleToInt64Bits(real));
        return header;

        Field WithBits(long bits) => original with { Value = Field.Of("", bits).Value[^original.Value.Length..] };
    }

    private static MessageProperties Replace(MessageProperties stored, HashSet<string> stale, List<Field> added) =>
        new(
            stored.IsAmqp10
                ? Replace(stored.ToSections(), stale, added).Bytes
                : stored
                    .ToBasic()
                    .WithHeaders(FieldTable.Of([.. stored.Headers.Where(header => !stale.Contains(header.Name)), .. added]))
                    .Bytes
        );

    private static MessageSections Replace(MessageSections sections, HashSet<string> stale, List<Field> added)
    {
        var properties = ByName(sections.ApplicationProperties.ToFields());
        var bySection = added.ToLookup(field =>
            PropertyConversion.IsAnnotation(field) && Ascii.IsValid(field.NameUtf8.Span) && !properties.ContainsKey(field.Name)
                ? Descriptor.MessageAnnotations
                : Descriptor.ApplicationProperties
        );
        return Rewrite(Rewrite(sections, Descriptor.MessageAnnotations), Descriptor.ApplicationProperties);

        MessageSections Rewrite(MessageSections message, Descriptor section) => message.With(section, writer =>
            {
                writer.Describe(section).Map();
                foreach (
                    var (key, value) in message
                        .Find(section)
                        .Entries.Where(entry => entry.Key.Text is not { } name || !stale.Contains(name))
                )
                    writer.Value(key).Value(value);
                foreach (var field in bySection[section])
                    (section == Descriptor.MessageAnnotations ? writer.Symbol(field.Name) : writer.Text(field.Name)).Value(field);
                writer.End();
            });
    }

    private static bool AreBodySections(ReadOnlySpan<byte> body)
    {
        if (body is not [(byte)FormatCode.Described, ..])
            return body.IsEmpty;
        using var copy = new PooledBuffer(body.Length);
        body.CopyTo(copy.Span);
        return PropertyConversion.IsEncodedBody(copy.Memory);
    }
}
