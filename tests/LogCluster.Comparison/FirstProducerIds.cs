using LogCluster.Comparison.Brokers;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Comparison;

/// <summary>Waits until the brokers have their first block of producer ids, which takes a moment after the start.</summary>
internal static class FirstProducerIds
{
    public static async Task AwaitAsync(params Peer[] peers)
    {
        foreach (var peer in peers)
            await Wait.ForAsync(
                () => peer.SendAsync(new InitProducerIdRequest { TransactionalId = null }, version: 4),
                response => response.ErrorCode == ErrorCode.None
            );
    }
}
