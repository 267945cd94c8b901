namespace LogCluster.Admin.Connections;

/// <summary>Reports what a caller waits for, if that takes longer than a second, and each thing only once. Thread-safe.</summary>
/// <param name="output">Null for a caller that must stay silent.</param>
public sealed class WaitNotices(Action<string>? output, TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly HashSet<string> _said = new(StringComparer.Ordinal);

    /// <summary>Begins a wait, which the user hears of if it takes long. Disposing the result ends it.</summary>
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
