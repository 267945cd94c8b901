namespace LogCluster.Backup.Format;

/// <summary>
/// Lock objects, which protect a restore point from garbage collection while another cluster restores it. A lock expires an hour after the
/// collector first sees it, so no clocks are compared. Not thread-safe.
/// </summary>
public sealed class RestoreLocks(TimeProvider time)
{
    private const long LifetimeMs = TimeSpan.MillisecondsPerHour;
    private static readonly TimeSpan RenewalInterval = TimeSpan.FromMinutes(10);

    private Dictionary<string, long> _firstSeenMs = new(StringComparer.Ordinal);

    /// <summary>Holds a lock until cancelled. It ignores store failures, because a restore must work with read-only access.</summary>
    public async Task HoldAsync(BackupArchive archive, long pointMs, Uuid runId, CancellationToken stop)
    {
        var count = 0;
        while (!stop.IsCancellationRequested)
        {
            await QuietlyAsync(archive.Repository.PutAsync(KeyOf(++count), new byte[1]));
            await QuietlyAsync(Task.Delay(RenewalInterval, time, stop));
        }

        for (; count > 0; count--)
            await QuietlyAsync(archive.Repository.DeleteAsync(KeyOf(count)));

        string KeyOf(int number) => $"{PrefixOf(archive)}{pointMs}.{runId}.{number}";
    }

    /// <summary>Returns the times of the locked restore points, and deletes expired locks.</summary>
    public async Task<List<long>> ListAsync(BackupArchive archive)
    {
        var (names, monotonicMs) = (await archive.Repository.ListAsync(PrefixOf(archive)), time.MonotonicMs());
        _firstSeenMs = names.ToDictionary(name => name, name => _firstSeenMs.GetValueOrDefault(name, monotonicMs), StringComparer.Ordinal);
        var byExpiry = names.ToLookup(name => monotonicMs - _firstSeenMs[name] > LifetimeMs);
        foreach (var name in byExpiry[true])
            await QuietlyAsync(archive.Repository.DeleteAsync(PrefixOf(archive) + name));
        return [.. byExpiry[false].Select(name => RoundId.NumberOf(name.Split('.')[0])).OfType<long>()];
    }

    private static string PrefixOf(BackupArchive archive) => $"{archive.Id}/locks/";

    private static async Task QuietlyAsync(Task task) =>
        await task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
}
