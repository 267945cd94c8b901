using LogCluster.Admin.Backups;
using LogCluster.Protocol;

namespace LogCluster.Admin.Health;

/// <summary>
/// Checks the backup, and restores that still require action. These problems do not affect clients, so all findings are warnings. Pure.
/// </summary>
public static class BackupChecks
{
    /// <summary>Returns the findings for a backup status; none if the cluster uses neither backups nor restores.</summary>
    public static (Finding? Summary, List<Finding> Problems) Of(BackupResponse.BackupStatus? status)
    {
        var problems = new List<Finding>();
        if (status is null)
            return (null, problems);
        if (status.IsLate || status.Problem.Length > 0)
            problems.Add(new Finding.BackupHeldUp(status.IsLate, BackupClient.ProblemOf(status)));
        var lost = FindLost(status);
        if (lost is not null)
            problems.Add(lost);
        if (status.IsDamaged || (status.MissingCount > 0 && lost is null))
            problems.Add(new Finding.BackupDamaged(status.IsDamaged, status.MissingCount));
        if (status.LacksCredentials)
            problems.Add(new Finding.BackupWithoutKey());
        if (status.Incomplete.Count > 0)
            problems.Add(new Finding.RestoreIncomplete(status.Incomplete));
        if (status.Unreleased.Count > 0)
            problems.Add(new Finding.RestoreUnreleased(status.Unreleased));
        return (status.Address.Length > 0 || problems.Count > 0 ? SummaryOf(status) : null, problems);
    }

    /// <summary>Returns the finding for deleted topics whose last copy is damaged; null if there are none.</summary>
    public static Finding? FindLost(BackupResponse.BackupStatus status) =>
        status.Topics.FindAll(topic => topic.IsDamaged) is [_, ..] lost
            ? new Finding.LastBackupDamaged(lost.ConvertAll(topic => topic.Name))
            : null;

    public static Finding SummaryOf(BackupResponse.BackupStatus status) =>
        status.Address.Length == 0 ? new Finding.NoBackup() : new Finding.BackupAge(BackupClient.AgeSecondsOf(status, status.CompleteMs));
}
