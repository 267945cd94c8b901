using LogCluster.Records;

namespace LogCluster.Simulation.Checks;

/// <summary>Checks the bytes of a fetch response: whole, valid batches without gaps, which match the history of the partition.</summary>
public static class FetchedRecords
{
    /// <summary>Returns the next offset to fetch.</summary>
    public static long Check(
        ClusterHistory cluster,
        PartitionHistory partition,
        ReadOnlySpan<byte> bytes,
        long fetchOffset,
        long highWatermark,
        KnownState sent,
        ProducerOrder? order = null
    )
    {
        var next = fetchOffset;
        var epoch = -1;
        var batches = new RecordBatchEnumerator(bytes);
        while (batches.MoveNext())
        {
            var header = batches.Current.Header;
            // A broker skips the empty batch at the start of a recreated topic if records follow.
            if (next == fetchOffset && header.BaseOffset > next && partition.IsRecreated)
                partition.OnInheritedOffsets(fromOffset: 0, header.BaseOffset);
            else if (next == fetchOffset ? header.BaseOffset > next || header.LastOffset < next : header.BaseOffset != next)
                throw cluster.Fail(
                    $"{partition}: a fetch from {fetchOffset} has a batch {header.BaseOffset}-{header.LastOffset} where offset "
                        + $"{next} is next"
                );
            if (!batches.Current.IsCrcValid())
                throw cluster.Fail($"{partition}: the batch at {header.BaseOffset} has a wrong checksum");
            if (header.LastOffset >= highWatermark)
                throw cluster.Fail(
                    $"{partition}: the batch {header.BaseOffset}-{header.LastOffset} is above the high watermark {highWatermark}"
                );
            if (header.LeaderEpoch.Value < epoch)
                throw cluster.Fail(
                    $"{partition}: the batch at {header.BaseOffset} has leader epoch {header.LeaderEpoch}, the one before has {epoch}"
                );
            epoch = header.LeaderEpoch.Value;
            if (header is { RecordCount: 0, LeaderEpoch.Value: 0 })
            {
                partition.OnInheritedOffsets(header.BaseOffset, header.NextOffset);
            }
            else
            {
                order?.OnBatch(header);
                CheckRecords(cluster, partition, batches.Current, sent, order);
            }

            next = header.NextOffset;
        }

        if (next != fetchOffset)
            cluster.Trace($"read {partition} {fetchOffset} to {next} of {highWatermark} in epoch {epoch}");
        return batches.Status == BatchReadStatus.Complete
            ? next
            : throw cluster.Fail(
                $"{partition}: a fetch from {fetchOffset} ends in {batches.Status} after {batches.Position} of {bytes.Length} bytes"
            );
    }

    private static void CheckRecords(
        ClusterHistory cluster,
        PartitionHistory partition,
        in RecordBatchView batch,
        KnownState sent,
        ProducerOrder? order
    )
    {
        var offset = batch.BaseOffset;
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            var record = records.Current;
            if (record.Offset != offset || !RecordStamp.TryRead(record.Value.Span, out var stamp))
                throw cluster.Fail($"{partition}: the record at {offset} has a value that no producer sent");
            partition.OnRead(offset, stamp, record.TimestampMs, batch.Header.LeaderEpoch.Value, sent);
            order?.OnRecord(stamp);
            offset++;
        }

        if (records.Fault != RecordFault.None || offset != batch.Header.NextOffset)
            throw cluster.Fail($"{partition}: the batch at {batch.BaseOffset} is damaged at {offset}: {records.Fault}");
    }
}

/// <summary>
/// Checks one pass through a partition: the sequence numbers of each idempotent producer have no gaps, and its records are in the order in
/// which it sent them. Each pass needs a new instance.
/// </summary>
public sealed class ProducerOrder(ClusterHistory cluster, PartitionHistory partition)
{
    private readonly Dictionary<(long ProducerId, short Epoch), (int LastSequence, long LastRecordId)> _last = [];
    private (long ProducerId, short Epoch) _current = (-1, -1);

    public void OnBatch(in RecordBatchHeader header)
    {
        _current = (header.ProducerId, header.ProducerEpoch);
        if (!header.HasProducerId)
            return;
        var known = _last.TryGetValue(_current, out var last);
        if (known && header.BaseSequence != ProducerSequence.Add(last.LastSequence, 1))
            throw cluster.Fail(
                $"{partition}: producer {header.ProducerId} has sequence {header.BaseSequence} at {header.BaseOffset} after "
                    + $"{last.LastSequence}"
            );
        _last[_current] = (header.LastSequence, known ? last.LastRecordId : 0);
    }

    public void OnRecord(RecordStamp stamp)
    {
        if (_current.ProducerId < 0)
            return;
        var last = _last[_current];
        if (stamp.Id <= last.LastRecordId)
            throw cluster.Fail($"{partition}: record {stamp.Id} of producer {_current.ProducerId} comes after {last.LastRecordId}");
        _last[_current] = last with { LastRecordId = stamp.Id };
    }
}
