using System.Reflection;
using LogCluster.Broker;
using LogCluster.Core;

namespace LogCluster.Server;

/// <summary>The parsed command line.</summary>
internal sealed record CommandLine(string Command, string? ConfigFile, IReadOnlyList<string> Assignments)
{
    /// <summary>The options of <c>format</c>; null for other commands.</summary>
    public FormatRequest? Format { get; init; }

    /// <summary><c>--execute</c></summary>
    public bool IsExecuted { get; init; }

    public const string RecoverQuorum = "recover-quorum";

    public const string Help = """
        Usage: logcluster [COMMAND] [FILE] [--set NAME=VALUE]...

        Commands:
          serve           runs the node (the default)
          format          formats the data directory of a node of a cluster, as kafka-storage format does; one node needs no such step
          recover-quorum  makes this stopped controller the only one, if the majority of the controllers is lost for good; shows what it has without --execute
          config          prints the effective configuration with the source of each value
          help            prints this text
          version         prints the version

        Options of format:
          --cluster-id ID               the same on every node
          --standalone                  this controller is the only voter at first; others join later
          --initial-controllers LIST    the first voters, ID@HOST:PORT:DIRECTORY-ID,... the same on every node
          --no-initial-controllers      this controller joins a quorum later
          --release-version VERSION     the feature levels of this release of Kafka; 4.3 is the default, and the only one
          --feature NAME=LEVEL          another level for one feature of the new cluster, such as transaction.version=1
          --ignore-formatted            accepts directories that are already formatted

        FILE is a server.properties, as Kafka has it; --config FILE and LOGCLUSTER_CONFIG name it, too.
        Without any configuration the node listens on port 9092 and keeps its data in ./data, which it formats itself.
        A value comes from --set, else from the environment (LOGCLUSTER_LOG_RETENTION_MS for log.retention.ms, or
        KAFKA_LOG_RETENTION_MS or KAFKA_CFG_LOG_RETENTION_MS as in Kafka's container images), else from the file, else it is the default.

        Exit codes: 0 clean stop, 1 the node could not start or failed, 2 the command line is wrong.
        """;

    private static readonly string[] Commands = ["serve", "format", RecoverQuorum, "config", "help", "version"];

    /// <summary>Null if the command line is wrong; <paramref name="fault"/> is then one plain sentence.</summary>
    public static CommandLine? TryParse(string[] args, out string? fault)
    {
        var command = "serve";
        string? file = null;
        var assignments = new List<string>();
        var format = new FormatRequest("");
        string? formatOption = null;
        var isExecuted = false;
        for (var i = 0; i < args.Length; i++)
        {
            var (name, inline) = SplitOption(args[i]);
            switch (name)
            {
                case "--help" or "-h":
                    command = "help";
                    break;
                case "--version":
                    command = "version";
                    break;
                case "--add-scram":
                    fault = "--add-scram cannot be used: LogCluster does not support SCRAM.";
                    return null;
                case "--execute":
                    isExecuted = true;
                    break;
                case "--standalone" or "--no-initial-controllers" or "--ignore-formatted":
                    formatOption = name;
                    format = name switch
                    {
                        "--standalone" => format with { IsStandalone = true },
                        "--ignore-formatted" => format with { IgnoresFormatted = true },
                        _ => format with { HasNoInitialControllers = true },
                    };
                    break;
                case "--config" or "--set" or "--cluster-id" or "--initial-controllers" or "--release-version" or "--feature":
                    if ((inline ?? (i + 1 < args.Length ? args[++i] : null)) is not { } value)
                    {
                        fault = $"{name} needs a value.";
                        return null;
                    }

                    switch (name)
                    {
                        case "--config":
                            file = value;
                            break;
                        case "--set" when value.IndexOf('=', StringComparison.Ordinal) <= 0:
                            fault = $"--set needs NAME=VALUE, not {value}.";
                            return null;
                        case "--set":
                            assignments.Add(value);
                            break;
                        default:
                            formatOption = name;
                            format = WithOption(format, name, value);
                            break;
                    }

                    break;
                default:
                    if (file is null && IsFile(args[i]))
                    {
                        file = args[i];
                        break;
                    }

                    if (i > 0 || !Commands.Contains(name))
                    {
                        fault =
                            $"Unknown argument {args[i]}. Without a command the node runs, and each setting is --set NAME=VALUE. "
                            + "See logcluster help.";
                        return null;
                    }

                    command = name;
                    break;
            }
        }

        fault =
            command is "help" or "version" ? null
            : isExecuted && command != RecoverQuorum ? $"--execute belongs to the command {RecoverQuorum}."
            : command != "format" ? (formatOption is null ? null : $"{formatOption} belongs to the command format.")
            : format.ClusterId.Length == 0 ? $"format needs --cluster-id, the same on every node. {FreshIdAdvice()}"
            : null;
        return fault is null
            ? new CommandLine(command, file, assignments) { Format = command == "format" ? format : null, IsExecuted = isExecuted }
            : null;
    }

    private static string FreshIdAdvice() => $"For a new cluster you can use --cluster-id {Uuid.Random(new Random())}";

    private static FormatRequest WithOption(FormatRequest format, string name, string value) =>
        name switch
        {
            "--cluster-id" => format with { ClusterId = value },
            "--release-version" => format with { ReleaseVersion = value },
            "--feature" => format with { Features = [.. format.Features, value] },
            _ => format with { InitialControllers = value },
        };

    private static bool IsFile(string arg) =>
        !arg.StartsWith('-') && (arg.EndsWith(".properties", StringComparison.Ordinal) || arg.Contains('/', StringComparison.Ordinal));

    /// <summary>Accepts the names that Kafka's own scripts have for these options, too.</summary>
    private static (string Name, string? Inline) SplitOption(string arg)
    {
        var equals = arg.IndexOf('=', StringComparison.Ordinal);
        var (name, inline) =
            arg.StartsWith("--", StringComparison.Ordinal) && equals > 0 ? (arg[..equals], arg[(equals + 1)..]) : (arg, null);
        return (
            name switch
            {
                "--override" => "--set",
                "-c" => "--config",
                "-t" => "--cluster-id",
                "-f" => "--feature",
                "-r" => "--release-version",
                "-g" => "--ignore-formatted",
                "-s" => "--standalone",
                "-S" => "--add-scram",
                "-I" => "--initial-controllers",
                "-N" => "--no-initial-controllers",
                _ => name,
            },
            inline
        );
    }
}

internal static class ServerVersion
{
    /// <summary>The version without the commit.</summary>
    public static string Text { get; } =
        typeof(ServerVersion).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion.Split('+')[0]
        ?? "0";
}
