using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>Decides AllocateProducerIds 0 (KIP-730): gives a registered broker a block of ids that no broker has had before.</summary>
internal static class ProducerIdAllocation
{
    public static MetadataDecision<AllocateProducerIdsResponse> Decide(ControllerState state, AllocateProducerIdsRequest request)
    {
        if (state.StaleEpoch(request.BrokerId, request.BrokerEpoch) is { } stale)
            return new(new AllocateProducerIdsResponse { ErrorCode = stale }, []);
        var first = Math.Max(state.Image.NextProducerId, request.FirstIdMin);
        if (first > long.MaxValue - ProducerIdBlock.Size)
            return new(new AllocateProducerIdsResponse { ErrorCode = ErrorCode.UnknownServerError }, []);
        return new(
            new AllocateProducerIdsResponse { ProducerIdStart = first, ProducerIdLen = ProducerIdBlock.Size },
            [
                new ProducerIdsRecord
                {
                    BrokerId = request.BrokerId,
                    BrokerEpoch = request.BrokerEpoch,
                    NextProducerId = first + ProducerIdBlock.Size,
                },
            ]
        );
    }
}

/// <summary>A block of producer ids that a broker may assign to producers (KIP-730).</summary>
public readonly record struct ProducerIdBlock(long FirstId, int Count)
{
    /// <summary>The number of ids in a block.</summary>
    public const int Size = 1_000;
}
