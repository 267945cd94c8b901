using System.Globalization;
using System.Text;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Records;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>Splits a line into key and value, and supplies the other parts of a record.</summary>
internal sealed record RecordLayout(
    byte[]? KeySeparator,
    bool IsKeyOptional,
    byte[]? Key,
    byte[]? NullText,
    IReadOnlyList<RecordHeader> Headers,
    long? FixedTimestampMs
)
{
    public long TimestampMs => FixedTimestampMs ?? DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    public static RecordLayout From(CommandContext context, ProduceOptions options)
    {
        var separator = context.Get(options.KeySeparator);
        var key = context.Get(options.Key);
        if (separator is not null && key is not null)
            throw new WrongCommandLineException("Use --key or --key-separator, not both.");
        if (separator is not null && context.Get(options.Whole))
            throw new WrongCommandLineException("--whole does not split records: use --key instead of --key-separator.");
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
                    .Select(header => new RecordHeader(header.Key, Encoding.UTF8.GetBytes(header.Value))),
            ],
            timestampMs
        );
    }

    /// <summary>False for a line without the separator, unless the key is optional.</summary>
    public bool TrySplit(byte[] line, out byte[]? key, out byte[]? value)
    {
        var at = KeySeparator is null ? -1 : line.AsSpan().IndexOf(KeySeparator);
        (key, value) = at < 0 ? (Key, OrNull(line)) : (OrNull(line[..at]), OrNull(line[(at + KeySeparator!.Length)..]));
        return at >= 0 || KeySeparator is null || IsKeyOptional;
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
