using LogCluster.Node.Modules;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker.Modules;

/// <summary>Serves the calls of the <see cref="DeletionSurvey"/>.</summary>
internal sealed class TopicDeletionModule : INodeModule
{
    public void Install(ModuleHost host)
    {
        var services = host.Services;
        services.BrokerCalls.Add(RpcCalls.EndTopicReads, async (request, _) => await services.DeletionSurvey.EndReadsAsync(request));
        host.AddControllerCall(RpcCalls.StoreDeletedTopics, (controller, topics) =>
            controller.StoreDeletedTopicsAsync(topics, services.Metadata.Current)
        );
    }
}
