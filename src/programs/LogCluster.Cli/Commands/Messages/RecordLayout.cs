using System.CommandLine;
using System.Globalization;
using System.Text;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Records;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>Converts an input line to a record: splits it into key and value, and adds the configured headers and timestamp.</summary>
internal sealed record RecordLayout(
    byte[]? KeySeparator,
    bool IsKeyOptional,
    byte[]? Key,
    byte[]? NullText,
    IReadOnlyList<RecordHeader> Headers,
    long? FixedTimestampMs
)
{
    /// <summary>The encoding of keys and values in JSON input; null for plain text input.</summary>
    private BytesInJson? Json { get; init; }

    private string? SeparatorText { get; init; }

    /// <summary>Whether a JSON record goes to its own partition, because no option selects another or changes its key.</summary>
    private bool KeepsPartitions { get; init; }

    public static RecordLayout From(CommandContext context, ProduceOptions options)
    {
        var separator = context.Get(options.KeySeparator);
        var key = context.Get(options.Key);
        if (separator is not null && key is not null)
            throw new WrongCommandLineException("Use --key or --key-separator, not both.");
        if (separator is not null && context.Get(options.Whole))
            throw new WrongCommandLineException("--whole does not split records: use --key instead of --key-separator.");
        var isJson = context.Get(options.Format) == "jsonl";
        if (isJson && Array.Find<Option>([options.KeySeparator, options.Whole, options.NullText], context.IsGiven) is { } other)
            throw new WrongCommandLineException($"With --format jsonl each line has its key and its value: omit {other.Name}.");
        if (!isJson && context.Get(options.Base64))
            throw new WrongCommandLineException("--base64 requires --format jsonl.");
        var bytes = context.Get(options.Base64) ? BytesInJson.Base64 : BytesInJson.TextIfPossible;
        long? timestampMs = null;
        if (context.Get(options.Timestamp) is { } text)
            timestampMs = TimeText.TryParseTimeMs(text)
                ?? throw new WrongCommandLineException($"--timestamp {text} is not a time: use 2026-01-31T12:00:00Z, or ms since 1970.");
        return new RecordLayout(
            separator is null ? null : Separator.Parse("--key-separator", separator),
            context.Get(options.KeyOptional),
            key is null ? null : Encoding.UTF8.GetBytes(key),
            context.Get(options.NullText) is { } none ? Encoding.UTF8.GetBytes(none) : null,
            [
                .. NamedValues
                    .Parse("--header", context.Get(options.Headers))
                    .Select(header => RecordHeader.OfText(header.Key, header.Value)),
            ],
            timestampMs
        )
        {
            SeparatorText = separator,
            Json = isJson ? bytes : null,
            KeepsPartitions = !Array.Exists<Option>(
                [options.Partition, options.Partitioner, options.Key, options.KeySchema, options.Delay],
                context.IsGiven
            ),
        };
    }

    /// <summary>Returns whether a line is no record. A blank line is a valid value, except in JSON Lines.</summary>
    public bool Skips(byte[] line) => Json is not null && !line.AsSpan().ContainsAnyExcept(" \t\r"u8);

    /// <summary>
    /// Parses an input line into a record; command-line options take precedence. Throws <see cref="FormatException"/> with a clause that
    /// describes the error.
    /// </summary>
    public InputRecord Read(byte[] line)
    {
        if (Json is { } bytes)
        {
            var read = RecordJson.Read(line, bytes);
            return new(Key ?? read.Key, read.Value, [.. read.Headers, .. Headers], FixedTimestampMs ?? read.TimestampMs)
            {
                Partition = KeepsPartitions ? read.Partition : null,
            };
        }

        var at = KeySeparator is null ? -1 : line.AsSpan().IndexOf(KeySeparator);
        if (at < 0 && KeySeparator is not null && !IsKeyOptional)
            throw new FormatException($"has no key separator \"{SeparatorText}\"");
        var (key, value) = at < 0 ? (Key, OrNull(line)) : (OrNull(line[..at]), OrNull(line[(at + KeySeparator!.Length)..]));
        return new(key, value, Headers, FixedTimestampMs);
    }

    private byte[]? OrNull(byte[] bytes) => NullText is not null && bytes.AsSpan().SequenceEqual(NullText) ? null : bytes;
}

/// <summary>
/// Parses a separator with the escapes <c>\t</c>, <c>\n</c>, <c>\0</c>, <c>\xHH</c> and <c>\\</c>, because shells make these characters
/// hard to type.
/// </summary>
internal static class Separator
{
    public static byte[] Parse(string option, string text)
    {
        var bytes = new List<byte>();
        for (var i = 0; i < text.Length; i++)
        {
            if (text[i] != '\\')
            {
                bytes.AddRange(Encoding.UTF8.GetBytes(text[i].ToString()));
                continue;
            }

            bytes.Add(Escape(option, text, ref i));
        }

        return bytes.Count > 0 ? [.. bytes] : throw new WrongCommandLineException($"{option} is empty.");
    }

    private static byte Escape(string option, string text, ref int at)
    {
        switch (++at < text.Length ? text[at] : '\0')
        {
            case 't':
                return (byte)'\t';
            case 'n':
                return (byte)'\n';
            case '0':
                return 0;
            case '\\':
                return (byte)'\\';
            case 'x'
                when at + 2 < text.Length
                    && byte.TryParse(text.AsSpan(at + 1, 2), NumberStyles.HexNumber, CultureInfo.InvariantCulture, out var code):
                at += 2;
                return code;
            default:
                throw new WrongCommandLineException($"{option} {text}: \\ must be followed by t, n, 0, xHH or \\.");
        }
    }
}
