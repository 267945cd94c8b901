using System.CommandLine;
using System.Security.Cryptography;
using System.Text;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>
/// Reads a new password from a file or a prompt, or generates one. It is never an argument, which other users of a machine can see.
/// </summary>
internal sealed class NewPassword
{
    public Option<string?> FromFile { get; } =
        Parameter.WithValue<string?>(
            "--new-password-file",
            "FILE",
            "Read the new password from this file; - is stdin. Default: a prompt, unless you use --generate."
        );

    public Option<bool> Generated { get; } = new("--generate") { Description = "Generate a password, and print it once." };

    /// <summary>Generates a password of 128 bits, in characters that no file format has to escape.</summary>
    public static string Generate() => RandomNumberGenerator.GetHexString(32, lowercase: true);

    /// <summary>Reads a password from a file, without the line ending.</summary>
    public static string ReadFile(string path) =>
        FileArgument.ReadText(path).TrimEnd('\r', '\n') is { Length: > 0 } password
            ? password
            : throw new LogctlException($"{path} contains no password.");

    public string Read(CommandContext context) =>
        (context.Get(FromFile), context.Get(Generated)) switch
        {
            (null, true) => Generate(),
            ({ } path, false) => ReadFile(path),
            (null, false) when !Console.IsInputRedirected => Ask(),
            _ => throw new WrongCommandLineException("Use either --new-password-file FILE or --generate."),
        };

    private static string Ask()
    {
        var (first, second) = (ReadHidden("New password: "), ReadHidden("Repeat password: "));
        return first.Length > 0 && first == second ? first : throw new LogctlException("The passwords are empty or do not match.");
    }

    public static string ReadHidden(string prompt)
    {
        CommandContext.Errors.Write(prompt);
        var typed = new StringBuilder();
        for (var key = Console.ReadKey(intercept: true); key.Key != ConsoleKey.Enter; key = Console.ReadKey(intercept: true))
        {
            if (key.Key == ConsoleKey.Backspace)
                typed.Length = Math.Max(0, typed.Length - 1);
            else if (!char.IsControl(key.KeyChar))
                typed.Append(key.KeyChar);
        }

        CommandContext.Errors.WriteLine();
        return typed.ToString();
    }
}
