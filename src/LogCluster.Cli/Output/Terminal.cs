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

    /// <summary>A pipe or a file gets the text as it is.</summary>
    public static string ForStdout(string text) => Console.IsOutputRedirected ? text : SafeText.Escape(text, keepsLines: true);

    /// <inheritdoc cref="ForStdout(string)"/>
    public static byte[]? ForStdout(byte[]? bytes) =>
        Console.IsOutputRedirected || bytes is null ? bytes : Encoding.UTF8.GetBytes(ForStdout(Encoding.UTF8.GetString(bytes)));
}
