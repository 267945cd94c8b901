using LogCluster.Backup;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;

namespace LogCluster.Standby;

/// <summary>The handlers of the internal standby calls. They run, and report failures, like the <see cref="BackupHandlers"/>.</summary>
/// <param name="service">Returns the service, and builds it on first use.</param>
internal sealed class StandbyHandlers(NodeServices node, BackupHandlers backup, Func<StandbyService> service)
{
    /// <summary>Adds all handlers to the broker's table.</summary>
    public void Register()
    {
        // Health checks send this call to every cluster, so it must not build the service.
        node.BrokerCalls.Add(RpcCalls.DescribeStandby, async (_, context) =>
            node.Metadata.Current.Standby is { Epoch: 0 } unused
                ? new StandbyReport { State = unused }
                : await backup.RunAsync(context, () => service().DescribeAsync(context))
        );
        Add(RpcCalls.ChangeStandby, (request, context) => service().ChangeAsync(request, context));
        Add(RpcCalls.TakeSyncPoint, async (request, context) => await service().Source.TakeSyncPointAsync(request, context));
        Add(RpcCalls.FenceSource, async (request, context) => await service().Source.FenceAsync(request, context));

        backup.AddStep(RpcCalls.DescribeStandbyLogs, request => Task.FromResult(service().Logs.Describe(request)));
        backup.AddStep(RpcCalls.FindCommitMarkers, request => Task.FromResult(service().Logs.FindCommitMarkers(request)));
        backup.AddStep(RpcCalls.ReadSyncPoint, _ => service().Points.ReadAsync());
        backup.AddStep(RpcCalls.StoreSyncPoint, request => service().Points.StoreAsync(request));
        backup.AddStepWithoutResult(RpcCalls.FinishStandbyLogs, request => service().Logs.FinishAsync(request));
        backup.AddStepWithoutResult(RpcCalls.AbortTransactions, request => service().Logs.AbortTransactionsAsync(request));
        AddChange(RpcCalls.ReleaseStandbyLogs, request => service().Logs.Release(request));
        AddChange(RpcCalls.TruncateStandbyLogs, request => service().Logs.Truncate(request));
    }

    private void Add<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, Func<TRequest, RpcContext, Task<RpcResult<TResponse>>> serve)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse> =>
        node.BrokerCalls.Add(call, (request, context) => backup.RunAsync(context, () => serve(request, context)));

    private void AddChange(RpcCall<StandbyLogsRequest, EmptyMessage> call, Action<StandbyLogsRequest> change) =>
        backup.AddStepWithoutResult(call, request =>
        {
            change(request);
            return Task.CompletedTask;
        });
}
