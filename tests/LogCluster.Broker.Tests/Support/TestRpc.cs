using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Sends internal calls over a test connection.</summary>
internal sealed class TestRpc(TestConnection connection) : RpcClient
{
    protected override async Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> carrier,
        short version,
        TimeSpan timeout,
        Func<TResponse, RpcResult<IMessage>> read
    ) => read(await connection.CallAsync(carrier, version));
}
