using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>Tokenizes a .proto file into identifiers, numbers, strings and symbols, skipping comments.</summary>
internal sealed partial class ProtoTokens
{
    /// <summary>The work charged per token, including its share of the resulting descriptor.</summary>
    private const int TokenSteps = 300;

    private readonly string _text;
    private readonly WorkBudget _workBudget;
    private int _end;

    public ProtoTokens(string text, WorkBudget workBudget)
    {
        (_text, _workBudget) = (text, workBudget);
        Advance();
    }

    /// <summary>The next token; empty at the end of the input.</summary>
    public string Next { get; private set; } = "";

    /// <summary>The first violation of protoc's grammar that does not prevent parsing. Only new schemas are rejected for it.</summary>
    public string? Violation { get; private set; }

    public bool IsAtString => Next is ['"' or '\'', _, ..];

    /// <summary>Formats bytes with C escape sequences, as protoc does.</summary>
    public static string Escape(IEnumerable<byte> bytes) =>
        string.Concat(
            bytes.Select(one =>
                (char)one switch
                {
                    '"' or '\'' or '\\' => $"\\{(char)one}",
                    '\n' => "\\n",
                    '\r' => "\\r",
                    '\t' => "\\t",
                    < ' ' or > '~' => $"\\{Convert.ToString(one, 8).PadLeft(3, '0')}",
                    var letter => $"{letter}",
                }
            )
        );

    /// <summary>Returns the tokens of a file, without its comments and layout.</summary>
    public static string Join(string text)
    {
        var joined = new StringBuilder();
        for (var tokens = new ProtoTokens(text, new()); tokens.Next.Length > 0; )
            joined.Append(tokens.Advance()).Append(' ');
        return joined.ToString();
    }

    /// <summary>Records a <see cref="Violation"/> at the current line unless the condition holds.</summary>
    public void Check(bool condition, string rule)
    {
        if (!condition)
            Violation ??= $"Line {_text.AsSpan(0, _end).Count('\n') + 1}: {rule}.";
    }

    public SchemaException Fault(string expected) =>
        new(
            $"Line {_text.AsSpan(0, _end).Count('\n') + 1} requires {expected}, but has {(Next.Length == 0 ? "ended" : Excerpt.Of(Next))}."
        );

    public bool Skip(string token)
    {
        if (Next != token)
            return false;
        Advance();
        return true;
    }

    public void Expect(string token)
    {
        if (!Skip(token))
            throw Fault($"\"{token}\"");
    }

    public string ReadName() => Next is [(>= 'a' and <= 'z') or (>= 'A' and <= 'Z') or '_', ..] ? Advance() : throw Fault("a name");

    public string ReadDottedName()
    {
        var name = new StringBuilder(Skip(".") ? "." : "").Append(ReadName());
        while (Skip("."))
            name.Append('.').Append(ReadName());
        return name.Length <= ProtoTypes.NameLengthMax ? name.ToString() : throw Fault("a shorter name");
    }

    public int ReadInt() =>
        int.TryParse(ReadConstant(), CultureInfo.InvariantCulture, out var number)
            ? number
            : throw Fault("a number of 32 bits before this");

    /// <summary>Reads an identifier or a number with an optional sign. Integers are converted to decimal.</summary>
    public string ReadConstant()
    {
        Check(!Skip("+"), "a number cannot have a plus sign");
        var sign = Skip("-") ? "-" : "";
        return sign
            + Next switch
            {
                ['0', 'x' or 'X', _, ..] => $"{Convert.ToUInt64(Advance(), 16)}",
                ['0', _, ..] when Next.All(char.IsAsciiDigit) => $"{Convert.ToUInt64(Advance(), 8)}",
                [>= '0' and <= '9', ..] or ['.', _, ..] => Advance(),
                _ => ReadName(),
            };
    }

    public string ReadText() => Encoding.UTF8.GetString(ReadBytes());

    /// <summary>Reads a string literal as bytes, concatenating adjacent literals.</summary>
    public byte[] ReadBytes()
    {
        if (!IsAtString)
            throw Fault("a string");
        var bytes = new StringBuilder();
        while (IsAtString)
            bytes.Append(EscapeSequence().Replace(AsBytes(Advance()[1..^1]), escape => Unescape(escape.Value)));
        return Encoding.Latin1.GetBytes(bytes.ToString());
    }

    /// <summary>Returns a string with one character for each UTF-8 byte of the text.</summary>
    private static string AsBytes(string text) => Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(text));

    private string Unescape(string escape)
    {
        Check("uUxX01234567abfnrtv\\?'\"".Contains(escape[1], StringComparison.Ordinal), "a string has an invalid escape sequence");
        return escape[1] switch
        {
            'u' or 'U' => AsBytes(char.ConvertFromUtf32(Convert.ToInt32(escape[2..], 16))),
            'x' or 'X' => $"{(char)Convert.ToByte(escape[2..], 16)}",
            >= '0' and <= '7' => $"{(char)Convert.ToByte(escape[1..], 8)}",
            'a' or 'b' or 'f' or 'n' or 'r' or 't' or 'v' => Regex.Unescape(escape),
            _ => escape[1..],
        };
    }

    private string Advance()
    {
        var former = Next;
        do
        {
            _workBudget.Spend(TokenSteps);
            var match = Token().Match(_text, _end);
            _end += match.Length;
            Next = match.Value.TrimStart('\uFEFF').TrimStart();
        } while (Next is ['/', '/' or '*', ..]);
        return former;
    }

    [GeneratedRegex(
        """
            \G\uFEFF?(?>\s*)( //.* | /\*(?s:.*?)\*/ | [A-Za-z_][A-Za-z0-9_]* | \.?[0-9]([eE][+-]|[0-9A-Za-z.])*
            | "(?>([^"\\\n]+|\\.)*)" | '(?>([^'\\\n]+|\\.)*)' | . )?
            """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Token();

    [GeneratedRegex(@"\\([0-7]{1,3}|[xX][0-9a-fA-F]{1,2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|.)", RegexOptions.ExplicitCapture)]
    private static partial Regex EscapeSequence();
}
