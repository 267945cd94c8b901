using System.Globalization;
using LogCluster.Core;
using LogCluster.KafkaApi.Cluster;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Routes broker-scoped requests: listings that are merged from all brokers, and broker configuration.</summary>
internal static class BrokerRoutes
{
    /// <summary>The first ListGroups version with tagged fields.</summary>
    private const short TaggedListGroupsVersion = 3;

    private static readonly string GatewayName = GatewaySettings.BrokerId.ToString(CultureInfo.InvariantCulture);
    private static readonly Fault Lost = new(ErrorCode.RequestTimedOut, "The gateway cannot reach this broker.");
    private static readonly Fault NoSingleBroker = new(
        ErrorCode.InvalidRequest,
        "This id represents the whole cluster. Change the cluster-wide default, or use logctl to change a single broker."
    );

    public static IEnumerable<Route> All =>
        [
            Route.Of<ListGroupsRequest, ListGroupsResponse>(ListGroupsAsync),
            Route.Of<ListTransactionsRequest, ListTransactionsResponse>(ListTransactionsAsync),
            Route.Of<DescribeLogDirsRequest, DescribeLogDirsResponse>(DescribeDirectoriesAsync),
            Route.Of<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse>(RefuseMovesAsync),
            Route.Of<DescribeConfigsRequest, DescribeConfigsResponse>(DescribeConfigsAsync),
            Route.Of<AlterConfigsRequest, AlterConfigsResponse>(ReplaceConfigsAsync),
            Route.Of<IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse>(ChangeConfigsAsync),
        ];

