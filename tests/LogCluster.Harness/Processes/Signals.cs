using System.Runtime.InteropServices;

namespace LogCluster.Harness.Processes;

/// <summary>Sends the signals of Linux to processes. A negative id names a process group.</summary>
public static partial class Signals
{
    public const int HangUp = 1;
    public const int Interrupt = 2;
    public const int Kill = 9;
    public const int Terminate = 15;
    public const int Resume = 18;
    public const int Pause = 19;

    public static void Send(int processId, int signal)
    {
        if (!TrySend(processId, signal))
            throw new InvalidOperationException($"signal {signal} did not reach process {processId}");
    }

    /// <summary>
    /// Sends SIGSTOP, and waits until it takes effect. The kernel stops a process only when it schedules the thread that receives the
    /// signal. On a busy machine, the other threads can still serve requests until then.
    /// </summary>
    public static void PauseAndWait(int processId)
    {
        Send(processId, Pause);
        if (!SpinWait.SpinUntil(IsStopped, Wait.DefaultTimeout))
            throw new TimeoutException($"process {processId} did not stop after SIGSTOP");

        // The state follows the command name in parentheses. It is T for a stopped process, and t if that process is traced; see proc(5).
        bool IsStopped() => File.ReadAllText($"/proc/{processId}/stat").Split(") ")[^1][0] is 'T' or 't';
    }

    /// <summary>False if there is no such process.</summary>
    public static bool TrySend(int processId, int signal) => KillProcess(processId, signal) == 0;

    /// <summary>Programs that start from now on obey the signal, even if these tests were started by nohup and ignore it.</summary>
    public static void Restore(int signal) => SetHandler(signal, 0);

    [LibraryImport("libc", EntryPoint = "signal")]
    private static partial nint SetHandler(int signal, nint handler);

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int KillProcess(int processId, int signal);
}
