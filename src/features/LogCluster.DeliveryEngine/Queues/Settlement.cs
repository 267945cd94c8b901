namespace LogCluster.DeliveryEngine.Queues;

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

    /// <summary>It goes back as a redelivery, but no attempt has failed.</summary>
    Returned,

    /// <summary>It has expired if its own TTL has passed, and is otherwise rejected.</summary>
    Undeliverable,
}

/// <summary>What the kinds of <see cref="Settlement"/> have in common.</summary>
public static class Settlements
{
    /// <summary>A client has seen the record, and puts it back.</summary>
    public static bool IsRequeue(this Settlement outcome) => outcome is Settlement.Requeued or Settlement.Returned;
}
