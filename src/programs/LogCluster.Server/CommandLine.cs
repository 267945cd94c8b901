using System.Globalization;
using System.Reflection;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Server.Development;

namespace LogCluster.Server;

/// <summary>The parsed command line.</summary>
internal sealed record CommandLine(string Command, string? ConfigFile, IReadOnlyList<string> Assignments)
{
    /// <summary>The options of <c>format</c>; null for other commands.</summary>
    public FormatRequest? Format { get; init; }

    /// <summary>The options of <c>dev</c>; null for other commands.</summary>
    public DevLayout? Dev { get; init; }

    /// <summary>The key that <c>config</c> explains; null to list all values.</summary>
    public string? Key { get; init; }

    /// <summary>The arguments that give another process the same configuration.</summary>
    public IReadOnlyList<string> ConfigArguments =>
        [.. Assignments.Select(assignment => $"--set={assignment}").Concat(ConfigFile is null ? [] : [$"--config={ConfigFile}"])];

    /// <summary>Whether <c>--execute</c> was given.</summary>
    public bool IsExecuted { get; init; }

    /// <summary>Whether <c>--follow</c> was given.</summary>
    public bool Follows { get; init; }

    public const string RecoverQuorum = "recover-quorum";

    public const string Help = """
        Usage: logcluster [COMMAND] [FILE] [--set NAME=VALUE]...

        Commands:
          serve           run the node (the default)
          dev             run a local-only development node or cluster, until Ctrl-C
          format          format a cluster node's data directory, like kafka-storage format; a standalone node formats itself
          recover-quorum  recover from the permanent loss of most controllers by making this stopped controller the only voter
          config          print the effective configuration with the source of each value
          config KEY      explain a setting: its purpose, unit and default, and whether it can change without a restart
          ready           in the container image: check that the node is ready, or fail with the reasons
          help            print this text
          version         print the version

        Options of dev:
          --nodes N    the number of nodes, from 1 (the default) to 9; FILE and --set apply to each of them
          --port PORT  the port of node 1 (default 9092); other nodes use the next ports, and controllers start at PORT+100
          --dir DIR    the data directory, reused across restarts (default ./data, and ./data/cluster for several nodes)

        Options of recover-quorum:
          --follow   on every other node: set the local metadata aside, and replicate it from the recovered controller
          --execute  apply the change; without it, the command only shows a preview

        Options of format:
          --cluster-id ID               the same on every node
          --standalone                  this controller is the only voter at first; others join later
          --initial-controllers LIST    the first voters, ID@HOST:PORT:DIRECTORY-ID,... the same on every node
          --no-initial-controllers      this controller joins a quorum later
          --release-version VERSION     the feature levels of this Kafka release; 3.3 to 4.4, which is the default
          --feature NAME=LEVEL          override one feature level of the new cluster, such as transaction.version=1
          --add-scram USER              an initial user of the new cluster, such as 'SCRAM-SHA-512=[name=admin,password=PASSWORD]'
          --ignore-formatted            skip directories that are already formatted

        FILE is a Kafka server.properties file. You can also specify it with --config FILE or LOGCLUSTER_CONFIG.
        Without any configuration the node listens on port 9092 and stores its data in ./data, which it formats automatically.
        --set overrides environment variables, which override the file. LOGCLUSTER_LOG_RETENTION_MS sets log.retention.ms, as do
        KAFKA_LOG_RETENTION_MS and KAFKA_CFG_LOG_RETENTION_MS. LOGCLUSTER_LOG_LEVEL sets logcluster.log.level.

        Exit codes: 0 clean stop, 1 the node could not start or failed, 2 usage error.
        """;

    private static readonly string[] Commands = ["serve", "dev", "format", RecoverQuorum, "config", "ready", "help", "version"];

    /// <summary>
    /// Parses the command-line arguments. If they are invalid, returns null and sets <paramref name="fault"/> to the error message.
    /// </summary>
    public static CommandLine? TryParse(string[] args, out string? fault)
    {
        var parsed = new CommandLine("serve", ConfigFile: null, []);
        var options = new List<string>();
        var rest = new Queue<string>(args);
        try
        {
            while (rest.Count > 0)
            {
                var isFirst = rest.Count == args.Length;
                var word = rest.Dequeue();
                var (name, inline) = SplitOption(word);
                options.Add(name);
                parsed = parsed.WithOption(name, () => inline ?? TakeValue(rest, name)) ?? parsed.WithWord(word, isFirst);
            }

            fault = parsed.FaultOf(options);
        }
        catch (FormatException e)
        {
            fault = e.Message;
        }

        return fault is null ? parsed : null;
    }

