namespace LogCluster.Backup.Format;

/// <summary>
/// Recognizes the restore points that a cluster wrote at <c>logcluster.version</c> 0 or 1, and states their weaker guarantees. The
/// conversion of their contents is in the <c>Migrations</c> directory of Metadata, which <c>logctl</c> does not reference.
/// </summary>
public static class OlderPointFormat
{
    private const string Writers = "release 0.10.0 or an unfinalized 0.11.0";
    private const string Limitations = "is unsigned, may contain part of a transaction, and lacks the retention defaults of its nodes";

    /// <summary>Returns whether a restore point has the older format, which names no writer.</summary>
    public static bool IsUsedBy(RestorePoint point) => point.Writer.Length == 0;

    /// <summary>
    /// Returns the warning for a restore or a verification; null for the current format. Throws <see cref="InvalidDataException"/> if the
    /// restore point follows one in the current format, because a cluster never returns to the older format.
    /// </summary>
    public static async Task<string?> CheckAsync(BackupArchive archive, StoredPoint stored)
    {
        if (!IsUsedBy(stored.Point))
            return null;
        var shown = PointHistory.Show(stored.Name.TimeMs);
        // An epoch has only one format, so its first restore point represents it.
        foreach (var name in (await archive.ListPointsAsync()).TakeWhile(name => name != stored.Name).DistinctBy(name => name.Round.Epoch))
        {
            if (await archive.ReadFirstAsync([name]) is { } earlier && !IsUsedBy(earlier.Point))
                throw new InvalidDataException(
                    $"restore point {shown} has the unsigned format of {Writers}, but was added after the backup had left that "
                        + "format; it may be forged, so select an earlier one with --at"
                );
        }

        return $"Warning: restore point {shown} has the format of {Writers}, so it {Limitations}.";
    }

    /// <summary>Returns the notes for a listed restore point, without reading it.</summary>
    /// <param name="newest">The newest restore point of the backup, which records the first epoch in the current format.</param>
    internal static IEnumerable<string> NotesOf(RestorePointName name, StoredPoint? newest) =>
        newest is { Point: var point } && (IsUsedBy(point) || name.Round.Epoch < point.PinnedFromEpoch)
            ? ["Unsigned format of release 0.10.0"]
            : [];
}
