using System.CommandLine;
using System.Globalization;
using LogCluster.Cli.Output;
using LogCluster.Networking;

namespace LogCluster.Cli.Commands.Common;

/// <summary>The options that all commands share.</summary>
internal sealed class CommonOptions
{
    public const string BootstrapVariable = "LOGCLUSTER_BOOTSTRAP";
    public const string ContextVariable = "LOGCLUSTER_CONTEXT";
    public const string ClientFileVariable = "LOGCLUSTER_COMMAND_CONFIG";

    public Option<string?> Bootstrap { get; } =
        new("--bootstrap", "-b")
        {
            Description =
                $"Bootstrap servers: HOST:PORT[,HOST:PORT...]. Default: {BootstrapVariable}, the context, the --command-config file, "
                + "then localhost:9092.",
            HelpName = "HOST:PORT,...",
            Recursive = true,
        };

    public Option<string?> Context { get; } =
        new("--context")
        {
            Description =
                $"Connection profile (see logctl context list), or a context file. Default: {ContextVariable}, then the current context.",
            HelpName = "NAME|FILE",
            Recursive = true,
        };

    public Option<string?> ClientFile { get; } =
        new("--command-config")
        {
            Description = $"Kafka client properties file for TLS and authentication. Default: {ClientFileVariable}, then the context.",
            HelpName = "FILE",
            Recursive = true,
        };

    public LoginOptions Login { get; } = new();

    public Option<string?> Registry { get; } =
        new("--schema-registry")
        {
            Description = $"Schema registry URL. Default: {HttpRegistry.Variable}, then the cluster's built-in registry.",
            HelpName = "URL",
            Recursive = true,
        };

    public Option<TimeSpan?> Timeout { get; } =
        new("--timeout")
        {
            Description = "Timeout for cluster requests (5s, 2m). Default: 30s.",
            HelpName = "DURATION",
            CustomParser = result => TypedDuration.ParseUpTo(TimeSpan.FromHours(1), "--timeout", result),
            Recursive = true,
        };

    public Option<OutputFormat> Output { get; } =
        new("--output", "-o")
        {
            Description = "Output format.",
            Recursive = true,
            CustomParser = OutputFormats.Parse,
        };

    public Option<bool> LocalTime { get; } =
        new("--local-time") { Description = "Print and parse times in the local time zone (TZ) instead of UTC.", Recursive = true };

    /// <summary>The <c>--dry-run</c> option of every command that changes something.</summary>
    public Option<bool> DryRun { get; } = new("--dry-run") { Description = "Preview the change without applying it." };

    public CommonOptions()
    {
        Output.HelpName = OutputFormats.Names;
        Output.CompletionSources.Add(OutputFormats.Names.Split('|'));
    }

    /// <summary>The file that <c>logctl context</c> reads and writes.</summary>
    public string ContextPath(CommandContext context) =>
        (context.Get(Context) ?? Environment.GetEnvironmentVariable(ContextVariable)) is { Length: > 0 } named && ContextFile.IsFile(named)
            ? named
            : ContextFile.DefaultPath;

    public void AddTo(Command root)
    {
        root.Options.Add(Bootstrap);
        root.Options.Add(Context);
        root.Options.Add(ClientFile);
        Login.AddTo(root);
        root.Options.Add(Registry);
        root.Options.Add(Timeout);
        root.Options.Add(Output);
        root.Options.Add(LocalTime);
    }
}

/// <summary>Finds the address of the cluster: in an option, in the environment, or in the current context.</summary>
internal static class Bootstrap
{
    public const int DefaultPort = 9092;

    /// <summary>Returns the cluster that the user has selected, or null if there is none.</summary>
    public static ClusterTarget? Resolve(string? flag, string? contextFlag)
    {
        if (flag is not null)
            return new(Parse(flag, "--bootstrap", isCommandLine: true));
        if (contextFlag is null && Environment.GetEnvironmentVariable(CommonOptions.BootstrapVariable) is { Length: > 0 } variable)
            return new(Parse(variable, CommonOptions.BootstrapVariable, isCommandLine: false)) { Origin = CommonOptions.BootstrapVariable };
        var named = contextFlag ?? Environment.GetEnvironmentVariable(CommonOptions.ContextVariable);
        var isFile = named is { Length: > 0 } && ContextFile.IsFile(named);
        var path = isFile ? named! : ContextFile.DefaultPath;
        if (File.Exists(path))
        {
            var (file, name) = (ContextFile.Read(path), isFile || named is "" ? null : named);
            return new(
                Parse(file.AddressesOf(name), path, isCommandLine: false),
                file.ClientFiles.GetValueOrDefault(name ?? file.Current ?? "")
            )
            {
                Origin = $"The context {name ?? file.Current ?? path}",
            };
        }

        if (contextFlag is not null)
            throw new WrongCommandLineException(
                $"--context {contextFlag}: "
                    + $"{(isFile ? "no such file" : $"there are no contexts yet. Add one: logctl context set {contextFlag} HOST:PORT")}."
            );
        return null;
    }

    public static List<PeerAddress> Parse(string text, string source, bool isCommandLine)
    {
        var addresses = new List<PeerAddress>();
        foreach (var entry in text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
        {
            // Kafka clients ignore the name of a listener, as in PLAINTEXT://host:9092.
            if (TryParse(entry.Split("://")[^1]) is not { } address)
                throw Mistake($"{source}: {entry} is not HOST:PORT.", isCommandLine);
            addresses.Add(address);
        }

        return addresses.Count > 0 ? addresses : throw Mistake($"{source} contains no broker address.", isCommandLine);
    }

    private static Exception Mistake(string message, bool isCommandLine) =>
        isCommandLine ? new WrongCommandLineException(message) : new LogctlException(message);

    /// <summary>Parses HOST, HOST:PORT, [IPv6] or [IPv6]:PORT; null for anything else.</summary>
    private static PeerAddress? TryParse(string entry)
    {
        var colon = entry.EndsWith(']') ? -1 : entry.LastIndexOf(':');
        var port = DefaultPort;
        if (
            colon >= 0
            && (!int.TryParse(entry.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out port) || port is < 1 or > 65535)
        )
            return null;
        var host = (colon >= 0 ? entry[..colon] : entry).Trim('[', ']');
        return host.Length > 0 && !host.Contains('/', StringComparison.Ordinal) ? new PeerAddress(host, port) : null;
    }
}
