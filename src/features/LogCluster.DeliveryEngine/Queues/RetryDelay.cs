namespace LogCluster.DeliveryEngine.Queues;

/// <summary>How long a message of a declared queue waits when it has come back. This is the delayed retry of RabbitMQ 4.3.</summary>
/// <param name="AfterFailure">It applies when an attempt has failed, and so counts towards the delivery limit.</param>
/// <param name="AfterReturn">It applies when a consumer has only given the message back.</param>
public sealed record RetryDelay(long MinMs, long MaxMs, bool AfterFailure, bool AfterReturn)
{
    /// <summary>Returns the redelivery delay in milliseconds, which grows by <c>MinMs</c> with each failed attempt.</summary>
    public long MsAfter(int failureCount, bool hasFailed) =>
        (hasFailed ? AfterFailure : AfterReturn) ? Math.Min(MinMs * Math.Max(1, failureCount), Math.Max(MinMs, MaxMs)) : 0;
}
