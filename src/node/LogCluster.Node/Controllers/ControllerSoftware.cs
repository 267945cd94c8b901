using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Queries the software and version of controllers on behalf of a client, which may be unable to reach them. Thread-safe.
/// </summary>
public sealed class ControllerSoftware(MetadataQuorum quorum, NodeRuntime runtime)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    /// <summary>Returns the software of the given nodes. Omits nodes that are not voters or do not respond in time.</summary>
    public async Task<List<ControllerSoftwareList.Controller>> AskAsync(IReadOnlyCollection<int> nodes)
    {
        var voters = quorum.Raft.Voters.Keys.Select(voter => voter.Id).Where(id => nodes.Contains(id.Value));
        return [.. (await voters.Select(AskAsync).InOrderAsync()).OfType<ControllerSoftwareList.Controller>()];
    }

    private async Task<ControllerSoftwareList.Controller?> AskAsync(NodeId voter)
    {
        if (quorum.AddressOf(voter) is not { } address)
            return null;
        try
        {
            using var client = new PeerClient(runtime.ToControllers, $"admin-{quorum.Raft.Self.Id}", runtime.Time);
            using var response = await client.SendAsync(address, NodeSoftware.NewRequest(), NodeSoftware.RequestVersion, Timeout);
            return NodeSoftware.Of(response.Body) is { } program
                ? new()
                {
                    NodeId = voter.Value,
                    IsKafka = program.IsKafka,
                    Version = program.Version,
                }
                : null;
        }
        catch (IOException)
        {
            return null;
        }
    }
}
