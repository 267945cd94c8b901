using LogCluster.Core.Waiting;

namespace LogCluster.Admin.Connections;

/// <summary>Provides increasing retry backoff within an overall timeout. Create one instance per operation.</summary>
public sealed class RetryDelay(TimeProvider time, TimeSpan timeout)
{
    private static readonly Backoff Backoff = Backoff.FromMs(20, 1_000);

    private readonly long _started = time.GetTimestamp();
    private TimeSpan _next = Backoff.First;

    /// <summary>True when there is no time left for another retry.</summary>
    public bool IsOver => time.GetElapsedTime(_started) + _next > timeout;

    public async Task WaitAsync()
    {
        await Task.Delay(_next, time);
        _next = Backoff.Next(_next);
    }
}
