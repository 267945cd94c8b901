using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Groups;

/// <summary>
/// FindCoordinator 0-6: returns the leader of a group's <c>__consumer_offsets</c> partition, or of a transactional id's
/// <c>__transaction_state</c> partition. The first request creates the topic. Versions 4 and later accept several keys. Brokers locate
/// share partition state in <c>__share_group_state</c> the same way (KIP-932).
/// </summary>
public sealed class FindCoordinatorHandler(
    CoordinatorTopic offsetsTopic,
    CoordinatorTopic transactionTopic,
    CoordinatorTopic shareStateTopic,
    MetadataCache metadata,
    AdvertisedListeners advertised
) : ApiHandler<FindCoordinatorRequest, FindCoordinatorResponse>
{
    private const sbyte GroupType = 0;
    private const sbyte TransactionType = 1;
    private const sbyte ShareType = 2;

    /// <summary>The first version with several keys (KIP-699).</summary>
    private const short SeveralKeysVersion = 4;

    /// <summary>The error message that Kafka returns on success in single-key versions.</summary>
    private const string NoErrorMessage = "NONE";

    protected override Admission Authorize(FindCoordinatorRequest request, RequestContext context) => CheckedByHandler;

    protected override async ValueTask<FindCoordinatorResponse?> HandleAsync(FindCoordinatorRequest request, RequestContext context)
    {
        var keys = context.Version < SeveralKeysVersion ? [request.Key] : request.CoordinatorKeys;
        var found = new List<FindCoordinatorResponse.Coordinator>(keys.Count);
        foreach (var key in keys)
        {
            var denial = Check(request.KeyType, key, context);
            found.Add(
                denial is null
                    ? await FindAsync(request.KeyType, key, context.Connection)
                    : Rejected(key, denial.Code, context.Version < SeveralKeysVersion ? denial.Message! : "")
            );
        }

        if (context.Version >= SeveralKeysVersion)
            return new FindCoordinatorResponse { Coordinators = found };
        var only = found[0];
        return new FindCoordinatorResponse
        {
            ErrorCode = only.ErrorCode,
            ErrorMessage = only.ErrorCode == ErrorCode.None ? NoErrorMessage : only.ErrorMessage,
            NodeId = only.NodeId,
            Host = only.Host,
            Port = only.Port,
        };
    }

    private static Fault? Check(sbyte type, string key, RequestContext context) =>
        type switch
        {
            GroupType => context.Access.CheckGroupDescription(key),
            TransactionType => context.Access.Check(AclOperation.Describe, Resource.TransactionalId(key)),
            _ => context.Access.Check(AclOperation.ClusterAction, Resource.Cluster),
        };

    private async ValueTask<FindCoordinatorResponse.Coordinator> FindAsync(sbyte type, string key, Connection connection) =>
        type switch
        {
            GroupType => await FindAsync(offsetsTopic, key, connection),
            TransactionType => await FindAsync(transactionTopic, key, connection),
            ShareType
                when key.Split(':') is [_, .., var topic, var partition]
                    && Uuid.TryParse(topic, out _)
                    && int.TryParse(partition, CultureInfo.InvariantCulture, out _) => await FindAsync(shareStateTopic, key, connection),
            ShareType => Rejected(key, ErrorCode.InvalidRequest, "The key of a share partition is GROUP:TOPIC-ID:PARTITION."),
            _ => Rejected(key, ErrorCode.InvalidRequest, $"There is no coordinator of type {type}."),
        };

    private async ValueTask<FindCoordinatorResponse.Coordinator> FindAsync(CoordinatorTopic keys, string key, Connection connection)
    {
        if (await keys.FindOrCreateAsync() is not { } topic)
            return Rejected(key, ErrorCode.CoordinatorNotAvailable, "The topic of this coordinator does not exist yet.");
        var image = metadata.Current;
        var partition = topic.Partitions[KeyPartitioner.PartitionOf(key, topic.Partitions.Count)];
        if (
            !image.Brokers.TryGetValue(image.LeaderForClients(partition), out var leader)
            || advertised.AddressOf(leader, connection) is not { } address
        )
            return Rejected(key, ErrorCode.CoordinatorNotAvailable, $"{topic.Name} has no leader for this key.");
        return new FindCoordinatorResponse.Coordinator
        {
            Key = key,
            NodeId = leader.Id.Value,
            Host = address.Host,
            Port = address.Port,
            ErrorMessage = "",
        };
    }

    private static FindCoordinatorResponse.Coordinator Rejected(string key, ErrorCode error, string message) =>
        new()
        {
            Key = key,
            ErrorCode = error,
            ErrorMessage = message,
            NodeId = NodeId.None.Value,
            Host = "",
            Port = -1,
        };
}
