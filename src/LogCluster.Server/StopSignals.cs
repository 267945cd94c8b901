using System.Diagnostics;
using System.Runtime.InteropServices;

namespace LogCluster.Server;

/// <summary>
/// Handles SIGTERM, SIGINT and SIGHUP, as Kafka does, from the start of the process. Disposing restores the default actions.
/// </summary>
internal sealed class StopSignals : IDisposable
{
    /// <summary>A terminal and a supervisor may deliver the same request twice. Later signals count as a second request.</summary>
    private static readonly TimeSpan RepeatInterval = TimeSpan.FromSeconds(1);

    private readonly TaskCompletionSource _first = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _second = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly PosixSignalRegistration[] _registrations;

    private long _firstAt;

    public StopSignals()
    {
        PosixSignal[] signals = [PosixSignal.SIGTERM, PosixSignal.SIGINT, PosixSignal.SIGHUP];
        _registrations = [.. signals.Select(signal => PosixSignalRegistration.Create(signal, Handle))];
    }

    public Task First => _first.Task;

    public Task Second => _second.Task;

    private void Handle(PosixSignalContext context)
    {
        // The default action would end the process without closing the logs.
        context.Cancel = true;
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
}
