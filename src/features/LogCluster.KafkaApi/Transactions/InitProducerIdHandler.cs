using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Coordination;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Transactions;

/// <summary>
/// Handles InitProducerId 0-5: assigns a producer id and epoch. An idempotent producer gets a new id with epoch 0, even if it names its
/// current id (3+). For a transactional id the coordinator fences earlier producers, and returns the next epoch. PRODUCER_FENCED exists
/// from version 4 on.
/// </summary>
public sealed class InitProducerIdHandler(TransactionCoordinator transactions, ProducerIdPool producerIds)
    : ApiHandler<InitProducerIdRequest, InitProducerIdResponse>
{
    private const long NoProducerId = -1;
    private const short NoProducerEpoch = -1;
    private const short FencedVersion = 4;

    protected override Admission Authorize(InitProducerIdRequest request, RequestContext context)
    {
        if (request.TransactionalId is not null)
            return Require(context.Access.Check(AclOperation.Write, Resource.TransactionalId(request.TransactionalId)), fault =>
                Reject(fault.Code)
            );
        return context.Access.AllowsAny(AclOperation.Write, ResourceType.Topic)
            ? Allowed
            : Require(context.Access.Check(AclOperation.IdempotentWrite, Resource.Cluster), fault => Reject(fault.Code));
    }

    protected override async ValueTask<InitProducerIdResponse?> HandleAsync(InitProducerIdRequest request, RequestContext context)
    {
        if (request.TransactionalId is not null)
        {
            var response = await transactions.InitProducerAsync(request);
            response.ErrorCode = TransactionApis.ForOldClients(response.ErrorCode, context.Version < FencedVersion);
            return response;
        }

        if ((request.ProducerId == NoProducerId) != (request.ProducerEpoch == NoProducerEpoch))
            return Reject(ErrorCode.InvalidRequest);
        return await producerIds.TryNextAsync() is { } id
            ? new InitProducerIdResponse { ProducerId = id, ProducerEpoch = 0 }
            : Reject(ErrorCode.CoordinatorLoadInProgress);
    }

    private static InitProducerIdResponse Reject(ErrorCode error) =>
        new()
        {
            ErrorCode = error,
            ProducerId = NoProducerId,
            ProducerEpoch = NoProducerEpoch,
        };
}
