using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Node.Runtime;

namespace LogCluster.Backup.Restoring;

/// <summary>Retries the actions of a restore through elections and short object store outages. Thread-safe.</summary>
/// <param name="stop">Ends the restore with <see cref="OperationCanceledException"/>, as does losing the coordinator role.</param>
/// <param name="report">Receives the reason for the current retry.</param>
internal sealed class Retries(BackupContext node, BackupResponse.RestoreReport report, CancellationToken stop)
{
    private const int TimeoutMs = 120_000;

    private static readonly RetryPolicy StepRetries = new(FirstPauseMs: 20, DoubledPauseMsMax: 1_000);

    /// <summary>The number of failures before the pause reaches its maximum. They are usual in an election, and are not reported.</summary>
    private const int QuietFailures = 6;

    public CancellationToken Stop => stop;

    /// <summary>Runs an action, and retries it for two minutes after any expected failure that is not permanent.</summary>
    public Task RunAsync(Func<Task> action)
    {
        var deadlineMs = node.MonotonicMs + TimeoutMs;
        var failureCount = 0;
        return node.RetryAsync(StepRetries, RetryPolicy.NoDeadline, TryAsync, stop);

        async Task<bool> TryAsync()
        {
            if (stop.IsCancellationRequested || !node.IsCoordinator)
                throw new OperationCanceledException();
            try
            {
                await action();
                Report("");
                return true;
            }
            catch (Exception e) when (e.IsExpected() && !e.IsPermanent() && node.MonotonicMs < deadlineMs)
            {
                Report(e.Message);
                failureCount++;
                return false;
            }
        }

        void Report(string problem)
        {
            if (failureCount >= QuietFailures)
                report.Problem = problem;
        }
    }

    public Task ForEachAsync<T>(IEnumerable<T> items, Func<T, Task> action) =>
        items.ForEachAsync(StepSender.StepsAtOnce, item => RunAsync(() => action(item)));
}
