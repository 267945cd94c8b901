using LogCluster.Protocol;

namespace LogCluster.Admin.Health;

/// <summary>
/// Checks a standby or a fenced cluster. All findings are warnings, because maintenance waits for a healthy cluster, and must be possible
/// while the source is down. Pure.
/// </summary>
public static class StandbyChecks
{
    /// <summary>Returns the findings for a standby status; none for an ordinary cluster.</summary>
    public static (Finding? Summary, List<Finding> Problems) Of(StandbyReport? report)
    {
        if (report is { State: { Role: StandbyRole.None, AwaitsFence: true } promoted })
            return (null, [new Finding.SourceNotFenced(promoted.Source)]);
        if (report is null or { State.Role: StandbyRole.None })
            return (null, []);
        var summary = new Finding.StandbySummary(
            report.State.Role,
            report.State.Source,
            report.PointAgeMs < 0 ? null : report.PointAgeMs / 1000.0
        );
        if (report is { State.Role: StandbyRole.Verifying, Topics: [_, ..] })
            return (summary, [new Finding.TopicsDeferred(report.Topics.ConvertAll(topic => topic.Name))]);
        if (report.State.Role != StandbyRole.Following)
            return (summary, [new Finding.StandbyRejectsWrites(report.State.Role == StandbyRole.Fenced)]);
        var topics = report.Topics.Where(topic => topic.Problem.Length > 0).ToLookup(topic => topic.Status == CopyStatus.Blocked);
        return (
            summary,
            [
                .. topics[true].Select(topic => new Finding.StandbyBlocked(topic.Name, topic.Problem)),
                .. topics[false]
                    .GroupBy(topic => topic.Problem, topic => topic.Name, StringComparer.Ordinal)
                    .Select(same => new Finding.StandbyBehind([.. same], same.Key)),
                .. report.Problems.Select(problem => new Finding.StandbyNotReady(problem)),
                .. report.RetryReason.Length > 0 ? [new Finding.StandbyRetries(report.RetryReason)] : Array.Empty<Finding>(),
            ]
        );
    }
}
