using System.Diagnostics;
using System.Runtime.InteropServices;

namespace LogCluster.Server;

/// <summary>
/// Turns SIGTERM, SIGINT and SIGHUP into shutdown requests from process startup, as Kafka does. Disposing restores the default actions.
/// Create only one instance per process, and register no other signals.
/// </summary>
internal sealed partial class StopSignals : IDisposable
{
    /// <summary>
    /// The time within which a repeated signal is ignored, because a terminal and a supervisor may both deliver the same request.
    /// </summary>
    private static readonly TimeSpan RepeatInterval = TimeSpan.FromSeconds(1);

    private static readonly PosixSignal[] Handled = [PosixSignal.SIGTERM, PosixSignal.SIGINT, PosixSignal.SIGHUP];
    private static StopSignals? _current;

    private readonly TaskCompletionSource _first = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _second = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly PosixSignalRegistration[] _registrations;

    private long _firstAt;

    public StopSignals()
    {
        _registrations = [.. Handled.Select(signal => PosixSignalRegistration.Create(signal, Handle))];
        HandleWithoutNewThread(this);
    }

    public Task First => _first.Task;

    public Task Second => _second.Task;

    private void Handle(PosixSignalContext context)
    {
        // The default action would end the process without closing the logs.
        context.Cancel = true;
        OnSignal();
    }

    /// <summary>
    /// Installs a signal handler that requires no new thread. The runtime starts a thread for each SIGTERM, and aborts the process if the
    /// host refuses it. So this takes the signals from the runtime's native library, on the thread that waits for them. No public API does
    /// that.
    /// </summary>
    private static unsafe void HandleWithoutNewThread(StopSignals signals)
    {
        _current = signals;
        try
        {
            SetSignalHandler(&OnNativeSignal);
        }
        catch (TypeLoadException)
        {
            // Another runtime lacks the function. The registrations then handle the signals.
        }
    }

    /// <summary>Handles a signal from the runtime's native library. Returns 1 to cancel the default action.</summary>
    [UnmanagedCallersOnly]
    private static int OnNativeSignal(int number, int signal)
    {
        if (!Handled.Contains((PosixSignal)signal))
            return 0;
        _current!.OnSignal();
        return 1;
    }

    private void OnSignal()
    {
        if (Interlocked.CompareExchange(ref _firstAt, Stopwatch.GetTimestamp(), 0) is var firstAt && firstAt == 0)
            _first.TrySetResult();
        else if (Stopwatch.GetElapsedTime(firstAt) > RepeatInterval)
            _second.TrySetResult();
    }

    public void Dispose()
    {
        foreach (var registration in _registrations)
            registration.Dispose();
    }

    [LibraryImport("libSystem.Native", EntryPoint = "SystemNative_SetPosixSignalHandler")]
    private static unsafe partial void SetSignalHandler(delegate* unmanaged<int, int, int> handler);
}
