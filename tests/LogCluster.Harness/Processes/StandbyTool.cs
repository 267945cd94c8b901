namespace LogCluster.Harness.Processes;

/// <summary>Runs <c>logctl standby</c> against one cluster. A failed command throws <see cref="InvalidOperationException"/>.</summary>
public sealed class StandbyTool(string bootstrap)
{
    /// <summary>Starts following or failing back, and waits until the standby is ready for a promotion.</summary>
    public async Task FollowAsync(string source)
    {
        await RunAsync($"start {source} --execute");
        await SyncAsync();
    }

    /// <summary>Waits for a sync point that contains everything the source has acknowledged so far.</summary>
    public Task SyncAsync() => RunAsync("status --wait 2m");

    /// <summary>Runs a subcommand, and returns both of its outputs.</summary>
    public async Task<string> RunAsync(string line)
    {
        var (exitCode, output) = await TryAsync(line);
        return exitCode == 0 ? output : throw new InvalidOperationException($"logctl standby {line} exited with {exitCode}:\n{output}");
    }

    /// <summary>Runs a subcommand that may fail.</summary>
    public async Task<(int ExitCode, string Output)> TryAsync(string line)
    {
        var (exitCode, output, errors) = await new Tool(Executables.Logctl, ["-b", bootstrap, "standby", .. line.Split(' ')]).TryAsync();
        return (exitCode, output + errors);
    }
}
