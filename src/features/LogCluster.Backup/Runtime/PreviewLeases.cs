namespace LogCluster.Backup.Runtime;

/// <summary>
/// Protects the restore points that restore previews have selected, so that none expires before its restore starts. Only the cluster's own
/// backup has leases, and only in the coordinator's memory. Thread-safe.
/// </summary>
internal sealed class PreviewLeases(TimeProvider time)
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(5);

    private readonly Lock _lock = new();
    private readonly List<(long TimeMs, long RenewedAt)> _leases = [];

    public void Renew(long timeMs)
    {
        lock (_lock)
        {
            _leases.RemoveAll(lease => lease.TimeMs == timeMs);
            _leases.Add((timeMs, time.GetTimestamp()));
        }
    }

    public void Release(long timeMs)
    {
        lock (_lock)
            _leases.RemoveAll(lease => lease.TimeMs == timeMs);
    }

    /// <summary>Returns the times of the protected restore points.</summary>
    public List<long> List()
    {
        lock (_lock)
        {
            _leases.RemoveAll(lease => time.GetElapsedTime(lease.RenewedAt) > Lifetime);
            return _leases.ConvertAll(lease => lease.TimeMs);
        }
    }
}
