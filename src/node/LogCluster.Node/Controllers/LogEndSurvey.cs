using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Collects log end offsets from the brokers, so that the active controller can elect leaders for partitions marked
/// <see cref="PartitionImage.IsInDoubt"/>. Only <c>recover-quorum</c> and a restored backup create such partitions.
/// </summary>
/// <param name="addressOf">Where the controller reaches a broker; null if it has no listener.</param>
internal sealed class LogEndSurvey(
    StateMachineHost<ClusterController> host,
    RaftDriver raft,
    NodeRuntime runtime,
    Func<BrokerImage, PeerAddress?> addressOf
)
{
    private const short Version = 4;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Polls the brokers until no partition is in doubt or this controller loses leadership. Throws the exceptions of controller commands.
    /// </summary>
    public async Task RunAsync()
    {
        var changes = raft.LeadershipChanges.Version;
        while (raft.IsLeader && raft.LeadershipChanges.Version == changes)
        {
            var image = await host.ExecuteAsync<MetadataImage>((controller, _) => controller.Image);
            if (!image.Topics.Values.Any(topic => topic.Partitions.Values.Any(partition => partition.IsInDoubt)))
                return;
            var ends = new List<ReplicaLogEnd>();
            foreach (var broker in image.Brokers.Values.Where(broker => broker.IsActive))
                ends.AddRange(await AskAsync(broker, image));
            await host.ExecuteAsync((controller, _) => controller.ElectByLogs(image, ends));
            await raft.LeadershipChanges.WaitAsync(changes, Interval);
        }
    }

    private async Task<List<ReplicaLogEnd>> AskAsync(BrokerImage broker, MetadataImage image)
    {
        if (addressOf(broker) is not { } address)
            return [];
        try
        {
            using var client = new PeerClient(runtime.ToBrokers, $"admin-{raft.Self.Id}", runtime.Time);
            using var response = await client.SendAsync(address, new DescribeLogDirsRequest { Topics = null }, Version, Timeout);
            return
            [
                .. from topic in response.Body.Results.SelectMany(directory => directory.Topics)
                let known = image.FindTopic(topic.Name)
                from log in topic.Partitions
                where known is not null && log.EndOffset >= 0
                select new ReplicaLogEnd(known.Id, log.PartitionIndex, broker.Id, new LeaderEpoch(log.LatestEpoch), log.EndOffset),
            ];
        }
        catch (IOException)
        {
            // Its partitions wait for the next round.
            return [];
        }
    }
}
