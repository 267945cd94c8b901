using System.Diagnostics;

namespace LogCluster.Harness.Clients;

/// <summary>The process of a group member. <see cref="LeaveAsync"/> stops it cleanly, and disposing kills it if it still runs.</summary>
public sealed class MemberProcess : IAsyncDisposable
{
    private readonly Process _process;
    private readonly List<string> _errors = [];

    /// <param name="onLine">Called with each line that it prints.</param>
    public MemberProcess(Action<string> onLine, string file, params string[] args)
    {
        var start = new ProcessStartInfo(file, args)
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment["JAVA_TOOL_OPTIONS"] = KafkaTools.QuickStart;
        _process = Process.Start(start)!;
        _process.OutputDataReceived += (_, line) =>
        {
            if (line.Data is { Length: > 0 } text)
                onLine(text);
        };
        _process.ErrorDataReceived += (_, line) =>
        {
            lock (_errors)
                _errors.Add(line.Data ?? "");
        };
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    /// <summary>The end of the error output, for the message of a failed test.</summary>
    public string Errors => string.Join('\n', ErrorLines.TakeLast(20));

    public string[] ErrorLines
    {
        get
        {
            lock (_errors)
                return [.. _errors];
        }
    }

    public bool HasEnded => _process.HasExited;

    public async Task LeaveAsync()
    {
        if (!_process.HasExited)
            Signals.Send(_process.Id, Signals.Terminate);
        using var limit = new CancellationTokenSource(Wait.DefaultTimeout);
        await _process.WaitForExitAsync(limit.Token);
    }

    public async ValueTask DisposeAsync()
    {
        if (!_process.HasExited)
        {
            _process.Kill(entireProcessTree: true);
            await _process.WaitForExitAsync();
        }

        _process.Dispose();
    }
}
