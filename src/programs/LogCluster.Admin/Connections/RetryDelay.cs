namespace LogCluster.Admin.Connections;

/// <summary>Waits between retries, longer each time, until the time for all of them is over. Create one for each operation.</summary>
public sealed class RetryDelay(TimeProvider time, TimeSpan timeout)
{
    private static readonly TimeSpan First = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan Longest = TimeSpan.FromSeconds(1);

    private readonly long _started = time.GetTimestamp();
    private TimeSpan _next = First;

    /// <summary>True when there is no time left for another retry.</summary>
    public bool IsOver => time.GetElapsedTime(_started) + _next > timeout;

    public async Task WaitAsync()
    {
        await Task.Delay(_next, time);
        _next = _next * 2 < Longest ? _next * 2 : Longest;
    }
}
