using System.CommandLine;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Backups;

/// <summary>Declares the options shared by the backup and restore commands, and converts their values to request fields.</summary>
internal sealed class BackupOptions
{
    public const string AddressHelp =
        "s3://BUCKET/PREFIX, optionally with ?endpoint=URL; azure://ACCOUNT/CONTAINER/PREFIX; or a directory that all brokers share";

    private const int RateMin = 1_024;

    public Option<string?> KeyFile { get; } =
        Parameter.WithValue<string?>("--key-file", "FILE", "A file with the key that signs restore points and encrypts user credentials.");

    public Option<bool> AllowUnauthenticated { get; } =
        new("--allow-unauthenticated") { Description = "Accept a restore point that the key has not signed." };

    public Option<string?> Throttle { get; } =
        Parameter.WithValue<string?>("--throttle", "SIZE", "Cluster-wide throughput limit in bytes/s (50MB), or none.");

    public Option<string?> At { get; } =
        Parameter.WithValue<string?>(
            "--at",
            "TIME",
            "Use the latest restore point at or before a time (2026-01-31T12:00:00Z) or a duration before now (2h). Default: the newest."
        );

    public Option<string?> Backup { get; } =
        Parameter.WithValue<string?>("--backup", "ID", "The backup id, if the repository contains several backups.");

    /// <summary>Reads the key without <see cref="TextFile"/>, because a repository whose key file is not UTF-8 must still open.</summary>
    public string KeyOf(CommandContext context) =>
        context.Get(KeyFile) is not { } file ? ""
        : File.ReadAllText(file).Trim() is { Length: > 0 and <= 1_000 } key ? key
        : throw new WrongCommandLineException(
            $"--key-file {file}: the file must contain one line of text, such as the output of openssl rand -base64 32."
        );

    public long RateOf(CommandContext context) =>
        context.Get(Throttle) switch
        {
            null => -1,
            "none" => long.MaxValue,
            var text => Units.ParseSize(text) is >= RateMin and var size
                ? size
                : throw new WrongCommandLineException($"--throttle {text}: use a size such as 50MB, or none."),
        };

    public long TimeOf(CommandContext context) =>
        context.Get(At) is not { } text ? -1
        : PositionText.TryParse(text) is OffsetPosition.Since { TimestampMs: >= 0 and var timeMs } ? timeMs
        : throw new WrongCommandLineException($"--at {text}: use a time such as 2026-01-31T12:00:00Z, or a duration such as 2h.");

    /// <summary>Flushes stdout, then prints a capitalized message on stderr.</summary>
    public static void Say(CommandContext context, string sentence)
    {
        context.Output.Flush();
        CommandContext.Errors.WriteLine(SafeText.Escape(char.ToUpperInvariant(sentence[0]) + sentence[1..]));
    }
}
