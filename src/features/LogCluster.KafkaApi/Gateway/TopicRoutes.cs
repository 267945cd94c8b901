using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Adapts the requests that place replicas, because their senders see only one broker. The local node serves them.</summary>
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

    /// <summary>Returns the replication factor for a request of 1, which may only mean "as many replicas as brokers".</summary>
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

    /// <summary>Extends the message of a rejected assignment, which would otherwise contradict the client's metadata.</summary>
    private static string? Explain(ErrorCode error, string? message) =>
        error == ErrorCode.InvalidReplicaAssignment
            ? $"{message} This listener is a gateway: broker {Id} represents the whole cluster and cannot host replicas. "
                + "Omit the assignment, or use the node ids that logctl shows."
            : message;
}
