using System.Text;

namespace LogCluster.Cli.Output;

/// <summary>What the terminal can show.</summary>
internal static class Terminal
{
    /// <summary>False for pipes, for TERM=dumb, and when the user wants none (https://no-color.org).</summary>
    public static bool HasColours { get; } =
        !Console.IsOutputRedirected
        && string.IsNullOrEmpty(Environment.GetEnvironmentVariable("NO_COLOR"))
        && Environment.GetEnvironmentVariable("TERM") is not (null or "" or "dumb");

    /// <summary>
    /// Writes control characters as <c>\x1b</c>, because a terminal would obey them. So it does with overrides of the direction.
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

    /// <summary>A pipe or a file gets the text as it is.</summary>
    public static string ForStdout(string text) => Console.IsOutputRedirected ? text : Escape(text, keepsLines: true);

    /// <inheritdoc cref="ForStdout(string)"/>
    public static byte[]? ForStdout(byte[]? bytes) =>
        Console.IsOutputRedirected || bytes is null ? bytes : Encoding.UTF8.GetBytes(ForStdout(Encoding.UTF8.GetString(bytes)));

    /// <summary>A name as one word of a command that the user may paste into a shell.</summary>
    public static string Quote(string name) =>
        name.Length > 0 && name.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' or '_')
            ? name
            : $"'{name.Replace("'", @"'\''", StringComparison.Ordinal)}'";
}
