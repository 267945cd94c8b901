using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;

namespace LogCluster.Backup.Restoring;

/// <summary>Repeats the actions of a restore through elections and short faults of the store. Thread-safe.</summary>
/// <param name="stop">Ends the restore with <see cref="OperationCanceledException"/>, as does the end of this node's directorship.</param>
/// <param name="report">Shows why an action waits.</param>
internal sealed class Retries(BackupContext node, BackupResponse.RestoreReport report, CancellationToken stop)
{
    private static readonly TimeSpan TimeMax = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(1);

    public CancellationToken Stop => stop;

    /// <summary>Throws an <see cref="InvalidDataException"/> at once, and another failure when it has lasted two minutes.</summary>
    public async Task RunAsync(Func<Task> action)
    {
        var startedAt = node.Time.GetTimestamp();
        for (var pause = FirstPause; ; pause = pause < PauseMax ? 2 * pause : pause)
        {
            if (stop.IsCancellationRequested || !node.IsDirector)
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
