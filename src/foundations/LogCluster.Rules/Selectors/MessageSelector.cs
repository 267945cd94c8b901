namespace LogCluster.Rules.Selectors;

/// <summary>
/// A parsed message selector (Jakarta Messaging 3.1, section 3.8.1). It uses SQL's three-valued logic: a missing property is unknown, and
/// only a condition that is true matches. Immutable.
/// </summary>
public sealed class MessageSelector
{
    /// <summary>The length of the property values that <see cref="EstimatedSteps"/> assumes.</summary>
    private const int TypicalValueLength = 256;

    private readonly Expression _root;

    private MessageSelector(string text, SelectorDialect dialect)
    {
        var parser = new SelectorParser(text, dialect);
        (Text, _root) = (text, parser.Parse());
        EstimatedSteps = (text.Length / 4) + parser.Patterns.Sum(pattern => pattern.SearchStepsOf(TypicalValueLength));
    }

    public string Text { get; }

    /// <summary>
    /// The estimated steps per evaluation for typical property values. The cost grows at most linearly with value length.
    /// </summary>
    public long EstimatedSteps { get; }

    /// <summary>The correlation id that every matching message has, which lets a queue use an index; null if there is none.</summary>
    public string? CorrelationId => _root.CorrelationId;

    /// <summary>Estimates the most memory that a selector uses once it is parsed.</summary>
    public static int MemoryBytesOf(string text) => 100 * text.Length;

    /// <summary>Parses a selector, and returns null if it is blank.</summary>
    /// <exception cref="FormatException">The selector is invalid. The message gives the position, counted from 1.</exception>
    public static MessageSelector? Parse(string? text, SelectorDialect dialect = SelectorDialect.Jms) =>
        string.IsNullOrWhiteSpace(text) ? null : new(text, dialect);

    /// <summary>Evaluates the selector. The result is meaningless if <see cref="SelectorInput.IsExceeded"/> is then set.</summary>
    public bool Matches(SelectorInput message)
    {
        message.Steps = Text.Length / 4;
        return _root.Evaluate(message) is true;
    }
}

/// <summary>The variant of SQL92 that a selector uses.</summary>
public enum SelectorDialect
{
    Jms,

    /// <summary>
    /// Compares text with numbers and booleans. It adds CONTAINS, STARTSWITH and ENDSWITH, and lacks LIKE and arithmetic.
    /// </summary>
    RocketMq,
}

/// <summary>The header fields and properties of one message. Several selectors can share its decoded values. Not thread-safe.</summary>
public abstract class SelectorInput
{
    public const string CorrelationIdName = "JMSCorrelationID";

    private readonly Dictionary<string, object?> _values = new(StringComparer.Ordinal);

    /// <summary>The step limit above which an evaluation is abandoned.</summary>
    public long StepsMax { get; init; } = 1_000_000;

    /// <summary>The work of the last evaluation, in steps of about ten nanoseconds.</summary>
    public long Steps { get; protected internal set; }

    /// <summary>Whether the last evaluation was abandoned because it took too many steps.</summary>
    public bool IsExceeded => Steps > StepsMax;

    /// <summary>
    /// Returns the value of a header field or property, or null if it is missing. Supported types are bool, long, double and string; other
    /// types yield an opaque object.
    /// </summary>
    public object? this[string identifier] =>
        IsExceeded ? null
        : _values.TryGetValue(identifier, out var value) ? value
        : _values[identifier] = Read(identifier);

    /// <summary>Decodes a value, and adds that work to <see cref="Steps"/>.</summary>
    protected abstract object? Read(string identifier);
}

/// <summary>A node of a parsed selector. It evaluates to null if its value is unknown.</summary>
internal sealed record Expression(ValueKind Kind, Func<SelectorInput, object?> Evaluate)
{
    public string? Identifier { get; init; }

    public object? Constant { get; init; }

    /// <inheritdoc cref="MessageSelector.CorrelationId"/>
    public string? CorrelationId { get; init; }
}

/// <summary>The type of an expression, as far as it is known without a message.</summary>
internal enum ValueKind
{
    Any,
    Condition,
    Number,
    Text,
}
