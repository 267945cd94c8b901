using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Sends internal calls over a test connection: in the envelope if finalized, otherwise in the fields of 0.10.0.</summary>
internal sealed class TestRpc(TestConnection connection, bool usesEnvelope = true) : RpcClient(usesEnvelope)
{
    /// <summary>Lowers the feature level, as in a cluster that was upgraded from 0.10.0 and is not finalized yet.</summary>
    public static void UndoFinalize(TestCluster cluster) => cluster.Run(1, async admin =>
        {
            const sbyte SafeDowngrade = 2;
            var update = new UpdateFeaturesRequest.FeatureUpdateKey
            {
                Feature = SupportedFeatures.Own.Name,
                MaxVersionLevel = (short)ReleaseLevel.V010,
                UpgradeType = SafeDowngrade,
            };
            Assert.Equal(ErrorCode.None, (await admin.CallAsync(new UpdateFeaturesRequest { FeatureUpdates = [update] }, 1)).ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(1));
        });

    protected override async Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> carrier,
        short version,
        TimeSpan timeout,
        Func<TResponse, RpcResult<IMessage>> read
    ) => read(await connection.CallAsync(carrier, version));
}
