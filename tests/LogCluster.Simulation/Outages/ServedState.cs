using System.Text;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Simulation.Outages;

/// <summary>
/// Computes what a replica of a compacted log would serve if it became the leader. Replicas compact independently, so their bytes differ,
/// but this state must not.
/// </summary>
public static class ServedState
{
    /// <summary>Returns "key=value" for each key that a read_committed consumer ends up with, and then each open transaction.</summary>
    public static List<string> Of(PartitionLog log)
    {
        var values = new SortedDictionary<string, string>(StringComparer.Ordinal);
        for (var offset = log.LogStartOffset; offset < log.LogEndOffset; )
        {
            var read = log.Read(offset, maxBytes: 1 << 20, committedOnly: true);
            using var slice = read.Slice;
            Invariant.Check(slice is not null);
            var bytes = new byte[slice.Length];
            slice.CopyTo(0, bytes);
            Apply(bytes, new(read.AbortedTransactions?.Select(one => (one.ProducerId, one.FirstOffset))), values);
            offset = read.NextOffset;
        }

        return
        [
            .. values.Select(entry => $"{entry.Key}={entry.Value}"),
            .. log.GetProducers().Where(one => one.TransactionFirstOffset is not null).Select(one => $"open transaction {one.ProducerId}"),
        ];
    }

    private static void Apply(byte[] batches, AbortedBatches aborted, SortedDictionary<string, string> values)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (aborted.Hides(batch) || batch.Header.IsControl)
                continue;
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                var key = Encoding.UTF8.GetString(records.Current.Key.Span);
                if (records.Current.Value.IsNull)
                    values.Remove(key);
                else
                    values[key] = Encoding.UTF8.GetString(records.Current.Value.Span);
            }
        }
    }
}
