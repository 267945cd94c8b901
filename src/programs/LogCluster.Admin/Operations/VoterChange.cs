using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Operations;

/// <summary>Adds a controller to the quorum's voters, or removes it (KIP-853).</summary>
public sealed class VoterChange(AdminClient admin, int node, Uuid directory)
{
    public ChangePlan PlanAddition(List<Shared.VoterListener> listeners) =>
        new([new($"Controller {node}", "observer", "voter")], async () =>
        {
            var request = new AddRaftVoterRequest
            {
                ClusterId = null,
                TimeoutMs = admin.Cluster.TimeoutMs,
                VoterId = node,
                VoterDirectoryId = directory,
                Listeners = listeners,
            };
            using var response = await (await admin.Cluster.AnyAsync()).SendAsync(request);
            response.Body.ErrorCode.ThrowIfError($"Controller {node}", response.Body.ErrorMessage);
        });

    public async Task<ChangePlan> PlanRemovalAsync()
    {
        var quorum = await admin.Cluster.Quorum.DescribeAsync();
        if (!quorum.Partition.CurrentVoters.Exists(voter => voter.ReplicaId == node && voter.ReplicaDirectoryId == directory))
            throw new AdminException($"Controller {node} with directory {directory} is not a voter.");
        return new([new($"Controller {node}", "voter", After: null)], RemoveAsync)
        {
            Warnings = quorum.SecondsSinceFetch(node) < QuorumInfo.SilenceSecondsMax ? [new PlanWarning.VoterRunning(node)] : [],
        };
    }

    private async Task RemoveAsync()
    {
        var request = new RemoveRaftVoterRequest
        {
            ClusterId = null,
            VoterId = node,
            VoterDirectoryId = directory,
        };
        using var response = await (await admin.Cluster.AnyAsync()).SendAsync(request);
        response.Body.ErrorCode.ThrowIfError($"Controller {node}", response.Body.ErrorMessage);
    }
}
