namespace LogCluster.Admin.Connections;

/// <summary>Notifies the user of waits longer than a second, reporting each cause only once. Thread-safe.</summary>
/// <param name="output">Receives the notices; null to suppress them.</param>
public sealed class WaitNotices(Action<string>? output, TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly HashSet<string> _said = new(StringComparer.Ordinal);

    /// <summary>Starts tracking a wait, and notifies the user if it lasts long. Dispose the result when the wait is over.</summary>
    /// <param name="describe">Completes the sentence "Waiting for ..."; null while there is nothing to say.</param>
    public IDisposable Begin(Func<Task<string?>> describe)
    {
        var wait = new Wait();
        if (output is not null)
            _ = SayAsync(output, describe, wait.Over);
        return wait;
    }

    public IDisposable Begin(Func<string?> describe) => Begin(() => Task.FromResult(describe()));

    private async Task SayAsync(Action<string> report, Func<Task<string?>> describe, CancellationToken over)
    {
        try
        {
            while (true)
            {
                await Task.Delay(Interval, time, over);
                if (await describe() is not { } awaited || over.IsCancellationRequested)
                    continue;
                bool isNew;
                lock (_said)
                    isNew = _said.Add(awaited);
                if (isNew)
                    report(awaited);
            }
        }
        catch (Exception e) when (e is OperationCanceledException or IOException or AdminException)
        {
            // The wait is over, or the caller itself soon reports the same failure.
        }
    }

    private sealed class Wait : IDisposable
    {
        private readonly CancellationTokenSource _over = new();

        public CancellationToken Over => _over.Token;

        public void Dispose()
        {
            _over.Cancel();
            _over.Dispose();
        }
    }
}
