using LogCluster.Core.Waiting;

namespace LogCluster.QueueService.Runtime;

/// <summary>
/// The retry backoff of the queue service. Delays stay short for as long as a failover takes. Then they grow, so that thousands of waiting
/// clients do not keep a busy node from recovering.
/// </summary>
internal static class RetryDelays
{
    public const int LongestMs = 1_000;
    private const int ShortMs = 200;

    private static readonly Backoff DuringFailover = Backoff.FromMs(2, ShortMs);

    public static int After(int pauseMs) =>
        pauseMs < ShortMs
            ? (int)DuringFailover.Next(TimeSpan.FromMilliseconds(pauseMs)).TotalMilliseconds
            : Math.Min(pauseMs * 11 / 10, LongestMs);
}
