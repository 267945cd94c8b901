using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>
/// The file with the addresses of clusters: <c>context.NAME=HOST:PORT,...</c> for each, and <c>current=NAME</c>. A line <c>bootstrap=</c>
/// is a cluster without a name. Used by one command.
/// </summary>
internal sealed class ContextFile(string path)
{
    private const string Comment = "# The clusters of logctl. See: logctl context --help";
    private const string BootstrapKey = "bootstrap";
    private const string CurrentKey = "current";
    private const string Prefix = "context.";
    private const string ClientFilePrefix = "command-config.";

    private string? _unnamed;

    public string FilePath => path;

    /// <summary>The addresses of each context.</summary>
    public SortedDictionary<string, string> Contexts { get; } = new(StringComparer.Ordinal);

    /// <summary>The path of the client properties, for the contexts that have some.</summary>
    public SortedDictionary<string, string> ClientFiles { get; } = new(StringComparer.Ordinal);

    public string? Current { get; set; }

    /// <summary>The default context file path, under XDG_CONFIG_HOME or else ~/.config.</summary>
    public static string DefaultPath
    {
        get
        {
            var configuration = Environment.GetEnvironmentVariable("XDG_CONFIG_HOME") is { Length: > 0 } named
                ? named
                : Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".config");
            return Path.Combine(configuration, "logctl", "context");
        }
    }

    /// <summary>Returns whether a --context or LOGCLUSTER_CONTEXT value is a file path. Context names contain no slash.</summary>
    public static bool IsFile(string value) => value.Contains('/', StringComparison.Ordinal) || File.Exists(value);

    /// <summary>Reads a context file. A missing file is treated as empty.</summary>
    public static ContextFile Read(string path)
    {
        var file = new ContextFile(path);
        foreach (
            var line in File.Exists(path)
                ? TextFile.ReadLines(path).Select(line => line.Trim()).Where(line => line.Length > 0 && line[0] != '#')
                : []
        )
        {
            var equals = line.IndexOf('=', StringComparison.Ordinal);
            var (key, value) = equals < 0 ? (line, "") : (line[..equals].Trim(), line[(equals + 1)..].Trim());
            if (key == BootstrapKey)
                file._unnamed = value;
            else if (key == CurrentKey)
                file.Current = value;
            else if (key.StartsWith(Prefix, StringComparison.Ordinal))
                file.Contexts[key[Prefix.Length..]] = value;
            else if (key.StartsWith(ClientFilePrefix, StringComparison.Ordinal))
                file.ClientFiles[key[ClientFilePrefix.Length..]] = value;
            else
                throw new LogctlException(
                    $"{path}: unknown line \"{line}\"; a context file has lines context.NAME=HOST:PORT,... "
                        + "and current=NAME, or one line bootstrap=HOST:PORT,..."
                );
        }

        return file;
    }

    /// <summary>Returns the addresses of a context; null selects the current one.</summary>
    public string AddressesOf(string? name)
    {
        if ((name ?? Current) is not { } wanted)
            return _unnamed ?? throw new LogctlException("No context is selected. Select one: logctl context use NAME");
        return Contexts.GetValueOrDefault(wanted)
            ?? throw new WrongCommandLineException($"There is no context {wanted} in {path}.{NearestWord.Suggest(wanted, Contexts.Keys)}");
    }

    public void Write()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
        var lines = new List<string> { Comment };
        if (_unnamed is not null)
            lines.Add($"{BootstrapKey}={_unnamed}");
        if (Current is not null)
            lines.Add($"{CurrentKey}={Current}");
        lines.AddRange(Contexts.Select(context => $"{Prefix}{context.Key}={context.Value}"));
        lines.AddRange(ClientFiles.Select(context => $"{ClientFilePrefix}{context.Key}={context.Value}"));
        // A file in place of the old one: an interrupted command leaves one of them whole.
        File.WriteAllLines($"{path}.new", lines);
        File.Move($"{path}.new", path, overwrite: true);
    }
}
