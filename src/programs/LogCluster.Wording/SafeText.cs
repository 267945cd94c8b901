namespace LogCluster.Wording;

/// <summary>Escapes untrusted text for terminals and shells.</summary>
public static class SafeText
{
    /// <summary>
    /// Escapes control characters and text direction overrides, for example as <c>\x1b</c>, so that a terminal does not interpret them.
    /// </summary>
    /// <param name="keepsLines">Leaves line feeds and tabs.</param>
    public static string Escape(string text, bool keepsLines = false)
    {
        return text.AsSpan().ContainsAnyExceptInRange(' ', '~') ? string.Concat(text.Select(Of)) : text;

        string Of(char letter) =>
            letter switch
            {
                '\n' or '\t' when keepsLines => $"{letter}",
                '\n' => @"\n",
                '\t' => @"\t",
                (>= '\u202a' and <= '\u202e') or (>= '\u2066' and <= '\u2069') => $@"\u{(int)letter:x4}",
                _ => char.IsControl(letter) ? $@"\x{(int)letter:x2}" : $"{letter}",
            };
    }

    /// <summary>Quotes a name, if necessary, so that a shell treats it as one argument.</summary>
    public static string Quote(string name) =>
        name.Length > 0 && name.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' or '_')
            ? name
            : $"'{name.Replace("'", @"'\''", StringComparison.Ordinal)}'";
}