    private static string TakeValue(Queue<string> rest, string option) =>
        rest.Count > 0 ? rest.Dequeue() : throw new FormatException($"{option} requires a value.");

    /// <summary>Returns a copy with one more option; null if no option has this name.</summary>
    private CommandLine? WithOption(string name, Func<string> takeValue)
    {
        var (format, dev) = (Format ?? new FormatRequest(""), Dev ?? new DevLayout());
        return name switch
        {
            "--help" or "-h" => this with { Command = "help" },
            "--version" => this with { Command = "version" },
            "--config" => this with { ConfigFile = takeValue() },
            "--set" => this with { Assignments = [.. Assignments, Assignment(takeValue())] },
            "--execute" => this with { IsExecuted = true },
            "--follow" => this with { Follows = true },
            "--nodes" => this with { Dev = dev with { NodeCount = Number(name, takeValue(), DevLayout.NodeCountMax) } },
            "--port" => this with { Dev = dev with { Port = Number(name, takeValue(), DevLayout.PortMax) } },
            "--dir" => this with { Dev = dev with { GivenDirectory = OneDirectory(takeValue()) } },
            "--standalone" => this with { Format = format with { IsStandalone = true } },
            "--ignore-formatted" => this with { Format = format with { IgnoresFormatted = true } },
            "--no-initial-controllers" => this with { Format = format with { HasNoInitialControllers = true } },
            "--initial-controllers" => this with { Format = format with { InitialControllers = takeValue() } },
            "--cluster-id" => this with { Format = format with { ClusterId = takeValue() } },
            "--release-version" => this with { Format = format with { ReleaseVersion = takeValue() } },
            "--feature" => this with { Format = format with { Features = [.. format.Features, takeValue()] } },
            "--add-scram" => this with { Format = format with { ScramUsers = [.. format.ScramUsers, takeValue()] } },
            _ => null,
        };
    }

    private CommandLine WithWord(string word, bool isFirst)
    {
        if (ConfigFile is null && IsFile(word))
            return this with { ConfigFile = word };
        if (isFirst && Commands.Contains(word))
            return this with { Command = word, Dev = word == "dev" ? new DevLayout() : null };
        if (Command == "config" && Key is null && !word.StartsWith('-') && !IsFile(word))
            return this with { Key = word };
        throw new FormatException(
            Command == "dev"
                ? $"Unknown argument {word}. The options of dev are --nodes N, --port PORT, --dir DIR and --set NAME=VALUE."
                : $"Unknown argument {word}. Omit the command to run the node, and pass each setting as --set NAME=VALUE. See "
                    + "logcluster help."
        );
    }

    private string? FaultOf(List<string> options)
    {
        if (Command is "help" or "version")
            return null;
        if (options.Find(option => OwnerOf(option) is { } owner && owner != Command) is { } misplaced)
            return $"{misplaced} belongs to the command {OwnerOf(misplaced)}.";
        return Command == "format" && Format is null or { ClusterId: "" }
            ? $"format requires --cluster-id, the same on every node. {FreshIdAdvice()}"
            : null;
    }

    /// <summary>Returns the command that an option belongs to; null if the option is not specific to one command.</summary>
    private static string? OwnerOf(string option) =>
        option switch
        {
            "--execute" or "--follow" => RecoverQuorum,
            "--nodes" or "--port" or "--dir" => "dev",
            "--standalone" or "--ignore-formatted" or "--no-initial-controllers" or "--initial-controllers" => "format",
            "--cluster-id" or "--release-version" or "--feature" or "--add-scram" => "format",
            _ => null,
        };

    private static string FreshIdAdvice() => $"For a new cluster you can use --cluster-id {Uuid.Random(new Random())}";

    private static string Assignment(string value) =>
        value.IndexOf('=', StringComparison.Ordinal) > 0 ? value : throw new FormatException($"--set needs NAME=VALUE, not {value}.");

    private static int Number(string option, string value, int max) =>
        int.TryParse(value, CultureInfo.InvariantCulture, out var number) && number >= 1 && number <= max
            ? number
            : throw new FormatException($"{option} requires a number from 1 to {max}, not {value}.");

    private static string OneDirectory(string value) =>
        value.Split(',') is [{ Length: > 0 }] ? value : throw new FormatException("--dir requires one directory, without a comma.");

    private static bool IsFile(string arg) =>
        !arg.StartsWith('-') && (arg.EndsWith(".properties", StringComparison.Ordinal) || arg.Contains('/', StringComparison.Ordinal));

    /// <summary>Splits <c>--name=value</c> into name and value, and translates Kafka script option names.</summary>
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
    /// <summary>The server's version number, without the commit hash suffix.</summary>
    public static string Text { get; } =
        typeof(ServerVersion).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion.Split('+')[0]
        ?? "0";
}
