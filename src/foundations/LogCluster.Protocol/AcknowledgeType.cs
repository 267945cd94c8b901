namespace LogCluster.Protocol;

/// <summary>How a share consumer acknowledges a record, numbered as in KIP-932 and KIP-1222.</summary>
public enum AcknowledgeType : sbyte
{
    /// <summary>The member found no record at this offset.</summary>
    Gap,
    Accept,
    Release,
    Reject,
    Renew,
}
