using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.ShareStates;

/// <summary>The stored state of one partition in one share group (KIP-932), or a change of it. Immutable.</summary>
/// <param name="StateEpoch">Increases when the start offset is reset, which fences a leader that has the old state.</param>
/// <param name="LeaderEpoch">The epoch of the last partition leader that has read the state; -1 before the first.</param>
/// <param name="StartOffset">All earlier records are acknowledged or archived; -1 if it is not chosen yet, or is unchanged.</param>
/// <param name="DoneCount">The number of acknowledged or archived records above the start offset; -1 if unknown.</param>
public sealed record ShareState(int StateEpoch, int LeaderEpoch, long StartOffset, int DoneCount)
{
    public const long NoOffset = -1;

    public static ShareState None { get; } = new(0, 0, NoOffset, -1);

    /// <summary>The delivery states of the offsets that have been delivered, acknowledged or archived.</summary>
    public IReadOnlyList<StateRange> Ranges { get; init; } = [];

    public QueueNotes? Notes { get; init; }
}

/// <summary>Identifies a share partition.</summary>
public readonly record struct ShareKey(string GroupId, TopicIdPartition Partition)
{
    /// <summary>The key of FindCoordinator, which selects the partition of <c>__share_group_state</c>.</summary>
    public override string ToString() => $"{GroupId}:{Partition}";
}

/// <summary>
/// Reads and writes share partition state, on this node or anywhere in the cluster. Failures are returned as error codes. Thread-safe.
/// </summary>
public interface IShareStates
{
    /// <summary>
    /// Creates or resets a share partition's state. Only a backward reset forgets acknowledgements. Errors: FENCED_STATE_EPOCH.
    /// </summary>
    /// <param name="startOffset">With -1 the partition leader chooses it, and an existing state stays.</param>
    Task<ErrorCode> InitializeAsync(ShareKey key, int stateEpoch, long startOffset);

    /// <summary>Discards one record. Errors: FENCED_STATE_EPOCH; INVALID_REQUEST if the queue has not reached the record.</summary>
    Task<ErrorCode> SkipAsync(ShareKey key, int stateEpoch, long offset);

    /// <summary>
    /// Reads the state for a partition leader, and fences earlier leaders. Errors: FENCED_LEADER_EPOCH; INVALID_REQUEST if there is no
    /// state.
    /// </summary>
    Task<(ErrorCode Error, ShareState State)> ReadAsync(ShareKey key, int leaderEpoch);

    /// <summary>Merges a change into the stored state; safe to retry. Errors: those of <c>ReadAsync</c>, and FENCED_STATE_EPOCH.</summary>
    Task<ErrorCode> WriteAsync(ShareKey key, ShareState change);

    /// <summary>Reads a share partition's state without its ranges; <see cref="ShareState.None"/> if no state exists.</summary>
    /// <param name="wantsOutline">Its notes get a <see cref="QueueOutline"/>, unless the coordinator is Kafka.</param>
    Task<(ErrorCode Error, ShareState State)> SummarizeAsync(ShareKey key, bool wantsOutline = false);

    Task<ErrorCode> DeleteAsync(ShareKey key);
}
