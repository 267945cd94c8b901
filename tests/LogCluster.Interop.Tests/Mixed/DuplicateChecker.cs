using Confluent.Kafka;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// Decides whether Apache Kafka, and not LogCluster, caused a duplicate from an idempotent librdkafka producer. Thread-safe.
/// </summary>
/// <remarks>
/// A Kafka node that becomes the leader between two pipelined batches rejects the first batch, and reports a sequence gap for the second.
/// librdkafka then bumps its epoch and resends the unacknowledged records of all partitions, including those that are already in the log.
/// No broker can deduplicate them. A duplicate is therefore attributed to Kafka only if all of the following hold:
/// <list type="number">
/// <item>A Kafka node returned a sequence error while the record was unacknowledged.</item>
/// <item>No other error bumped the epoch while the record was unacknowledged.</item>
/// <item>Each copy has a different producer epoch.</item>
/// </list>
/// </remarks>
/// <param name="programOf">Returns whether the node with the given id currently runs Kafka or LogCluster.</param>
internal sealed class DuplicateChecker(Func<string, NodeProgram> programOf)
{
    private readonly Lock _lock = new();
    private readonly HashSet<int> _unacknowledged = [];
    private readonly HashSet<int> _resentAfterKafkaError = [];
    private readonly HashSet<int> _resentAfterOtherError = [];
    private readonly List<string> _epochBumps = [];

    /// <summary>The errors after which the producer bumped its epoch, for a failure message.</summary>
    public string EpochBumps
    {
        get
        {
            lock (_lock)
                return string.Join("; ", _epochBumps);
        }
    }

    public void OnSent(int record)
    {
        lock (_lock)
            _unacknowledged.Add(record);
    }

    public void OnAcknowledged(int record)
    {
        lock (_lock)
            _unacknowledged.Remove(record);
    }

    /// <summary>Receives a line of the librdkafka <c>eos</c> debug log.</summary>
    public void OnLog(LogMessage line)
    {
        if (line.Facility is not ("ERRSEQ" or "UNKPID"))
            return;

        // Each line starts with the broker thread, as in [thrd:127.0.0.1:9092/1].
        var thread = line.Message[..line.Message.IndexOf(']')];
        var program = programOf(thread[(thread.LastIndexOf('/') + 1)..]);
        var resent = program == NodeProgram.Kafka && line.Facility == "ERRSEQ" ? _resentAfterKafkaError : _resentAfterOtherError;
        lock (_lock)
        {
            _epochBumps.Add($"{program}, with {_unacknowledged.Count} unacknowledged records: {line.Message}");
            resent.UnionWith(_unacknowledged);
        }
    }

    /// <summary>Returns true if a duplicated record meets all three conditions.</summary>
    /// <param name="producerEpochs">The producer epoch of each copy. It is enumerated only if the first two conditions hold.</param>
    public bool IsCausedByKafka(int record, IEnumerable<short> producerEpochs)
    {
        lock (_lock)
        {
            if (!_resentAfterKafkaError.Contains(record) || _resentAfterOtherError.Contains(record))
                return false;
        }

        return producerEpochs.CountBy(epoch => epoch).All(copies => copies.Value == 1);
    }
}
