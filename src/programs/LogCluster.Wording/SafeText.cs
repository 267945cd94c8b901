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

    /// <summary>Quotes a name, if necessary, so that a shell treats it as one argument. The result is safe for terminals.</summary>
    public static string Quote(string name)
    {
        if (name.Length > 0 && name.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' or '_' or '/' or ':'))
            return name;
        return Escape(name) == name
            ? $"'{name.Replace("'", @"'\''", StringComparison.Ordinal)}'"
            : $"$'{string.Concat(name.Select(InEscapedQuotes))}'";

        static string InEscapedQuotes(char letter) =>
            letter is '\\' or '\'' ? $@"\{letter}"
            : Escape($"{letter}") == $"{letter}" ? $"{letter}"
            : $@"\u{(int)letter:x4}";
    }

    /// <summary>Returns a name and the options of a suggested command. A name that looks like an option follows <c>--</c>.</summary>
    public static string Arguments(string name, string options = "") => Arguments([name], options);

    /// <inheritdoc cref="Arguments(string, string)"/>
    public static string Arguments(string[] names, string options = "")
    {
        var quoted = string.Join(' ', names.Select(Quote));
        return (Array.Exists(names, name => name.StartsWith('-')) ? $"{options} -- {quoted}" : $"{quoted} {options}").Trim();
    }

    /// <summary>Returns an option with its value, for a suggested command.</summary>
    public static string Option(string option, string value) => $"{option}{(value.StartsWith('-') ? '=' : ' ')}{Quote(value)}";
}
