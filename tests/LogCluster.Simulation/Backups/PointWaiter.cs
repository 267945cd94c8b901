using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Backups;

/// <summary>An operator that waits until the backup has all that was acknowledged before its start.</summary>
internal class PointWaiter(ClusterWorkload workload, string name) : AmqpActor(workload, name)
{
    protected override async Task RunAsync()
    {
        for (
            var (askedMs, end) = (NowMs, World.Now + (3 * ProgressMax));
            (await OperateAsync(RpcCalls.DescribeBackup)).Status is { } status && status.CompleteMs < askedMs;
            await Delay(200)
        )
        {
            if (World.Now > end)
                throw World.Fail(
                    $"the backup stays behind: {status.Problem} {string.Join(' ', status.Topics.Select(topic => topic.Problem))}"
                );
        }
    }

    /// <summary>No fault excuses a refusal.</summary>
    protected async Task<BackupResponse> OperateAsync<TRequest>(RpcCall<TRequest, BackupResponse> call, TRequest? request = null)
        where TRequest : class, IMessage<TRequest>, new()
    {
        RpcResult<BackupResponse> result = default;
        await RepeatAsync(Cluster.FindFirstBroker, call.WriteRequest(request ?? new()), version: 0, response =>
        {
            result = call.ReadResponse(response);
            return result.Code == ErrorCode.InvalidRequest
                ? throw World.Fail($"{call.Name} is refused: {result.Error!.Message}")
                : result.Code;
        });
        return result.Response!;
    }
}
