namespace LogCluster.QueueService.Runtime;

/// <summary>
/// The pauses between attempts. They stay short for as long as a fail-over takes. Then they grow, so that thousands of waiting clients do
/// not keep a busy node from recovering.
/// </summary>
internal static class RetryPauses
{
    public const int LongestMs = 1_000;
    private const int ShortMs = 200;

    public static int After(int pauseMs) =>
        pauseMs < ShortMs ? Math.Clamp(2 * pauseMs, 2, ShortMs) : Math.Min(pauseMs * 11 / 10, LongestMs);
}
