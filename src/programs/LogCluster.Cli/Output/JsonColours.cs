using System.Text;
using System.Text.Json;

namespace LogCluster.Cli.Output;

/// <summary>Adds JSON syntax highlighting for terminals, without reformatting the text.</summary>
internal static class JsonColours
{
    /// <summary>
    /// Adds terminal colours to JSON text. Returns the text as it is if stdout has no colours, or if it is not one JSON object or array.
    /// </summary>
    public static ReadOnlySpan<byte> Paint(ReadOnlySpan<byte> text)
    {
        if (!Terminal.HasColours || text is not [(byte)'{' or (byte)'[', ..])
            return text;
        try
        {
            return PaintTokens(text);
        }
        catch (JsonException)
        {
            return text;
        }
    }

    private static byte[] PaintTokens(ReadOnlySpan<byte> json)
    {
        var painted = new List<byte>();
        var copied = 0;
        var reader = new Utf8JsonReader(json);
        while (reader.Read())
        {
            if (ColourOf(reader.TokenType) is not { } colour)
                continue;
            var start = (int)reader.TokenStartIndex;
            var end = start + reader.ValueSpan.Length + (json[start] == '"' ? 2 : 0);
            painted.AddRange([.. json[copied..start], .. Encoding.ASCII.GetBytes($"\e[{colour}m"), .. json[start..end], .. "\e[0m"u8]);
            copied = end;
        }

        return [.. painted, .. json[copied..]];
    }

    private static int? ColourOf(JsonTokenType token) =>
        token switch
        {
            JsonTokenType.PropertyName => 94,
            JsonTokenType.String => 32,
            JsonTokenType.Number => 36,
            JsonTokenType.True or JsonTokenType.False or JsonTokenType.Null => 35,
            _ => null,
        };
}
