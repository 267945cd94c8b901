using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Loads and writes the state of a <see cref="SharePartition"/> through its coordinator. The state is loaded once. Calls must not overlap,
/// but any thread may read the properties.
/// </summary>
internal sealed class ShareStateStore(SharePartition queue, QueueServices services)
{
    public static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>The state epoch and serial number of the former leader's last write.</summary>
    private (int StateEpoch, long Serial) _loaded = (-1, -1);

    public LeaderEpoch Epoch { get; } = queue.Source.Leadership.Epoch;

    /// <summary>The serial number of this leader's first write.</summary>
    public long FirstSerial { get; private set; }

    /// <summary>The offset below which a former leader may have delivered records; -1 if there was no former leader.</summary>
    public long InheritedEndOffset { get; private set; }

    /// <summary>The highest start offset written to the coordinator.</summary>
    public long StartOffset { get; private set; }

    /// <summary>Whether the same write may succeed later.</summary>
    public static bool IsRetriableWrite(ErrorCode error) => error.IsRetriable() && error != ErrorCode.FencedLeaderEpoch;

    public bool WasLastWrittenBy(MarksHandover former) =>
        former.StateEpoch == _loaded.StateEpoch && former.FirstSerial <= _loaded.Serial && _loaded.Serial <= former.LastSerial;

    /// <summary>
    /// Loads the stored state, and returns a delivery window and the base state for the first write. The window is null on error.
    /// </summary>
    public async Task<(ErrorCode Error, DeliveryWindow? Window, ShareState Base)> LoadAsync()
    {
        var (groupId, log) = (queue.Key.GroupId, queue.Source.Log);
        // The state of a declared queue cannot be understood without its declaration.
        while (services.Declarations.IsDeclared(groupId) && !queue.Group.Settings.IsDeclared && !queue.IsClosed)
            await queue.PauseAsync(services.PauseFactor * RetryPause);
        var (error, state) = queue.IsClosed
            ? (ErrorCode.NotLeaderOrFollower, ShareState.None)
            : await services.States.ReadAsync(queue.Key, Epoch.Value);
        if (error == ErrorCode.InvalidRequest && MustHaveState())
            queue.Group.OnStuck(
                queue.Source.TopicPartition,
                "it has no state there; if this persists, stop its members and reset its offsets"
            );
        var divergence = error == ErrorCode.None && services.Rules.FollowsTruncation ? QueueTruncation.FindDivergence(state, log) : null;
        if (divergence is { } offset)
            (error, state) = await TruncateAsync(state, offset);
        if (error != ErrorCode.None)
            return (error, null, ShareState.None);
        if (await FindStartOffsetAsync(state) is not { } startOffset)
            return (ErrorCode.KafkaStorageError, null, ShareState.None);
        _loaded = (state.StateEpoch, state.Notes?.Serial ?? -1);
        FirstSerial = LastSerialOf(state) + 1;
        // Release 0.11.0 stores only IsConsumed.
        var wasConsumed = state.Notes is { WasConsumed: true } or { IsConsumed: true } && !queue.Group.Settings.ForwardsAll;
        return (
            error,
            WindowOf(state, startOffset, divergence ?? log.LogEndOffset),
            state with
            {
                Ranges = [],
                Notes = new() { Serial = FirstSerial - 1, WasConsumed = wasConsumed },
            }
        );
    }

    /// <summary>Repeats a write until it succeeds, is refused permanently, or the share partition closes.</summary>
    public async Task<ErrorCode> WriteAsync(ShareState change)
    {
        while (true)
        {
            var error = await services.States.WriteAsync(queue.Key, change);
            if (error == ErrorCode.None)
                StartOffset = Math.Max(StartOffset, change.StartOffset);
            if (!IsRetriableWrite(error) || queue.IsClosed)
                return error;
            await queue.PauseAsync(services.PauseFactor * RetryPause);
        }
    }

    /// <summary>
    /// Returns the serial number after which this leader's writes continue. It skips one, because the predecessor's last write may be in
    /// flight.
    /// </summary>
    private static long LastSerialOf(ShareState loaded) => (loaded.Notes?.Serial ?? 0) + 1;

