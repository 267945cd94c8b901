using LogCluster.Protocol;

namespace LogCluster.Wording;

/// <summary>Builds the messages that accompany a restore.</summary>
public static class RestoreText
{
    /// <summary>Describes the restore point, the rewound groups and everything that is not restored.</summary>
    /// <param name="report">The result of the restore, or the preview if it has not run.</param>
    public static IEnumerable<string> NotesOf(BackupResponse.RestoreReport report, BackupResponse.RestoreReport preview)
    {
        yield return $"Using backup {report.BackupId} at {TimeText.ToIso(report.TimeMs)}. Later records are not restored, and "
            + "consumers may reprocess some.";
        foreach (var moved in preview.Lowered)
            yield return $"Group {moved.Group} is rewound from offset {moved.From} to {moved.To} in {moved.Topic}-{moved.Partition}.";
        foreach (var note in preview.Notes.Union(report.Notes, StringComparer.Ordinal).Concat(report.Differences))
            yield return note;
        foreach (var item in report.Items.Where(item => item.State == RestoreState.Failed))
            yield return $"The {item.Kind} {item.Name} cannot be restored: {item.Problem}.";
    }
}
