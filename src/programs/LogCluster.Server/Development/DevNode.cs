using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using LogCluster.Core;

namespace LogCluster.Server.Development;

/// <summary>
/// Runs one node of a <see cref="DevCluster"/> as a child process, with its output in a file. Dispose it after the process exits.
/// </summary>
internal sealed partial class DevNode : IDisposable
{
    private const int TerminateSignal = 15;

    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Lock _writing = new();
    private readonly FileStream _log;
    private readonly Process _process;
    private string? _firstError;

    /// <summary>Starts the process.</summary>
    public DevNode(DevLayout layout, int id, IReadOnlyList<string> arguments)
    {
        Id = id;
        _log = new FileStream(layout.LogOf(id), FileMode.Append, FileAccess.Write, FileShare.ReadWrite, bufferSize: 0);
        var start = new ProcessStartInfo(
            Environment.ProcessPath!,
            [
                .. layout.SettingsOf(id).Select(setting => $"--set={setting}"),
                .. arguments,
                .. layout.OverridesOf(id).Select(setting => $"--set={setting}"),
            ]
        )
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        _process = Process.Start(start)!;
        _process.OutputDataReceived += (_, line) => Append(line.Data);
        _process.ErrorDataReceived += (_, line) =>
        {
            _firstError ??= line.Data;
            Append(line.Data);
        };
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        Ended = _process.WaitForExitAsync();
    }

    public int Id { get; }

    public int ProcessId => _process.Id;

    /// <summary>Completes when clients can connect.</summary>
    public Task Ready => _ready.Task;

    /// <summary>
    /// Completes when the process has exited and its output has been read. <see cref="ExitCode"/> and <see cref="Outcome"/> are valid only
    /// afterwards.
    /// </summary>
    public Task Ended { get; }

    public int ExitCode => _process.ExitCode;

    public string Outcome => _firstError ?? $"Its exit code is {ExitCode}, and its log is {_log.Name}";

    public void Terminate()
    {
        if (!_process.HasExited)
            _ = SendSignal(_process.Id, TerminateSignal);
    }

    /// <summary>Kills the node's process, unless it has already exited.</summary>
    public void Kill() => _process.Kill();

    private void Append(string? line)
    {
        if (line is null)
            return;
        // A node that logs JSON prints only its events.
        if (
            line.Contains(" is ready on ", StringComparison.Ordinal)
            || line.Contains($"\"Event\":\"{nameof(EventIds.NodeStarted)}\"", StringComparison.Ordinal)
        )
            _ready.TrySetResult();
        try
        {
            lock (_writing)
                _log.Write(Encoding.UTF8.GetBytes(line + "\n"));
        }
        catch (IOException)
        {
            // A full disk must not end this process, which has to stop the nodes.
            Console.Error.WriteLine($"Node {Id}: {line}");
        }
    }

    public void Dispose()
    {
        _process.Dispose();
        _log.Dispose();
    }

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int SendSignal(int processId, int signal);
}