    /// <summary>
    /// Returns whether a missing state is unexpected. Declared queues are exempt: they recreate their own state, and deletion removes it
    /// before the group and topic.
    /// </summary>
    private bool MustHaveState() =>
        services.Image.FindTopic(queue.Key.Partition.TopicId) is { } topic
        && !services.Declarations.IsDeclared(queue.Key.GroupId)
        && !(topic.Name == queue.Key.GroupId && services.Declarations.OwnsTopic(topic.Name));

    /// <summary>Returns the start offset for a loaded state. Null if the log of a new group cannot be searched now.</summary>
    private async ValueTask<long?> FindStartOffsetAsync(ShareState state)
    {
        // A group's retry topic is created after the group has started, and contains only messages for that group.
        var isOwnTopic = queue.Source.TopicPartition.Topic == RocketMqTopics.RetriesOf(queue.Key.GroupId);
        var reset = isOwnTopic ? "earliest" : queue.Group.Settings.OffsetReset;
        try
        {
            return state.StartOffset >= 0 ? state.StartOffset : await queue.Log.FirstOffsetAsync(reset, services.Runtime.Clock.DeliveryMs);
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>Creates the delivery window from a loaded state.</summary>
    /// <param name="endOffset">The offset at and above which the stored state is ignored.</param>
    private DeliveryWindow WindowOf(ShareState state, long startOffset, long endOffset)
    {
        var settings = queue.Group.Settings;
        // The state may have been lost. But a group that is as old as its topic was served by each earlier leader.
        var isFirst =
            state is { Notes: null, StartOffset: < 0 }
            && (Epoch.Value == 0 || !services.Declarations.OwnsTopic(queue.Source.TopicPartition.Topic));
        InheritedEndOffset = isFirst ? -1 : endOffset;
        var priorityCount = settings.Scan.PriorityMax + 1;
        // Without marks, after a reset backwards or from an older release, any record may have been delivered.
        var marks =
            state.Notes?.DeliveryMarks is { } stored && stored.Count == priorityCount
                ? stored.Select(mark => Math.Min(mark, endOffset))
                : Enumerable.Repeat(isFirst ? 0 : endOffset, priorityCount);
        var window = new DeliveryWindow(state with { StartOffset = startOffset }, endOffset, settings, services.Rules, queue.Group)
        {
            Marks = settings.IsDeclared ? new(marks) : null,
            SuspendsExpiry = queue.Source.Settings.SuspendsExpiry,
        };
        if (state.Notes?.InFlight is { } shipment && !shipment.DeadLetters.TrueForAll(letter => IsDone(letter.Offset)))
            window.Dead.InFlight = shipment;
        return window;

        bool IsDone(long offset) =>
            offset < startOffset || state.Ranges.Any(range => range.IsDone && range.First <= offset && offset <= range.Last);
    }

    private async Task<(ErrorCode Error, ShareState State)> TruncateAsync(ShareState state, long offset)
    {
        var truncated = QueueTruncation.Truncate(
            state with
            {
                LeaderEpoch = Epoch.Value,
            },
            offset,
            LastSerialOf(state) + 1,
            queue.Source.Log
        );
        // The log of a former leader proves nothing.
        var error = queue.IsClosed ? ErrorCode.NotLeaderOrFollower : await WriteAsync(truncated);
        if (error != ErrorCode.None)
            return (error, state);
        queue.Group.OnTruncated(queue.Source.TopicPartition, offset);
        if (QueueTruncation.OpenCountFrom(state, offset) is > 0 and var lost)
            queue.Group.OnLost(LossReason.Truncation, lost);
        return (error, truncated);
    }
}

/// <summary>
/// The exact <see cref="DeliveryMarks"/> that a former leader passes to its successor, with the serial number range of its writes.
/// </summary>
public sealed record MarksHandover(int StateEpoch, long FirstSerial, long LastSerial, List<long> Marks);
