using System.Text;

namespace LogCluster.Core;

/// <summary>Shortens client-supplied text, which may have 32,767 bytes, for responses and log lines.</summary>
public static class Excerpt
{
    private const int LengthMax = 256;
    private const int NamesMax = 8;

    public static string Of(string text) => text.Length <= LengthMax ? text : $"{text.AsSpan(0, LengthMax)}…";

    /// <summary>Formats the first few names and a count of the remainder, so that a long list does not overwhelm a message.</summary>
    public static string OfNames(IReadOnlyCollection<string> names) =>
        $"{string.Join(", ", names.Take(NamesMax))}{(names.Count > NamesMax ? $" and {names.Count - NamesMax} more" : "")}";

    /// <summary>Returns as many whole characters as fit into <paramref name="bytesMax"/> bytes of UTF-8.</summary>
    public static string OfBytes(string text, int bytesMax)
    {
        if (Encoding.UTF8.GetByteCount(text) <= bytesMax)
            return text;
        var (length, bytes) = (0, 0);
        foreach (var rune in text.EnumerateRunes())
        {
            if ((bytes += rune.Utf8SequenceLength) > bytesMax)
                break;
            length += rune.Utf16SequenceLength;
        }

        return text[..length];
    }
}
