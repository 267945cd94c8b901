using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Runtime;

namespace LogCluster.Node.Replication;

/// <summary>
/// The dynamically configured throttles for leader and follower replication (KIP-73), and for log directory moves (KIP-113). Thread-safe.
/// </summary>
public sealed class ReplicationQuotas
{
    private const string LeaderRate = "leader.replication.throttled.rate";
    private const string FollowerRate = "follower.replication.throttled.rate";
    private const string MoveRate = "replica.alter.log.dirs.io.max.bytes.per.second";

    public ReplicationQuotas(NodeConfig config, TimeProvider time)
    {
        var (samples, length) = (config.ReplicationQuotaWindowNum, TimeSpan.FromSeconds(config.ReplicationQuotaWindowSizeSeconds));
        (Leader, Follower) = (new ReplicationQuota(time, samples, length), new ReplicationQuota(time, samples, length));
        Growth = new ReplicationQuota(time, samples, length) { Limit = config.ReplicationGrowthBytesPerSecond };
        Moves = new ReplicationQuota(
            time,
            config.AlterLogDirsReplicationQuotaWindowNum,
            TimeSpan.FromSeconds(config.AlterLogDirsReplicationQuotaWindowSizeSeconds)
        );
    }

    public ReplicationQuota Leader { get; }

    public ReplicationQuota Follower { get; }

    public ReplicationQuota Moves { get; }

    /// <summary>Limits what this leader sends to the replicas that the controller adds when brokers join.</summary>
    public ReplicationQuota Growth { get; }

    public void Apply(NodeConfig current) =>
        (Growth.Limit, Leader.Limit, Follower.Limit, Moves.Limit) = (
            current.ReplicationGrowthBytesPerSecond,
            RateOf(current, LeaderRate),
            RateOf(current, FollowerRate),
            RateOf(current, MoveRate)
        );

    /// <summary>
    /// Reads a throttle in bytes per second. As in Kafka, these keys are dynamic only, so the configuration table lacks them.
    /// </summary>
    private static long RateOf(NodeConfig config, string key) =>
        config.Chain(key) is [{ Value: { } text }, ..] && long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var rate)
            ? rate
            : ReplicationQuota.Unlimited;
}

/// <summary>
/// One replication throttle. As in Kafka, it measures throughput over recent sample windows. In-sync replicas are never throttled, so
/// throughput may exceed the limit. Thread-safe.
/// </summary>
/// <param name="samples"><c>replication.quota.window.num</c>, or its counterpart for moves.</param>
/// <param name="sampleLength"><c>replication.quota.window.size.seconds</c>, or its counterpart for moves.</param>
public sealed class ReplicationQuota(TimeProvider time, int samples, TimeSpan sampleLength)
{
    public const long Unlimited = long.MaxValue;

    private readonly Lock _lock = new();
    private readonly SampledRate _rate = new(samples, (long)sampleLength.TotalMilliseconds);
    private long _limit = Unlimited;

    /// <summary>The throughput limit in bytes per second.</summary>
    public long Limit
    {
        get => Volatile.Read(ref _limit);
        set => Volatile.Write(ref _limit, value);
    }

    private long MonotonicMs => time.MonotonicMs();

    public void Record(long bytes)
    {
        if (bytes == 0)
            return;
        lock (_lock)
            _rate.Record(bytes, MonotonicMs);
    }

    public bool IsExceeded
    {
        get
        {
            if (Limit == Unlimited)
                return false;
            lock (_lock)
                return _rate.ExcessMs(Limit, MonotonicMs) > 0;
        }
    }
}
