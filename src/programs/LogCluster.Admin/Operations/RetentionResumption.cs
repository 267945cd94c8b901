using LogCluster.Admin.Connections;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Operations;

/// <summary>Resumes retention, compaction and TTLs for a restored topic.</summary>
public sealed class RetentionResumption(AdminClient admin, string topic)
{
    public async Task<ChangePlan> PlanAsync()
    {
        if (!(await admin.Backups.CallAsync(RpcCalls.DescribeBackup)).Status!.Unreleased.Contains(topic))
            throw new AdminException($"Retention is not paused for {topic}.");
        var found = (await admin.Cluster.DescribeAsync([topic])).Topics.GetValueOrDefault(topic);
        return new([new($"Retention of {topic}", "paused", "resumed")], () =>
            admin.Backups.CallAsync(RpcCalls.ResumeRestoredTopics, new() { Topics = [topic] })
        )
        {
            Warnings =
            [
                new PlanWarning.RetentionResumed(),
                .. found is null ? [] : await new RetentionForecast(admin).OfResumptionAsync(found),
            ],
        };
    }
}
