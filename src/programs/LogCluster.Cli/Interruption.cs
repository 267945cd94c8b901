using System.Runtime.InteropServices;

namespace LogCluster.Cli;

/// <summary>
/// Cancels the command on Ctrl-C or SIGTERM, and allows cleanup, such as leaving a group or deleting an unfinished file. Disposing restores
/// the default actions.
/// </summary>
internal sealed class Interruption : IDisposable
{
    /// <summary>The grace period for a cancelled command. A second signal terminates it immediately.</summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(2);

    private readonly CancellationTokenSource _cancellation = new();
    private readonly TaskCompletionSource _overdue = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly PosixSignalRegistration[] _registrations;

    public Interruption() =>
        _registrations = [
            PosixSignalRegistration.Create(PosixSignal.SIGINT, Handle),
            PosixSignalRegistration.Create(PosixSignal.SIGTERM, Handle),
        ];

    public CancellationToken Token => _cancellation.Token;

    /// <summary>Completes when the grace period after a cancellation signal expires, or a second signal arrives.</summary>
    public Task Overdue => _overdue.Task;

    private void Handle(PosixSignalContext context)
    {
        context.Cancel = true;
        if (_cancellation.IsCancellationRequested)
            _overdue.TrySetResult();
        else
            _ = CancelAsync();
    }

    private async Task CancelAsync()
    {
        await _cancellation.CancelAsync();
        await Task.Delay(DefaultTimeout);
        _overdue.TrySetResult();
    }

    public void Dispose()
    {
        foreach (var registration in _registrations)
            registration.Dispose();
        _cancellation.Dispose();
    }
}
