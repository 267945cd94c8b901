using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Adapts replica placement requests from gateway clients, which see only one broker. The local node serves these requests.
/// </summary>
internal static class TopicRoutes
{
    private const int Id = GatewaySettings.BrokerId;

    public static IEnumerable<Route> All =>
        [
            Route.Of<CreateTopicsRequest, CreateTopicsResponse>(CreateTopicsAsync),
            Route.Of<CreatePartitionsRequest, CreatePartitionsResponse>(CreatePartitionsAsync),
            Route.Of<AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse>(ReassignAsync),
        ];

    private static async Task<CreateTopicsResponse?> CreateTopicsAsync(SplitCall<CreateTopicsRequest, CreateTopicsResponse> call)
    {
        var raised = new HashSet<string>(StringComparer.Ordinal);
        foreach (var topic in call.Request.Topics.Where(topic => topic is { ReplicationFactor: 1, Assignments: [] }))
        {
            topic.ReplicationFactor = SafeReplicationFactor(topic, call.Node.Config.Current);
            if (topic.ReplicationFactor > 1)
                raised.Add(topic.Name);
        }

        var response = await call.ServeHereAsync(call.Request);
        foreach (var result in response!.Topics)
        {
            result.ErrorMessage = Explain(result.ErrorCode, result.ErrorMessage);
            if (result.ErrorCode == ErrorCode.InvalidReplicationFactor && raised.Contains(result.Name))
                result.ErrorMessage +=
                    " The gateway raised the replication factor, because 1 is below min.insync.replicas."
                    + " For a single replica, set min.insync.replicas=1 on the topic.";
        }

        return response;
    }

    /// <summary>
    /// Returns the replication factor to use when a client requests 1. The client may have chosen 1 only because the gateway shows one
    /// broker.
    /// </summary>
    private static short SafeReplicationFactor(CreateTopicsRequest.CreatableTopic topic, NodeConfig config)
    {
        var text = topic.Configs.FindLast(one => one.Name == "min.insync.replicas")?.Value;
        var minInSync = int.TryParse(text, CultureInfo.InvariantCulture, out var own) ? own : config.MinInsyncReplicas;
        return short.CreateSaturating(minInSync > 1 ? Math.Max(minInSync, config.DefaultReplicationFactor) : 1);
    }

    private static async Task<CreatePartitionsResponse?> CreatePartitionsAsync(
        SplitCall<CreatePartitionsRequest, CreatePartitionsResponse> call
    )
    {
        var response = await call.ServeHereAsync(call.Request);
        foreach (var result in response!.Results)
            result.ErrorMessage = Explain(result.ErrorCode, result.ErrorMessage);
        return response;
    }

    private static async Task<AlterPartitionReassignmentsResponse?> ReassignAsync(
        SplitCall<AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse> call
    )
    {
        var response = await call.ServeHereAsync(call.Request);
        foreach (var result in response!.Responses.SelectMany(topic => topic.Partitions))
            result.ErrorMessage = Explain(result.ErrorCode, result.ErrorMessage);
        return response;
    }

    /// <summary>
    /// Adds a gateway explanation to an INVALID_REPLICA_ASSIGNMENT message, which would otherwise contradict the client's metadata.
    /// </summary>
    private static string? Explain(ErrorCode error, string? message) =>
        error == ErrorCode.InvalidReplicaAssignment
            ? $"{message} This listener is a gateway: broker {Id} represents the whole cluster and cannot host replicas. "
                + "Omit the assignment, or use the node ids that logctl shows."
            : message;
}
