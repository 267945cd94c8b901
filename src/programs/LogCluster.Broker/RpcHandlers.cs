using LogCluster.Coordinators.ShareStates;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker;

/// <summary>Registers the handlers of the internal calls for each kind of listener.</summary>
internal static class RpcHandlers
{
    public static RpcTable ForBroker(
        NodeReplicas replicas,
        NodeServices services,
        ControllerSoftware controllers,
        StrandedClients stranded,
        ClockMonitor clock
    )
    {
        var table = new RpcTable(services.Authorizer);
        table.Add(RpcCalls.DescribeTraffic, request => services.Traffic.Since(request.SinceMs));
        table.Add(RpcCalls.DescribeClock, _ => clock.Describe());
        table.Add(RpcCalls.ListStrandedClients, _ => new() { Clients = stranded.List() });
        table.Add(RpcCalls.DescribeControllers, async (request, _) =>
            new ControllerSoftwareList { Controllers = await controllers.AskAsync(request.NodeIds) }
        );
        table.Add(RpcCalls.DescribeMetadataExtensions, _ => ExtensionsOf(services.Metadata.Current, replicas.Live.Current));
        table.Add(RpcCalls.DescribeExchange, new DescribeExchangeHandler(services.Partitions, replicas.Exchanges.Led).HandleAsync);
        table.Add(RpcCalls.LoadQueues, request => ForEachQueue(request, replicas.Queues.Parts.Load));
        table.Add(RpcCalls.VerifyQueues, request => ForEachQueue(request, replicas.Queues.Parts.Verify));
        table.Add(RpcCalls.UploadEarly, request =>
        {
            replicas.Tiering?.UploadEarly(request);
            return new();
        });
        replicas.Amqp.Register(table);
        replicas.Schemas.Register(table);
        replicas.Backup.Register(table);
        return table;
    }

    public static RpcTable ForController(ControllerClient controller, NodeServices services)
    {
        var table = new RpcTable(services.Authorizer);
        table.Add(RpcCalls.RestoreMetadata, (request, _) =>
            CatchFaultsAsync(controller.RestoreMetadataAsync(request, services.Metadata.Current))
        );
        table.Add(RpcCalls.AlterAmqpCatalog, (request, _) =>
            CatchFaultsAsync(controller.AlterAmqpCatalogAsync(request, services.Metadata.Current))
        );
        return table;
    }

    private static async Task<RpcResult<EmptyMessage>> CatchFaultsAsync(Task<RpcResult<EmptyMessage>> call)
    {
        try
        {
            return await call;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return ControllerFaults.Of(e);
        }
    }

    private static MetadataExtensions ExtensionsOf(MetadataImage image, NodeConfig config) =>
        new()
        {
            Level = image.OwnLevel,
            CatalogEntryCount = image.Acls.Catalog.Entries.Count(),
            PasswordHashCount = image.Credentials.Users.Keys.Count(user => image.Credentials.RabbitHashOf(user) is not null),
            OwnedResourceCount = image.Configs.Keys.Count(resource => !image.Owners.Of(resource).IsEmpty),
            HasBackup = config.BackupUrl is { Length: > 0 },
        };

    private static EmptyMessage ForEachQueue(QueuePartitions request, Action<ShareKey> action)
    {
        request.Partitions.ForEach(index => action(new(request.GroupId, new(request.TopicId, index))));
        return new();
    }
}
