namespace LogCluster.Protocol;

/// <summary>The status of a share consumer on a record, with the numbers of KIP-932 and KIP-1222.</summary>
public enum AcknowledgeType : sbyte
{
    /// <summary>The member found no record at this offset.</summary>
    Gap,
    Accept,
    Release,
    Reject,
    Renew,
}
