using System.Diagnostics;

namespace LogCluster.Interop.Brokers;

/// <summary>The result of a command of the program that exits by itself.</summary>
internal sealed record Command(int ExitCode, string Output, string Errors)
{
    /// <summary>Far more than a command takes. A node that wrongly starts must not block the tests.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    public static async Task<Command> RunAsync(string[] args, params (string Name, string Value)[] environment)
    {
        var start = new ProcessStartInfo(Executables.Server, args)
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach (var (name, value) in environment)
            start.Environment[name] = value;
        using var process = Process.Start(start)!;
        var output = process.StandardOutput.ReadToEndAsync();
        var errors = process.StandardError.ReadToEndAsync();
        using var limit = new CancellationTokenSource(Patience);
        await using var ended = limit.Token.Register(process.Kill);
        await process.WaitForExitAsync(CancellationToken.None);
        Assert.False(limit.IsCancellationRequested, $"logcluster {string.Join(' ', args)} did not end");
        return new Command(process.ExitCode, await output, await errors);
    }

    /// <param name="through">A command that runs the node with other limits or variables, such as <c>prlimit --nofile=1024</c>.</param>
    public static ProcessStartInfo StartInfo(IEnumerable<string> settings, params string[] through) =>
        new(
            through.Append(Executables.Server).First(),
            [.. through.Append(Executables.Server).Skip(1), .. settings.SelectMany(setting => new[] { "--set", setting })]
        )
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
}
