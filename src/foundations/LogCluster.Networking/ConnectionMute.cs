namespace LogCluster.Networking;

/// <summary>Throttles a connection by delaying its next request (KIP-219). Responses are still sent. Thread-safe.</summary>
public sealed class ConnectionMute(TimeProvider time)
{
    /// <summary>The interval at which a throttled connection checks whether its peer has disconnected.</summary>
    private static readonly TimeSpan Step = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private long _endTicks;

    /// <summary>The remaining throttle time. Does not read the clock for a connection that was never muted.</summary>
    public TimeSpan Left =>
        Volatile.Read(ref _endTicks) is > 0 and var end ? new(Math.Max(0, end - time.GetElapsedTime(0).Ticks)) : TimeSpan.Zero;

    public bool IsOn => Left > TimeSpan.Zero;

    /// <summary>Mutes the connection for at least this long from now.</summary>
    public void Extend(TimeSpan duration)
    {
        lock (_lock)
            Volatile.Write(ref _endTicks, Math.Max(_endTicks, (time.GetElapsedTime(0) + duration).Ticks));
    }

    /// <summary>Waits until the throttle time expires or either side closes the connection. Never fails.</summary>
    public async Task WaitAsync(Connection connection)
    {
        while (Left is { Ticks: > 0 } left && !connection.IsAbandoned)
        {
            try
            {
                await Task.Delay(
                    left < Step ? TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds)) : Step,
                    time,
                    connection.Closing
                );
            }
            catch (OperationCanceledException)
            {
                return;
            }
        }
    }
}
