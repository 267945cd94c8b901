using System.Text;
using LogCluster.Rules.Selectors;

namespace LogCluster.RocketMq.Messages;

/// <summary>Selects messages by tag, by an SQL92 expression, or by key. Not thread-safe.</summary>
internal sealed class MessageFilter
{
    public const string TagType = "TAG";
    public const string SqlType = "SQL92";

    /// <summary>The filter type of lookups, which matches one of the keys or the message id. Clients cannot subscribe with it.</summary>
    public const string KeyType = "KEY";

    /// <summary>The estimated memory of a parsed filter, relative to the length of its expression.</summary>
    public const long BytesPerCharacter = 16;

    private const int BytesMax = short.MaxValue;

    /// <summary>The work limit of one evaluation. It allows over a hundred text searches in the largest property.</summary>
    private const int StepsMax = 4_000_000;

    private readonly Func<Message, bool> _matches;

    /// <summary>Parses an expression. An empty tag expression matches every message.</summary>
    /// <exception cref="FormatException">The expression is invalid or too long.</exception>
    public MessageFilter(string type, string expression)
    {
        if (Encoding.UTF8.GetByteCount(expression) > BytesMax)
            throw new FormatException($"the expression has more than {BytesMax} bytes");
        _matches = type switch
        {
            SqlType => BySelector(MessageSelector.Parse(expression, SelectorDialect.RocketMq) ?? throw new FormatException("it is empty")),
            KeyType => message =>
                message[PropertyNames.UniqueKey] == expression || message[PropertyNames.Keys]?.Split(' ').Contains(expression) == true,
            _ => ByTags(TagsOf(expression)),
        };
    }

    /// <summary>The work of all SQL92 evaluations so far, in steps of about ten nanoseconds.</summary>
    public long Steps { get; private set; }

    /// <summary>Whether the last evaluation was abandoned at its work limit. Its result is then meaningless.</summary>
    public bool IsExceeded { get; private set; }

    public bool Matches(Message message) => _matches(message);

    /// <summary>Returns the tags of a tag expression; none if it matches every message.</summary>
    public static HashSet<string> TagsOf(string expression) =>
        expression.Trim() is "" or "*" ? [with(StringComparer.Ordinal)]
        : expression.Split("||", StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) is [_, ..] tags
            ? [with(StringComparer.Ordinal), .. tags]
        : throw new FormatException("it names no tag");

    private static Func<Message, bool> ByTags(HashSet<string> tags) =>
        message => tags.Count == 0 || tags.Contains(message[PropertyNames.Tags] ?? "");

    private Func<Message, bool> BySelector(MessageSelector selector) =>
        message =>
        {
            var input = new Input(message) { StepsMax = StepsMax };
            var matches = selector.Matches(input);
            Steps += input.Steps;
            IsExceeded = input.IsExceeded;
            return matches;
        };

    private sealed class Input(Message message) : SelectorInput
    {
        protected override object? Read(string identifier) => message[identifier];
    }
}
