using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The result of a controller command: the response and the metadata records to append. It converts to the <see cref="Decision{TReply}"/>
/// that the host expects.
/// </summary>
internal readonly record struct MetadataDecision<TResponse>(TResponse Response, IReadOnlyList<IMetadataRecord> Records)
{
    public static implicit operator Decision<TResponse>(MetadataDecision<TResponse> decision) =>
        new([.. decision.Records.Select(record => new StateRecord(null, MetadataRecordCodec.Write(record)))], decision.Response);
}
