using System.Text;
using LogCluster.Rules.Selectors;

namespace LogCluster.Protocol.Amqp;

/// <summary>Presents a message of either AMQP version to selectors, with the values that a Qpid JMS consumer sees.</summary>
public sealed class JmsFields(MessageProperties properties) : SelectorInput
{
    public const byte DefaultPriority = 4;

    /// <summary>The number of property bytes that a search can scan per selector evaluation step.</summary>
    private const int ReadCostDivisor = 4;

    /// <summary>The number of searches after which the application properties are indexed, so that their cost stops growing.</summary>
    private const int SearchesMax = 8;

    private MessageSections? _sections;
    private Dictionary<string, TypedValue>? _index;
    private Dictionary<string, TypedValue>? _annotations;
    private int _searchCount;

    /// <summary>Returns an Artemis identifier in a selector that has no equivalent here, or null.</summary>
    public static string? FindUnsupported(string selector)
    {
        var outsideLiterals = string.Join(' ', selector.Split('\'').Where((_, index) => index % 2 == 0));
        var words = string.Concat(outsideLiterals.Select(letter => char.IsLetterOrDigit(letter) || letter is '_' or '$' ? letter : ' '));
        return Array.Find(words.Split(' '), word => word is "AMQSize" or "AMQAddress");
    }

    protected override object? Read(string identifier)
    {
        Steps += _index is null ? properties.Bytes.Length / ReadCostDivisor : 1;
        var message = _sections ??= properties.ToSections();
        return identifier switch
        {
            "JMSDeliveryMode" => message.IsDurable ? "PERSISTENT" : "NON_PERSISTENT",
            "AMQDurable" => message.IsDurable ? "DURABLE" : "NON_DURABLE",
            "JMSPriority" or "AMQPriority" => Math.Min(9L, message.Priority ?? DefaultPriority),
            "AMQUserID" when message[PropertyField.MessageId].Text is { } id and not ['I', 'D', ':', ..] => $"ID:{id}",
            "JMSMessageID" or "AMQUserID" => IdOf(message[PropertyField.MessageId]) switch
            {
                { } id when !id.StartsWith("ID:", StringComparison.Ordinal) => $"ID:AMQP_NO_PREFIX:{id}",
                var id => id,
            },
            CorrelationIdName => IdOf(message[PropertyField.CorrelationId]),
            "JMSTimestamp" or "AMQTimestamp" => message[PropertyField.CreationTime].Number ?? 0,
            "JMSExpiration" or "AMQExpiration" => message[PropertyField.AbsoluteExpiryTime].Number ?? 0,
            "JMSType" => message[PropertyField.Subject].Text,
            "JMSXGroupID" or "AMQGroupID" => message[PropertyField.GroupId].Text,
            "JMSXGroupSeq" => message[PropertyField.GroupSequence].Number,
            "JMSXUserID" => message.UserId,
            ['m', '.', ..] when FindAnnotation(message, identifier[2..]) is { IsNull: false } annotation => ValueOf(annotation),
            _ => ValueOf(Find(message, identifier)),
        };
    }

    private TypedValue FindAnnotation(MessageSections message, string name) =>
        (_annotations ??= IndexOf(message.Annotations)).GetValueOrDefault(name);

    private static Dictionary<string, TypedValue> IndexOf(TypedValue map) =>
        map
            .Entries.Where(entry => entry.Key.IsText)
            .DistinctBy(entry => entry.Key.Text, StringComparer.Ordinal)
            .ToDictionary(entry => entry.Key.Text!, entry => entry.Value, StringComparer.Ordinal);

    private TypedValue Find(MessageSections message, string name)
    {
        if (_index is null && ++_searchCount <= SearchesMax && Ascii.IsValid(name))
            return message.ApplicationProperties[name];
        _index ??= IndexOf(message.ApplicationProperties);
        return _index.GetValueOrDefault(name);
    }

    private static object? ValueOf(TypedValue value) =>
        value.IsNull ? null : value.Text ?? (object?)value.Number ?? (object?)value.Flag ?? (object?)value.ToField().Real ?? value.Code;

    private static string? IdOf(TypedValue id) =>
        id switch
        {
            { IsNull: true } or { IsText: true } => id.Text,
            { Code: FormatCode.Uuid } => $"ID:AMQP_UUID:{new Guid(id.Data.Span, bigEndian: true)}",
            { IsBinary: true } => $"ID:AMQP_BINARY:{Convert.ToHexString(id.Data.Span)}",
            _ => $"ID:AMQP_ULONG:{id.ToField()}",
        };
}
