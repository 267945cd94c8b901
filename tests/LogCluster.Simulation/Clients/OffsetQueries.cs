using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Clients;

/// <summary>Sends ListOffsets requests for one partition. They have only topic names, so use them only for stable topics.</summary>
internal static class OffsetQueries
{
    public const long Latest = -1;
    public const long Earliest = -2;

    private const short Version = 7;

    /// <summary>Null if the response had an error that a fault excuses.</summary>
    public static async Task<ListOffsetsResponse.ListOffsetsPartitionResponse?> FindAsync(
        BrokerClient broker,
        Workload workload,
        PartitionHistory partition,
        long timestampMs,
        TimeSpan timeout
    )
    {
        var request = new ListOffsetsRequest
        {
            ReplicaId = -1,
            Topics =
            [
                new() { Name = partition.Topic.Name, Partitions = [new() { PartitionIndex = partition.Index, Timestamp = timestampMs }] },
            ],
        };
        var sent = partition.CurrentState();
        using var response = await broker.SendAsync(request, Version, timeout);
        var found = response.Body.Topics[0].Partitions[0];
        if (found.ErrorCode != ErrorCode.None)
        {
            workload.CheckError(found.ErrorCode, partition.Topic, $"ListOffsets of {partition}");
            return null;
        }

        if (timestampMs == Latest)
            partition.OnEnd(found.Offset, sent);
        else if (timestampMs == Earliest)
            partition.OnStart(found.Offset);
        else
            partition.OnFoundByTime(timestampMs, found.Offset, found.Timestamp, found.LeaderEpoch, sent);
        return found;
    }
}
