namespace LogCluster.DeliveryEngine.Queues;

/// <summary>The redelivery delay for requeued messages of a declared queue, equivalent to RabbitMQ 4.3's delayed retry.</summary>
/// <param name="AfterFailure">Whether the delay applies after a failed attempt, which counts towards the delivery limit.</param>
/// <param name="AfterReturn">Whether the delay applies when a consumer returns the message without a failure.</param>
public sealed record RetryDelay(long MinMs, long MaxMs, bool AfterFailure, bool AfterReturn)
{
    /// <summary>Returns the redelivery delay in milliseconds, which grows by <c>MinMs</c> with each failed attempt.</summary>
    public long MsAfter(int failureCount, bool hasFailed) =>
        (hasFailed ? AfterFailure : AfterReturn) ? Math.Min(MinMs * Math.Max(1, failureCount), Math.Max(MinMs, MaxMs)) : 0;
}
