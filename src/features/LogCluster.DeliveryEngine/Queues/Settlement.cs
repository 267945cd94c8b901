namespace LogCluster.DeliveryEngine.Queues;

/// <summary>The outcome with which a consumer settles a record. The numeric values are part of the wire format.</summary>
public enum Settlement : sbyte
{
    Accepted,
    Rejected,

    /// <summary>The record returns to its original position, and counts as previously delivered.</summary>
    Requeued,

    /// <summary>The record returns to the queue unchanged, because it never reached a consumer.</summary>
    Unseen,

    /// <summary>The log no longer contains the record.</summary>
    Missing,

    /// <summary>The record is requeued as a redelivery, without counting a failed attempt.</summary>
    Returned,

    /// <summary>The record counts as expired if its own TTL has passed, and otherwise as rejected.</summary>
    Undeliverable,

    /// <summary>The record was the oldest unsettled delivery of a lost consumer. It is requeued, and counts a failed attempt.</summary>
    Abandoned,

    /// <summary>The record was any other delivery of a lost consumer. It is requeued as a redelivery, without using an attempt.</summary>
    Interrupted,
}

/// <summary>Extension methods that classify a <see cref="Settlement"/>.</summary>
public static class Settlements
{
    /// <summary>Returns whether the outcome requeues a record that a client has received.</summary>
    public static bool IsRequeue(this Settlement outcome) => outcome is Settlement.Requeued or Settlement.Returned || outcome.IsLoss();

    /// <summary>Returns the outcome of an unacknowledged delivery whose consumer was lost.</summary>
    public static Settlement OfLoss(bool isOldest) => isOldest ? Settlement.Abandoned : Settlement.Interrupted;

    /// <summary>Returns whether the outcome requeues a record that may have crashed its consumer.</summary>
    public static bool IsLoss(this Settlement outcome) => outcome is Settlement.Abandoned or Settlement.Interrupted;
}
