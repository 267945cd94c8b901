using System.Collections.Frozen;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>Maps each broker API to its gateway route. Immutable.</summary>
internal static class RouteTable
{
    /// <summary>The APIs that any broker serves from its metadata or forwards to the controller.</summary>
    private static readonly ApiKey[] OfAnyBroker =
    [
        ApiKey.AddRaftVoter,
        ApiKey.AlterClientQuotas,
        ApiKey.AlterUserScramCredentials,
        ApiKey.ApiVersions,
        ApiKey.CreateAcls,
        ApiKey.CreateDelegationToken,
        ApiKey.DeleteAcls,
        ApiKey.DeleteTopics,
        ApiKey.DescribeAcls,
        ApiKey.DescribeClientQuotas,
        ApiKey.DescribeCluster,
        ApiKey.DescribeDelegationToken,
        ApiKey.DescribeQuorum,
        ApiKey.DescribeTopicPartitions,
        ApiKey.DescribeUserScramCredentials,
        ApiKey.ElectLeaders,
        ApiKey.ExpireDelegationToken,
        ApiKey.FindCoordinator,
        ApiKey.ListConfigResources,
        ApiKey.ListPartitionReassignments,
        ApiKey.Metadata,
        ApiKey.RemoveRaftVoter,
        ApiKey.RenewDelegationToken,
        ApiKey.SaslAuthenticate,
        ApiKey.SaslHandshake,
        ApiKey.UnregisterBroker,
        ApiKey.UnregisterController,
        ApiKey.UpdateFeatures,
    ];

    /// <summary>The inter-broker APIs. Brokers never send them to a gateway, so they are served locally.</summary>
    private static readonly ApiKey[] OfNodes =
    [
        ApiKey.DeleteShareGroupState,
        ApiKey.InitializeShareGroupState,
        ApiKey.ReadShareGroupState,
        ApiKey.ReadShareGroupStateSummary,
        ApiKey.WriteShareGroupState,
    ];

    private static readonly FrozenDictionary<ApiKey, Route> Routes = OfAnyBroker
        .Concat(OfNodes)
        .Select(key => new Route(key, Run: null))
        .Concat([.. LeaderRoutes.All, .. CoordinatorRoutes.All, .. BrokerRoutes.All, .. TopicRoutes.All])
        .ToFrozenDictionary(route => route.Key);

    public static IEnumerable<ApiKey> Keys => Routes.Keys;

    public static Task<TResponse?> RunAsync<TRequest, TResponse>(SplitCall<TRequest, TResponse> call)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> =>
        Routes[TRequest.Key].Run is { } run
            ? ((Func<SplitCall<TRequest, TResponse>, Task<TResponse?>>)run)(call)
            : call.ServeHereAsync(call.Request);
}

/// <summary>The routing function of one API.</summary>
/// <param name="Run">The function that serves a request; null if the local handler serves it unchanged.</param>
internal sealed record Route(ApiKey Key, Delegate? Run)
{
    public static Route Of<TRequest, TResponse>(Func<SplitCall<TRequest, TResponse>, Task<TResponse?>> run)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> => new(TRequest.Key, run);
}
