using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Backups;

/// <summary>Sends internal calls to the broker that coordinates backups and the standby: the unfenced broker with the lowest id.</summary>
/// <param name="unsupported">The end of the error message for a broker that lacks the calls, after its address.</param>
internal sealed class BackupCoordinatorCalls<TResponse>(Cluster cluster, string unsupported)
    where TResponse : class, IMessage<TResponse>
{
    /// <summary>Sends a call once, without retries. Returns null if it fails.</summary>
    public async Task<TResponse?> TryCallAsync(RpcCall<EmptyMessage, TResponse> call)
    {
        var (response, _) = await cluster.WithGapsAsync(async () =>
        {
            try
            {
                return (await SendAsync(call, new())).Response;
            }
            catch (Exception e) when (e is AdminException or IOException)
            {
                return null;
            }
        });
        return response;
    }

    /// <summary>Sends a call, and retries across coordinator failovers. Throws <see cref="AdminException"/>.</summary>
    /// <param name="failure">The start of the error message.</param>
    public async Task<TResponse> CallAsync<TRequest>(RpcCall<TRequest, TResponse> call, TRequest request, string failure)
        where TRequest : class, IMessage<TRequest>
    {
        for (var delay = new RetryDelay(cluster.Time, cluster.Timeout); ; await delay.WaitAsync())
        {
            try
            {
                var result = await SendAsync(call, request);
                if (result.IsSuccess)
                    return result.Response;
                if (!result.Code.IsRetriable() || delay.IsOver)
                    throw new AdminException($"{failure}: {result.Error.Message}.") { Error = result.Code };
            }
            catch (IOException) when (call.Retry == RpcRetry.Idempotent && !delay.IsOver)
            {
                // Another broker takes over when this one is fenced.
            }
        }
    }

    private async Task<RpcResult<TResponse>> SendAsync<TRequest>(RpcCall<TRequest, TResponse> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
    {
        var result = await cluster.CallAnyAsync(SendToAsync);
        return
            result.Code == ErrorCode.NotController && (await cluster.DescribeAsync([])).Brokers.Values.FirstOrDefault() is { } coordinator
            ? await SendToAsync(await cluster.ConnectAsync(coordinator.Id))
            : result;

        async Task<RpcResult<TResponse>> SendToAsync(BrokerConnection broker) =>
            await broker.Rpc.CallAsync(call, request) is { Code: not ErrorCode.UnsupportedVersion } served
                ? served
                : throw new AdminException($"{broker.Address} {unsupported}");
    }
}
