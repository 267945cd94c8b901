using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;

namespace LogCluster.Backup.Restoring;

/// <summary>Retries the actions of a restore through elections and short object store outages. Thread-safe.</summary>
/// <param name="stop">Ends the restore with <see cref="OperationCanceledException"/>, as does losing the coordinator role.</param>
/// <param name="report">Receives the reason for the current retry.</param>
internal sealed class Retries(BackupContext node, BackupResponse.RestoreReport report, CancellationToken stop)
{
    private static readonly TimeSpan TimeMax = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(1);

    public CancellationToken Stop => stop;

    /// <summary>Runs an action, retrying transient failures for two minutes. <see cref="InvalidDataException"/> is not retried.</summary>
    public async Task RunAsync(Func<Task> action)
    {
        var startedAt = node.Time.GetTimestamp();
        for (var pause = FirstPause; ; pause = new Backoff(FirstPause, PauseMax).Next(pause))
        {
            if (stop.IsCancellationRequested || !node.IsCoordinator)
                throw new OperationCanceledException();
            try
            {
                await action();
                report.Problem = pause < PauseMax ? report.Problem : "";
                return;
            }
            catch (Exception e)
                when (e is not InvalidDataException && BackupContext.IsExpected(e) && node.Time.GetElapsedTime(startedAt) < TimeMax)
            {
                report.Problem = pause < PauseMax ? report.Problem : e.Message;
            }

            await Task.Delay(pause, node.Time, stop);
        }
    }

    public Task ForEachAsync<T>(IEnumerable<T> items, Func<T, Task> action) =>
        items.ForEachAsync(StepSender.StepsAtOnce, item => RunAsync(() => action(item)));
}
