using System.Globalization;
using System.Text;
using LogCluster.Admin.Logs;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Messages;

/// <summary>
/// A format for records such as <c>%k %v\n</c>. The letters are those of kcat and rpk. Keys and values are written as their bytes; null is
/// empty.
/// </summary>
internal sealed class RecordTemplate
{
    public const string Help =
        "%t topic, %p partition, %o offset, %k key, %v value, %K and %V their sizes, %h headers, %T timestamp in ms, %D time, "
        + "%e leader epoch, %%";

    private const string Letters = "tpokvsKVShTdDe%";

    /// <summary>The length of the longest 64-bit integer, with its sign.</summary>
    private const int DigitsMax = 20;

    private readonly List<(byte[]? Text, char Letter)> _parts = [];

    private RecordTemplate() { }

    /// <summary>Returns whether the text is a template. Text without a percent sign names a format instead.</summary>
    public static bool IsTemplate(string? text) => text?.Contains('%', StringComparison.Ordinal) == true;

    public static RecordTemplate Parse(string text)
    {
        var template = new RecordTemplate();
        var bytes = Separator.Parse("--format", text);
        var start = 0;
        for (var i = 0; i < bytes.Length; i++)
        {
            if (bytes[i] != '%')
                continue;
            if (i + 1 == bytes.Length || !Letters.Contains((char)bytes[i + 1], StringComparison.Ordinal))
                throw new WrongCommandLineException($"--format {text}: after % use one of {Help}.");
            template._parts.Add((bytes[start..i], default));
            template._parts.Add((null, (char)bytes[i + 1]));
            start = ++i + 1;
        }

        template._parts.Add((bytes[start..], default));
        return template;
    }

    public void Write(Stream output, in BorrowedRecord record)
    {
        Span<byte> digits = stackalloc byte[DigitsMax];
        foreach (var (text, letter) in _parts)
            output.Write(text ?? Terminal.ForStdout(Value(record, letter, digits)));
    }

    private static ReadOnlySpan<byte> Value(in BorrowedRecord record, char letter, Span<byte> digits) =>
        letter switch
        {
            't' => Encoding.UTF8.GetBytes(record.Partition.Topic),
            'p' => Number(record.Partition.Partition, digits),
            'o' => Number(record.Offset, digits),
            'k' => record.Key.Span,
            'v' or 's' => record.Value.Span,
            'K' => Number(record.Key.IsNull ? -1 : record.Key.Span.Length, digits),
            'V' or 'S' => Number(record.Value.IsNull ? -1 : record.Value.Span.Length, digits),
            'h' => Headers(record.Headers),
            'T' or 'd' => Number(record.TimestampMs, digits),
            'D' => Encoding.UTF8.GetBytes(TimeText.ToIso(record.TimestampMs)),
            'e' => Number(record.LeaderEpoch, digits),
            _ => "%"u8,
        };

    private static ReadOnlySpan<byte> Number(long value, Span<byte> digits)
    {
        var fits = value.TryFormat(digits, out var length, provider: CultureInfo.InvariantCulture);
        Invariant.Check(fits);
        return digits[..length];
    }

    private static byte[] Headers(IEnumerable<KeyValuePair<string, byte[]?>> headers) =>
        Encoding.UTF8.GetBytes(
            string.Join(
                ',',
                headers.Select(header => $"{header.Key}={(header.Value is null ? "" : Encoding.UTF8.GetString(header.Value))}")
            )
        );
}
