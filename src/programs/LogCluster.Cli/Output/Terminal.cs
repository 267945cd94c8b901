using System.Text;

namespace LogCluster.Cli.Output;

/// <summary>Adapts the output to a terminal or a pipe.</summary>
internal static class Terminal
{
    /// <summary>Whether to use colours: not in pipes, with TERM=dumb, or if the user wants none (https://no-color.org).</summary>
    public static bool HasColours { get; } =
        !Console.IsOutputRedirected
        && string.IsNullOrEmpty(Environment.GetEnvironmentVariable("NO_COLOR"))
        && Environment.GetEnvironmentVariable("TERM") is not (null or "" or "dumb");

    /// <summary>Escapes control characters for a terminal. A pipe or a file gets the text as it is.</summary>
    public static string ForStdout(string text) => Console.IsOutputRedirected ? text : SafeText.Escape(text, keepsLines: true);

    /// <inheritdoc cref="ForStdout(string)"/>
    public static ReadOnlySpan<byte> ForStdout(ReadOnlySpan<byte> bytes) =>
        Console.IsOutputRedirected ? bytes : Encoding.UTF8.GetBytes(ForStdout(Encoding.UTF8.GetString(bytes)));
}
