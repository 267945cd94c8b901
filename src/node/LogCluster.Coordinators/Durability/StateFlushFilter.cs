using LogCluster.Coordinators.Transactions;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Coordinators.Durability;

/// <summary>
/// Selects the coordinator records that durable topics depend on. Each replica decides from the records themselves, so the replication
/// protocol is unchanged. A flush also covers all earlier records of the partition.
/// </summary>
internal abstract record StateFlushFilter(DurableTopics Durable) : IFlushFilter
{
    public bool RequiresFlush(in RecordBatchView batch)
    {
        // A producer may send its offsets before the output that shows whether they depend on a durable topic.
        if (batch.Header.IsTransactional)
            return !Durable.IsEmpty;
        using var records = new RecordReader(batch);
        try
        {
            while (records.MoveNext())
            {
                if (Selects(records.Current.Key.Span.ToArray(), records.Current.Value.Span))
                    return true;
            }

            return false;
        }
        catch (InvalidDataException)
        {
            // The coordinator reports unreadable records. An unnecessary flush is harmless.
            return true;
        }
    }

    /// <summary>Returns whether a record must be durable. The value of a tombstone is empty.</summary>
    protected abstract bool Selects(byte[] key, ReadOnlySpan<byte> value);
}

/// <summary>
/// Selects the committed offsets of durable topics, group generations and member epochs, and the initialization and deletion of share
/// groups.
/// </summary>
internal sealed record OffsetsFlushFilter(DurableTopics Durable) : StateFlushFilter(Durable)
{
    protected override bool Selects(byte[] key, ReadOnlySpan<byte> value) =>
        GroupRecordFrame.ReadKey(key, out _) switch
        {
            OffsetCommitKey offset => Durable.MayContain(offset.Topic),
            // A group that lost this record would accept the commits of a member that it has replaced (KIP-447).
            GroupMetadataKey or ConsumerGroupCurrentMemberAssignmentKey or StreamsGroupCurrentMemberAssignmentKey => !Durable.IsEmpty,
            // A share group that lost this record would initialize its partitions again, and skip their backlog.
            ShareGroupStatePartitionMetadataKey => true,
            ShareGroupMetadataKey => value.IsEmpty,
            _ => false,
        };
}

/// <summary>Selects producer epochs, and the partitions and the outcome of each transaction that may involve a durable topic.</summary>
internal sealed record TransactionFlushFilter(DurableTopics Durable) : StateFlushFilter(Durable)
{
    protected override bool Selects(byte[] key, ReadOnlySpan<byte> value)
    {
        if (value.IsEmpty)
            return key.AsSpan().SequenceEqual(TransactionRecords.Barrier.Key!.Value.Span);
        if (Durable.IsEmpty)
            return false;
        var transaction = VersionPrefix.DecodeRecord<TransactionLogValue>(value.ToArray(), out _);
        // If a completion is lost, the coordinator only sends the markers again.
        if ((TransactionState)transaction.TransactionStatus is TransactionState.CompleteCommit or TransactionState.CompleteAbort)
            return false;
        // A record without partitions assigns an epoch, which must fence the previous producer after a power failure too.
        return transaction.TransactionPartitions is not [_, ..] topics
            || topics.Exists(topic => topic.Topic == SystemTopic.Offsets.Name || Durable.MayReach(topic.Topic));
    }
}

/// <summary>Selects the delivery state of durable topics. Snapshots and updates have the same key fields (KIP-932).</summary>
internal sealed record ShareStateFlushFilter(DurableTopics Durable) : StateFlushFilter(Durable)
{
    protected override bool Selects(byte[] key, ReadOnlySpan<byte> value) =>
        Durable.MayContain(VersionPrefix.DecodeRecord<ShareSnapshotKey>(key, out _).TopicId);
}

/// <summary>
/// Selects the store commits of an exchange with a durable target. An exchange that lost a commit would deliver its messages again.
/// </summary>
internal sealed class ExchangeFlushFilter(DurableTopics durable, string[] targets) : IFlushFilter
{
    public bool RequiresFlush(in RecordBatchView batch) => batch.Header.IsControl && Array.Exists(targets, durable.MayContain);
}
