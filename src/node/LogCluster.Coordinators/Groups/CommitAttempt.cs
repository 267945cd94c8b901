using LogCluster.Core;

namespace LogCluster.Coordinators.Groups;

/// <summary>The sender and the partitions of an OffsetCommit or a TxnOffsetCommit.</summary>
/// <param name="Epoch">The generation or member epoch; negative for a client that is not a member.</param>
/// <param name="KnowsMemberEpochs">The version of the request has the error codes of KIP-848.</param>
internal sealed record CommitAttempt(
    string MemberId,
    string? InstanceId,
    int Epoch,
    bool IsTransactional,
    bool KnowsMemberEpochs,
    IEnumerable<(string Topic, TopicIdPartition Id)> Partitions
)
{
    public bool IsAnonymous => Epoch < 0 && MemberId.Length == 0 && InstanceId is null;

    /// <summary>
    /// Checks whether the sender may commit offsets. A non-member may commit for a nonexistent group, which creates the group.
    /// </summary>
    public ErrorCode Validate(Group? group, GroupDecisionBuilder decision)
    {
        var error = group?.ValidateCommit(this, decision.Settings) ?? (Epoch < 0 ? ErrorCode.None : ErrorCode.GroupIdNotFound);
        if (error == ErrorCode.UnknownMemberId && IsAnonymous && group!.IsHoldEffective(decision))
            return ErrorCode.None;
        return !KnowsMemberEpochs && error is ErrorCode.GroupIdNotFound or ErrorCode.StaleMemberEpoch ? ErrorCode.IllegalGeneration : error;
    }
}
