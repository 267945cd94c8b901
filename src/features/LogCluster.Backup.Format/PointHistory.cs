using System.Globalization;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>Describes the restore points of a repository, and the data that only earlier restore points contain.</summary>
public static class PointHistory
{
    private const int HintCountMax = 10;

    /// <summary>Formats a time exactly, as <c>--at</c> accepts it.</summary>
    public static string Show(long timeMs) =>
        DateTimeOffset.FromUnixTimeMilliseconds(timeMs).ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    /// <summary>Lists the restore points of one backup, or of all backups in the repository, in write order.</summary>
    public static async Task<List<BackupResponse.ListedPoint>> ListAsync(BackupRepository repository, string backupId)
    {
        var rows = new List<BackupResponse.ListedPoint>();
        foreach (var (archive, _) in (await repository.FindBackupsAsync()).Where(one => backupId.Length == 0 || one.Archive.Id == backupId))
        {
            var names = await archive.ListPointsAsync();
            var stored = await archive.ReadFirstAsync(Enumerable.Reverse(names));
            var newest = stored?.Point ?? new();
            var notes = LossesOf(newest.Deleted).Concat(newest.Losses).ToLookup(loss => loss.TimeMs, loss => loss.Text);
            var pinned = newest.PinnedTimes.ToHashSet();
            rows.AddRange(
                names.Select(name => new BackupResponse.ListedPoint
                {
                    BackupId = archive.Id,
                    TimeMs = name.TimeMs,
                    IsPinned = pinned.Contains(name.TimeMs),
                    Note = string.Join(". ", notes[name.TimeMs].Concat(OlderPointFormat.NotesOf(name, stored))),
                })
            );
        }

        return rows is [] && backupId.Length > 0 ? throw new InvalidDataException($"{repository} has no backup {backupId}") : rows;
    }

    /// <summary>Returns sentences that name the last good restore point before each of the most recent losses.</summary>
    public static List<string> HintsOf(IEnumerable<DeletedItem> deleted, IEnumerable<Loss> losses) =>
        [.. HintsOf([.. LossesOf(deleted)]), .. HintsOf([.. losses])];

    private static IEnumerable<string> HintsOf(List<Loss> losses) =>
        losses
            .TakeLast(HintCountMax)
            .Select(loss =>
                $"{loss.Text}. To restore the earlier state, use "
                + (loss.BackupId.Length > 0 ? $"--backup {loss.BackupId} " : "")
                + $"--at {Show(loss.TimeMs)}"
            )
            .Concat(losses.Count > HintCountMax ? ["For earlier deletions and truncations, run: logctl backup list"] : []);

    private static IEnumerable<Loss> LossesOf(IEnumerable<DeletedItem> deleted) =>
        from item in deleted
        group item.Name by item.TimeMs into names
        select new Loss
        {
            TimeMs = names.Key,
            Text = $"Deleted or excluded: {Excerpt.OfNames([.. names.Distinct(StringComparer.Ordinal)])}",
        };
}
