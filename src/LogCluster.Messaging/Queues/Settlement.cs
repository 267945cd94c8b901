namespace LogCluster.Messaging.Queues;

/// <summary>How a consumer ends its work on a record. The numbers travel between nodes.</summary>
public enum Settlement : sbyte
{
    Accepted,
    Rejected,

    /// <summary>It goes back to its old place, and counts as delivered before.</summary>
    Requeued,

    /// <summary>It goes back as it was, because it never reached a consumer.</summary>
    Unseen,

    /// <summary>The log no longer has it.</summary>
    Missing,
}
