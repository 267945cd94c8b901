using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Rules.Diagnosis;

/// <summary>A group at one moment, as a coordinator or any client can see it. Immutable.</summary>
public sealed record GroupSample(string Group, long AtMs, IReadOnlyList<MemberSample> Members, IReadOnlyList<PartitionSample> Partitions)
{
    public const string HeldKey = "consumption.held";
    public const string ExpectedDelayKey = "consumption.expected.delay.ms";

    /// <summary>The name prefix of groups whose offsets store redrive progress. These groups have no consumers.</summary>
    public const string RedrivePrefix = "redrive.";

    public bool IsRebalancing { get; init; }

    /// <summary>
    /// Whether the group is paused and the pause has taken effect. False while an unresponsive member still owns partitions.
    /// </summary>
    public bool IsHeld { get; init; }
    public long ExpectedDelayMs { get; init; }

    /// <summary>When an operator last changed the group's offsets; 0 if never, or if that is unknown.</summary>
    public long ResetAtMs { get; init; }

    /// <summary>When the group first read one of its topics; null if that is unknown.</summary>
    public long? FirstReadAtMs { get; init; }

    /// <summary>Returns whether a group state indicates a rebalance.</summary>
    /// <param name="state">As in ListGroups.</param>
    public static bool IsRebalance(string state) => state is "PreparingRebalance" or "CompletingRebalance" or "Assigning" or "Reconciling";
}

/// <summary>A member and the partitions that it reads.</summary>
/// <param name="Client">The client identity from <see cref="ClientOf"/>, which survives a restart, unlike the member id.</param>
public sealed record MemberSample(string Id, string Client, IReadOnlyList<TopicPartition> Partitions)
{
    public static string ClientOf(string clientId, string host) => $"{Excerpt.Of(clientId)} at {host.TrimStart('/')}";
}

/// <summary>A snapshot of a group's position and the log offsets in one partition. Immutable.</summary>
public sealed record PartitionSample(PartitionLag Lag, long LogStartOffset, long LastStableOffset)
{
    /// <summary>
    /// True if a consumer could read a record now. False if only markers, aborted records or an open transaction come next.
    /// </summary>
    public bool HasReadable { get; private init; } = Lag.Records > 0;

    /// <summary>The number of share group records awaiting a retry; null for other group types.</summary>
    public long? WaitingCount { get; init; }

    public Retention Retention { get; init; } = Retention.Forever;

    /// <summary>The offset below which an object store failure makes records unreadable; 0 for none. Only a coordinator knows it.</summary>
    public long UnreadableEndOffset { get; init; }

    public TopicPartition Id => Lag.Partition;

    public long EndOffset => Lag.EndOffset ?? -1;

    /// <summary>
    /// The group's progress: its committed or assumed offset or, for a share group, the end offset minus the lag. It is -1 if unknown.
    /// </summary>
    public long Position =>
        Lag.Position is not { } committed ? -1
        : WaitingCount is null ? committed
        : Lag.Progress ?? EndOffset;

    /// <summary>Whether an open transaction blocks read_committed consumers at this position.</summary>
    public bool IsBlocked => !HasReadable && Lag.Records > 0 && LastStableOffset < EndOffset;

    /// <inheritdoc cref="PartitionLag.AtMost"/>
    public PartitionSample AtMost(long recordCount) =>
        this with
        {
            Lag = Lag.AtMost(recordCount),
            HasReadable = HasReadable && recordCount > 0,
        };

    /// <summary>Returns a copy updated from the first unread record.</summary>
    /// <param name="timestampMs">
    /// The timestamp of the first unread committed record; -1 if unknown, or null if there is no such record.
    /// </param>
    public PartitionSample WithFirstRecord(long? timestampMs, long wallClockMs) =>
        // A group beyond the last stable offset reads uncommitted records.
        Lag.FirstUnreadOffset <= LastStableOffset
            ? this with
            {
                Lag = Lag.WithAge(timestampMs, wallClockMs),
                HasReadable = timestampMs is not null,
            }
            : this;
}

/// <summary>The retention limits of a topic.</summary>
/// <param name="Ms">The retention time; negative for no limit.</param>
public sealed record Retention(long Ms, bool HasSizeLimit)
{
    public static Retention Forever { get; } = new(-1, HasSizeLimit: false);

    public static IReadOnlyList<string> Keys { get; } = ["cleanup.policy", "retention.ms", "retention.bytes"];

    /// <summary>Whether no user has set the retention time.</summary>
    public bool IsDefault { get; init; }

    /// <summary>Returns the limits that can delete a group's unread records. The default retention time waits for a queue.</summary>
    public Retention For(bool isQueue) => new(isQueue && IsDefault ? -1 : Ms, HasSizeLimit);

    /// <summary>Reads the retention from a topic's settings.</summary>
    /// <param name="setting">The value of one of the <see cref="Keys"/>; null if it is unknown.</param>
    public static Retention Of(Func<string, string?> setting)
    {
        return setting("cleanup.policy")?.Contains("delete", StringComparison.Ordinal) == true
            ? new(Limit("retention.ms"), Limit("retention.bytes") >= 0)
            : Forever;

        long Limit(string key) => long.Parse(setting(key) ?? "-1", CultureInfo.InvariantCulture);
    }
}
