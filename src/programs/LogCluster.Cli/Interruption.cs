using System.Runtime.InteropServices;

namespace LogCluster.Cli;

/// <summary>
/// Cancels the command on Ctrl-C or SIGTERM, and lets it end in order: a member leaves its group, and an unfinished file is deleted.
/// Disposing restores the default actions.
/// </summary>
internal sealed class Interruption : IDisposable
{
    /// <summary>How long the command may take to end. A second signal ends it at once.</summary>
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

    /// <summary>Completes when the command has not ended in time.</summary>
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