    private static async Task<ListGroupsResponse?> ListGroupsAsync(SplitCall<ListGroupsRequest, ListGroupsResponse> call)
    {
        if (HasOfflinePartition(SystemTopic.Offsets, call.Image) && call.Node.Failpoints.RejectsPartialListings)
            return new() { ErrorCode = ErrorCode.CoordinatorNotAvailable };
        call.Request.WantsPartitions = true;
        var parts = call.UnfencedBrokers().ConvertAll(call.PartFor);
        parts.ForEach(part => part.VersionMin = TaggedListGroupsVersion);
        var responses = await call.GatherAsync(parts, _ => new() { ErrorCode = ErrorCode.CoordinatorNotAvailable });
        var response = responses.Find(one => one.ErrorCode != ErrorCode.None) ?? responses.Join(one => one.Groups);
        if (
            response.ErrorCode == ErrorCode.None
            && HasGap(SystemTopic.Offsets, call.Node, responses.ConvertAll(one => one.ListedPartitions))
        )
            return new() { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        response.ListedPartitions = null;
        response.Groups = [.. response.Groups.DistinctBy(one => one.GroupId, StringComparer.Ordinal)];
        return response;
    }

    private static async Task<ListTransactionsResponse?> ListTransactionsAsync(
        SplitCall<ListTransactionsRequest, ListTransactionsResponse> call
    )
    {
        if (HasOfflinePartition(SystemTopic.Transactions, call.Image))
            return new() { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        call.Request.WantsPartitions = true;
        var parts = call.UnfencedBrokers().ConvertAll(call.PartFor);
        var responses = await call.GatherAsync(parts, _ => new() { ErrorCode = ErrorCode.CoordinatorNotAvailable });
        var response = responses.Find(one => one.ErrorCode != ErrorCode.None) ?? responses.Join(one => one.TransactionStates);
        if (
            response.ErrorCode == ErrorCode.None
            && HasGap(SystemTopic.Transactions, call.Node, responses.ConvertAll(one => one.ListedPartitions))
        )
            return new() { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        response.ListedPartitions = null;
        // The Java admin client retries this API only after COORDINATOR_LOAD_IN_PROGRESS.
        if (response.ErrorCode == ErrorCode.CoordinatorNotAvailable)
            response.ErrorCode = ErrorCode.CoordinatorLoadInProgress;
        response.TransactionStates = [.. response.TransactionStates.DistinctBy(one => one.TransactionalId, StringComparer.Ordinal)];
        return response;
    }

    /// <summary>
    /// Returns whether a system topic has a leaderless partition. No broker can list that partition's contents, so a merged listing would
    /// be incomplete.
    /// </summary>
    private static bool HasOfflinePartition(SystemTopic topic, MetadataImage image) =>
        image.FindTopic(topic.Name)?.Partitions.Values.Any(partition => partition.Leader == NodeId.None) == true;

    /// <summary>
    /// Returns whether the brokers' listings omit a partition. While a coordinator moves, its former leader may have resigned before its
    /// successor knows of the election. A broker that does not report its partitions is trusted.
    /// </summary>
    private static bool HasGap(SystemTopic topic, GatewayNode node, List<List<int>?> listed) =>
        node.Failpoints.RejectsPartialListings
        && !listed.Contains(null)
        && listed.SelectMany(partitions => partitions!).Distinct().Count() < node.Metadata.Current.FindTopic(topic.Name)?.Partitions.Count;

    /// <summary>
    /// Merges the log directories of all brokers. Each path is prefixed with its broker id, because clients index directories by path.
    /// </summary>
    private static async Task<DescribeLogDirsResponse?> DescribeDirectoriesAsync(
        SplitCall<DescribeLogDirsRequest, DescribeLogDirsResponse> call
    )
    {
        var brokers = call.UnfencedBrokers();
        var responses = await call.GatherAsync(brokers.ConvertAll(call.PartFor), _ =>
            new() { Results = [new() { ErrorCode = Lost.Code }] }
        );
        foreach (var (broker, response) in brokers.Zip(responses))
            response.Results.ForEach(directory => directory.LogDir = $"{broker}:{directory.LogDir}");
        return responses.Find(one => one.ErrorCode != ErrorCode.None) ?? responses.Join(one => one.Results);
    }

    /// <summary>
    /// Rejects AlterReplicaLogDirs with INVALID_REQUEST. The request names no broker, so it would move the replicas of an arbitrary node.
    /// </summary>
    private static Task<AlterReplicaLogDirsResponse?> RefuseMovesAsync(
        SplitCall<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse> call
    ) => Task.FromResult<AlterReplicaLogDirsResponse?>(AlterReplicaLogDirsHandler.Respond(call.Request, (_, _) => NoSingleBroker.Code));

    private static bool IsOfBroker(sbyte type) => type is ConfigResource.BrokerType or ConfigResource.BrokerLoggerType;

    private static bool IsOfGateway(sbyte type, string name) => IsOfBroker(type) && name == GatewayName;

    /// <summary>Returns the broker that owns a config resource; null if any broker can serve it or the broker does not exist.</summary>
    private static NodeId? OwnerOf(sbyte type, string name, MetadataImage image) =>
        IsOfBroker(type) && int.TryParse(name, CultureInfo.InvariantCulture, out var id) && image.Brokers.ContainsKey(new(id))
            ? new NodeId(id)
            : null;

    /// <summary>
    /// Splits DescribeConfigs by broker. The virtual broker reports this node's configuration, from which Kafka Streams and many tools read
    /// defaults.
    /// </summary>
    private static async Task<DescribeConfigsResponse?> DescribeConfigsAsync(
        SplitCall<DescribeConfigsRequest, DescribeConfigsResponse> call
    )
    {
        var resources = call.Request.Resources.ToLookup(one => IsOfGateway(one.ResourceType, one.ResourceName));
        call.Request.Resources = [.. resources[false]];
        var placed = resources[false].Select(one => (OwnerOf(one.ResourceType, one.ResourceName, call.Image) ?? call.Node.Self, one));
        var responses = await call.GatherAsync(call.Split(placed, (part, own) => part.Resources = own), part => new()
            {
                Results = part.Resources.ConvertAll(one => new DescribeConfigsResponse.DescribeConfigsResult
                {
                    ResourceType = one.ResourceType,
                    ResourceName = one.ResourceName,
                    ErrorCode = Lost.Code,
                    ErrorMessage = Lost.Message,
                }),
            });
        if (resources.Contains(true))
        {
            call.Request.Resources = [.. resources[true]];
            call.Request.Resources.ForEach(one => one.ResourceName = $"{call.Node.Self}");
            responses.Add((await call.ServeHereAsync(call.Request))!);
            responses[^1].Results.ForEach(one => one.ResourceName = GatewayName);
        }

        return responses.Join(one => one.Results);
    }

    private static async Task<AlterConfigsResponse?> ReplaceConfigsAsync(SplitCall<AlterConfigsRequest, AlterConfigsResponse> call)
    {
        var resources = call.Request.Resources.ToLookup(one => IsOfGateway(one.ResourceType, one.ResourceName));
        call.Request.Resources = [.. resources[false]];
        var placed = resources[false].Select(one => (OwnerOf(one.ResourceType, one.ResourceName, call.Image) ?? call.Node.Self, one));
        var responses = await call.GatherAsync(call.Split(placed, (part, own) => part.Resources = own), part => Fail(part.Resources, Lost));
        responses.Add(Fail(resources[true], NoSingleBroker));
        return responses.Join(one => one.Responses);

        static AlterConfigsResponse Fail(IEnumerable<AlterConfigsRequest.AlterConfigsResource> resources, Fault fault) =>
            new()
            {
                Responses =
                [
                    .. resources.Select(one => new AlterConfigsResponse.AlterConfigsResourceResponse
                    {
                        ResourceType = one.ResourceType,
                        ResourceName = one.ResourceName,
                        ErrorCode = fault.Code,
                        ErrorMessage = fault.Message,
                    }),
                ],
            };
    }

    private static async Task<IncrementalAlterConfigsResponse?> ChangeConfigsAsync(
        SplitCall<IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse> call
    )
    {
        var resources = call.Request.Resources.ToLookup(one => IsOfGateway(one.ResourceType, one.ResourceName));
        call.Request.Resources = [.. resources[false]];
        var placed = resources[false].Select(one => (OwnerOf(one.ResourceType, one.ResourceName, call.Image) ?? call.Node.Self, one));
        var responses = await call.GatherAsync(call.Split(placed, (part, own) => part.Resources = own), part => Fail(part.Resources, Lost));
        responses.Add(Fail(resources[true], NoSingleBroker));
        return responses.Join(one => one.Responses);

        static IncrementalAlterConfigsResponse Fail(
            IEnumerable<IncrementalAlterConfigsRequest.AlterConfigsResource> resources,
            Fault fault
        ) =>
            new()
            {
                Responses =
                [
                    .. resources.Select(one => new IncrementalAlterConfigsResponse.AlterConfigsResourceResponse
                    {
                        ResourceType = one.ResourceType,
                        ResourceName = one.ResourceName,
                        ErrorCode = fault.Code,
                        ErrorMessage = fault.Message,
                    }),
                ],
            };
    }
}
