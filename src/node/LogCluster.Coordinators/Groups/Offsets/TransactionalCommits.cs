using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Decides TxnOffsetCommit (KIP-98). The offsets remain pending until their transaction ends. From version 3, the member's generation is
/// validated (KIP-447). Older producers send no member id, so they are accepted even if the group has members.
/// </summary>
internal static class TransactionalCommits
{
    /// <summary>The first version with the error codes of KIP-848.</summary>
    private const short MemberEpochVersion = 6;

    /// <summary>Validates a transactional offset commit, and writes its pending offsets.</summary>
    /// <param name="refusal">The error from the caller's limit and transaction checks; None if they passed.</param>
    /// <param name="topicIdOf">Resolves a topic name to its id, because the request contains only names.</param>
    /// <param name="unflushed">The transaction, if it is exempt from flushes; otherwise null. The first record names it.</param>
    public static TxnOffsetCommitResponse Decide(
        GroupEntry? entry,
        TxnOffsetCommitRequest request,
        short version,
        ErrorCode refusal,
        Func<string, Uuid> topicIdOf,
        TransactionIdentity? unflushed,
        GroupDecisionBuilder decision
    )
    {
        var commit = new CommitAttempt(
            request.MemberId,
            request.GroupInstanceId,
            request.GenerationIdOrMemberEpoch,
            IsTransactional: true,
            version >= MemberEpochVersion,
            request.Topics.SelectMany(
                topic => topic.Partitions,
                (topic, partition) => (topic.Name, new TopicIdPartition(topicIdOf(topic.Name), partition.PartitionIndex))
            )
        );
        if (refusal == ErrorCode.None)
            refusal = commit.Validate(entry?.Group, decision);
        // Unlike a plain commit, a stale one cannot be dropped here: its transaction would commit records without their offsets.
        var fence = new HoldFence(entry, request.MemberId, decision);
        if (
            refusal == ErrorCode.None
            && request.Topics.Exists(topic =>
                topic.Partitions.Exists(partition => fence.IsStale(new(topic.Name, partition.PartitionIndex), partition.CommittedOffset))
            )
        )
            refusal = ErrorCode.IllegalGeneration;
        return refusal == ErrorCode.None
            ? Respond(request, partition => Commit(request, partition.Topic, partition.Offset, topicIdOf, unflushed, decision))
            : Rejected(request, refusal);
    }

    public static TxnOffsetCommitResponse Rejected(TxnOffsetCommitRequest request, ErrorCode error) => Respond(request, _ => error);

    private static ErrorCode Commit(
        TxnOffsetCommitRequest request,
        string topic,
        TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition partition,
        Func<string, Uuid> topicIdOf,
        TransactionIdentity? unflushed,
        GroupDecisionBuilder decision
    )
    {
        var metadata = partition.CommittedMetadata ?? "";
        if (metadata.Length > decision.Settings.OffsetMetadataLengthMax)
            return ErrorCode.OffsetMetadataTooLarge;
        var offset = new CommittedOffset(
            partition.CommittedOffset,
            new LeaderEpoch(partition.CommittedLeaderEpoch),
            metadata,
            decision.TimestampMs,
            null,
            topicIdOf(topic)
        );
        decision.Write(
            GroupRecords.Offset(request.GroupId, topic, partition.PartitionIndex, offset, decision.RecordCount == 0 ? unflushed : null)
        );
        return ErrorCode.None;
    }

    private static TxnOffsetCommitResponse Respond(
        TxnOffsetCommitRequest request,
        Func<(string Topic, TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition Offset), ErrorCode> errorOf
    ) =>
        new()
        {
            Topics = request.Topics.ConvertAll(topic => new TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic
            {
                Name = topic.Name,
                Partitions = topic.Partitions.ConvertAll(partition => new TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = errorOf((topic.Name, partition)),
                }),
            }),
        };
}
