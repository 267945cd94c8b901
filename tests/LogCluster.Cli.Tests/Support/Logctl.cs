using System.Diagnostics;
using System.Text;
using System.Text.Json;

namespace LogCluster.Cli.Tests.Support;

/// <summary>Runs the real executable. Quotes group words as in a shell; other shell syntax is not supported.</summary>
internal sealed class Logctl
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(90);

    public static string Executable { get; } = Executables.Logctl;

    private string _directory = "";
    private readonly SortedDictionary<string, string> _environment = new(StringComparer.Ordinal)
    {
        ["LOGCLUSTER_CONTEXT"] = "/nonexistent",
    };

    /// <summary>Connects to the broker at this address. Without an address only offline commands work.</summary>
    public Logctl(string? bootstrap = null)
    {
        if (bootstrap is not null)
            _environment["LOGCLUSTER_BOOTSTRAP"] = bootstrap;
    }

    /// <summary>Runs in this directory.</summary>
    public Logctl In(string directory)
    {
        _directory = directory;
        return this;
    }

    public Logctl With(string variable, string value)
    {
        _environment[variable] = value;
        return this;
    }

    public Task<CommandResult> RunAsync(string typed, string? input = null) =>
        RunAsync(typed, input is null ? null : Encoding.UTF8.GetBytes(input));

    public Task<CommandResult> RunAsync(string typed, byte[]? input) => RunAsync(typed, Start(typed), input);

    /// <summary>Creates topics, and waits until the broker knows them. Kafka responds before that.</summary>
    public async Task CreateTopicsAsync(string names, string options)
    {
        (await RunAsync($"topics create {names} {options}")).Succeeded();
        await Wait.UntilAsync(async () => (await RunAsync($"topics describe {names}")).ExitCode == 0);
    }

    /// <summary>Uses the output of a shell command as input, and a terminal for the output, which also shows stderr.</summary>
    public Task<CommandResult> RunOnTerminalAsync(string typed, string inputCommand) =>
        RunAsync(typed, Start("script", ["--quiet", "--return", "--command", $"{inputCommand} | {Executable} {typed}", "/dev/null"]), null);

    /// <summary>
    /// Runs a line as a shell does, with logctl as a command. One that repeats its output or waits for records ends after some seconds.
    /// </summary>
    public Task<CommandResult> RunInShellAsync(string line) =>
        RunAsync(
            line,
            Start(
                "bash",
                [
                    "-c",
                    $"logctl() {{ timeout --preserve-status --signal=INT {(RunsUntilInterrupted(line) ? 3 : 60)} {Executable} "
                        + $"\"$@\"; }}; {line}",
                ]
            ),
            null
        );

    public static bool RunsUntilInterrupted(string line) =>
        line.EndsWith("logctl console", StringComparison.Ordinal)
        || line.EndsWith("logctl console --read-only", StringComparison.Ordinal)
        || line.Contains("--follow", StringComparison.Ordinal)
        || line.Contains("--watch", StringComparison.Ordinal);

    private static async Task<CommandResult> RunAsync(string typed, Process started, byte[]? input)
    {
        using var process = started;
        using var limit = new CancellationTokenSource(Timeout);
        await using var ended = limit.Token.Register(process.Kill);
        var output = process.StandardOutput.ReadToEndAsync(CancellationToken.None);
        var errors = process.StandardError.ReadToEndAsync(CancellationToken.None);
        try
        {
            await process.StandardInput.BaseStream.WriteAsync(input ?? []);
            process.StandardInput.Close();
        }
        catch (IOException)
        {
            // The command ended before it read all input. The exit code shows why.
        }

        await process.WaitForExitAsync(CancellationToken.None);
        Assert.False(limit.IsCancellationRequested, $"logctl {typed} did not end");
        return new CommandResult($"logctl {typed}", process.ExitCode, await output, await errors);
    }

    public Process Start(string typed) => Start(Executable, Words(typed));

    private Process Start(string executable, IEnumerable<string> arguments)
    {
        // A test run in the background ignores SIGINT, and child processes inherit that. env restores the default and then becomes the
        // command.
        var start = new ProcessStartInfo("env", ["--default-signal=INT", executable, .. arguments])
        {
            UseShellExecute = false,
            WorkingDirectory = _directory,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment.Remove("LOGCLUSTER_BOOTSTRAP");
        foreach (var (name, value) in _environment)
            start.Environment[name] = value;
        return Process.Start(start)!;
    }

    private static IEnumerable<string> Words(string typed)
    {
        var word = new StringBuilder();
        var (isQuoted, isOpen) = (false, false);
        foreach (var letter in typed)
        {
            if (letter == '\'')
                (isQuoted, isOpen) = (!isQuoted, true);
            else if (letter != ' ' || isQuoted)
                word.Append(letter);
            else if (word.Length > 0 || isOpen)
            {
                yield return word.ToString();
                word.Clear();
                isOpen = false;
            }
        }

        if (word.Length > 0 || isOpen)
            yield return word.ToString();
    }

    /// <summary>Runs a command that must succeed, and returns its lines.</summary>
    public async Task<string[]> LinesAsync(string typed, string? input = null) => (await RunAsync(typed, input)).Succeeded().Lines;

    /// <summary>Some columns of each row, with spaces between them.</summary>
    public async Task<string[]> ColumnsAsync(string typed, params string[] columns) =>
        [
            .. (await RunAsync($"{typed} -o jsonl")).Objects.Select(row =>
                string.Join(' ', columns.Select(column => row.GetProperty(column)))
            ),
        ];

    /// <summary>Repeats a command until the columns of its rows are as expected; a semicolon separates rows.</summary>
    public Task UntilAsync(string expected, string typed, params string[] columns) =>
        Wait.ForAsync(
            async () => string.Join("; ", await ColumnsAsync(typed, columns)),
            seen => seen == expected,
            goal: $"{typed}: {expected}"
        );
}

/// <summary>The exit code and output of a logctl run.</summary>
internal sealed record CommandResult(string Typed, int ExitCode, string Output, string Errors)
{
    public string[] Lines => Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    /// <summary>The objects of <c>--output jsonl</c>.</summary>
    public JsonElement[] Objects => [.. Lines.Select(line => JsonElement.Parse(line))];

    public override string ToString() => $"{Typed}: exit code {ExitCode}\n{Errors}\n{Output}";

    public CommandResult Succeeded() => EndedWith(0);

    /// <summary>Checks the exit code and the reason, and that there is no stack trace.</summary>
    public CommandResult Failed(int exitCode, string because)
    {
        EndedWith(exitCode);
        Assert.Contains(because, Errors, StringComparison.Ordinal);
        return this;
    }

    public CommandResult EndedWith(int exitCode)
    {
        Assert.DoesNotContain("   at ", Errors, StringComparison.Ordinal);
        Assert.DoesNotContain("Unhandled exception", Errors, StringComparison.Ordinal);
        Assert.True(ExitCode == exitCode, $"{Typed}: exit code {ExitCode}, not {exitCode}\n{Errors}\n{Output}");
        return this;
    }
}

internal sealed class TemporaryDirectory : IDisposable
{
    public string Path { get; } = Directory.CreateTempSubdirectory("logcluster-cli-").FullName;

    public string Write(string name, string content)
    {
        var path = System.IO.Path.Combine(Path, name);
        File.WriteAllText(path, content);
        return path;
    }

    public void Dispose() => Directory.Delete(Path, recursive: true);
}
