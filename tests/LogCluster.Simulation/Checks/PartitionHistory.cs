namespace LogCluster.Simulation.Checks;

/// <summary>
/// The known state of a partition's log, from acknowledgements and reads: the record at each offset, and how far the log must reach,
/// normally (<see cref="CertainEnd"/>) and after a power loss (<see cref="DurableEnd"/>). A log has no gaps, so a record at an offset
/// proves that all offsets below it exist. After a power loss, records that were not durable are uncertain until a client reads them again.
/// </summary>
public sealed class PartitionHistory
{
    /// <summary>More records than a run writes to one partition.</summary>
    private const int RecordsMax = 100_000;

    private readonly ClusterHistory _cluster;
    private readonly List<Entry> _entries = [];
    private readonly Dictionary<long, long> _offsetOf = [];
    private int _leaderEpoch = -1;

    /// <summary>The offset of the first entry. A recreated topic may start beyond the gap of an unknown end offset.</summary>
    private long _firstOffset;

    internal PartitionHistory(ClusterHistory cluster, TopicHistory topic, int index)
    {
        _cluster = cluster;
        Topic = topic;
        Index = index;
    }

    public TopicHistory Topic { get; }

    public int Index { get; }

    /// <summary>All offsets below are in the log, unless power was lost since.</summary>
    public long CertainEnd { get; private set; }

    /// <summary>All offsets below are in the log, even after a power loss.</summary>
    public long DurableEnd { get; private set; }

    /// <summary>The highest log start offset that a response had; 0 without retention.</summary>
    public long StartOffset { get; private set; }

    public override string ToString() => $"{Topic.Name}-{Index}";

    private SimulationException Fail(string what) => _cluster.Fail($"{this}: {what}");

    /// <summary>How often records may have been lost.</summary>
    public int LossCount { get; private set; }

    /// <summary>Take it before you send a request, and check the response against it.</summary>
    public KnownState CurrentState() => new(CertainEnd, LossCount);

    /// <summary>Power was lost, or a disk.</summary>
    /// <param name="keptEnd">All records below are still there; -1 if durable records may be gone, too.</param>
    internal void OnLoss(long keptEnd = 0)
    {
        LossCount++;
        if (keptEnd < 0)
            DurableEnd = 0;
        CertainEnd = Math.Max(DurableEnd, Math.Min(keptEnd, CertainEnd));
        for (var i = IndexOf(DurableEnd); i < _entries.Count; i++)
        {
            // Records that no client has read since the previous loss prove nothing: others may have replaced them.
            if (!_entries[i].IsCertain)
                Forget(i);
            else if (_firstOffset + i >= CertainEnd)
                _entries[i] = _entries[i] with { IsCertain = false };
        }
    }

    internal void OnFlushed() => DurableEnd = CertainEnd;

    /// <summary>Leader epochs only grow.</summary>
    public void OnLeaderEpoch(int epoch) => _leaderEpoch = Math.Max(_leaderEpoch, epoch);

    /// <summary>The records of a batch were acknowledged at these offsets.</summary>
    public void OnAcknowledged(
        long baseOffset,
        IReadOnlyList<long> recordIds,
        IReadOnlyList<long>? timestampsMs,
        long appendTimeMs,
        KnownState sent
    )
    {
        var end = baseOffset + recordIds.Count;
        // The log flushes all records when flush.messages of them are unflushed.
        if (Topic.Plan.DurableAfter is { } messages)
            DurableEnd = Math.Max(DurableEnd, end - messages + 1);
        for (var i = 0; i < recordIds.Count; i++)
            Note(baseOffset + i, recordIds[i], timestampsMs?[i] ?? appendTimeMs, Entry.UnknownEpoch, sent);
        _cluster.AcknowledgedRecords += recordIds.Count;
        CertainEnd = Math.Max(CertainEnd, DurableEnd);
        if (sent.LossCount == LossCount)
            CertainEnd = Math.Max(CertainEnd, end);
    }

    /// <summary>Whether an earlier topic had the same name.</summary>
    public bool IsRecreated => _cluster.Topics.Any(other => other.Name == Topic.Name && other.Ordinal < Topic.Ordinal);

    /// <summary>A client read an empty batch. Only a recreated topic has one, below all of its records.</summary>
    public void OnInheritedOffsets(long fromOffset, long endOffset)
    {
        if (fromOffset % int.MaxValue != 0 || !IsRecreated)
            throw Fail($"the batch at {fromOffset} is empty, but is not the start of a recreated topic");
        if (_offsetOf.Values.Any(offset => offset < endOffset))
            throw Fail($"the empty batch below {endOffset} hides a record");
    }

    /// <summary>A client read a record.</summary>
    public void OnRead(long offset, RecordStamp stamp, long timestampMs, int epoch, KnownState sent)
    {
        if (!_cluster.WasSent(stamp) || stamp.Topic != Topic.Ordinal || stamp.Partition != Index)
            throw Fail($"offset {offset} holds {stamp}, which no client sent here");
        Note(offset, stamp.Id, timestampMs, epoch, sent);
        _cluster.RecordsRead++;
        if (sent.LossCount == LossCount)
            CertainEnd = Math.Max(CertainEnd, offset + 1);
    }

    /// <summary>A response had the high watermark. With one replica, that is the log end offset.</summary>
    public void OnEnd(long endOffset, KnownState sent)
    {
        if (sent.LossCount != LossCount)
            return;
        if (endOffset < sent.CertainEnd)
            throw Fail($"the log ends at {endOffset}, but must reach {sent.CertainEnd}");
        CertainEnd = Math.Max(CertainEnd, endOffset);
    }

    public void OnStart(long startOffset)
    {
        if (startOffset > 0 && Topic.Plan.RetentionBytes is null)
            throw Fail($"the log starts at {startOffset}, but no records may have been deleted");
        StartOffset = Math.Max(StartOffset, startOffset);
    }

    /// <summary>The node responded that the offset is out of range.</summary>
    public void OnOutOfRange(long offset, KnownState sent)
    {
        if (sent.LossCount == LossCount && offset <= sent.CertainEnd && Topic.Plan.RetentionBytes is null)
            throw Fail($"offset {offset} is out of range, but the log must reach {sent.CertainEnd}");
    }

    /// <summary>ListOffsets by timestamp returned the first record that is not older; -1 if there is none.</summary>
    public void OnFoundByTime(long wantedMs, long offset, long timestampMs, int epoch, KnownState sent)
    {
        if (sent.LossCount != LossCount)
            return;
        var found = EntryAt(offset);
        if (offset >= 0 && (timestampMs < wantedMs || (found.IsCertain && found.TimestampMs >= 0 && found.TimestampMs != timestampMs)))
            throw Fail($"offset {offset} was found for time {wantedMs} with {timestampMs}, its record has {found.TimestampMs}");
        if (found.IsCertain && found.Epoch >= 0 && epoch >= 0 && found.Epoch != epoch)
            throw Fail($"offset {offset} was found with leader epoch {epoch}, its batch has {found.Epoch}");
        if (Topic.Plan.RetentionBytes is not null)
            return;
        var before = offset >= 0 ? Math.Min(offset, sent.CertainEnd) : sent.CertainEnd;
        for (var i = 0; i < Math.Min(before - _firstOffset, _entries.Count); i++)
        {
            if (_entries[i].IsCertain && _entries[i].TimestampMs >= wantedMs)
                throw Fail($"offset {offset} was found for time {wantedMs}, but {_firstOffset + i} has {_entries[i].TimestampMs}");
        }
    }

    /// <summary>The timestamp of a random record, for a lookup that finds something; null if none is known.</summary>
    public long? AnyTimestampMs(Random random) =>
        _entries.Count > 0 && _entries[random.Next(_entries.Count)].TimestampMs is var timestampMs and >= 0 ? timestampMs : null;

    /// <summary>True if the record was last seen at this offset.</summary>
    public bool Has(long recordId, long offset) => EntryAt(offset).RecordId == recordId;

    private int IndexOf(long offset) => (int)Math.Clamp(offset - _firstOffset, 0, int.MaxValue);

    private Entry EntryAt(long offset) =>
        offset >= _firstOffset && IndexOf(offset) < _entries.Count ? _entries[IndexOf(offset)] : Entry.Unknown;

    private void Note(long offset, long recordId, long timestampMs, int epoch, KnownState sent)
    {
        if (_entries.Count == 0)
            _firstOffset = Math.Max(0, offset - RecordsMax);
        if (offset < _firstOffset)
            throw Fail($"record {recordId} is at offset {offset}, below the gap that ends at {_firstOffset}");
        var known = EntryAt(offset);
        var isCertain = sent.LossCount == LossCount || known.IsCertain || offset < DurableEnd;
        var isSame = known.RecordId == recordId && !(known.Epoch >= 0 && epoch >= 0 && known.Epoch != epoch);
        if (known.RecordId != 0 && !isSame)
        {
            if (known.IsCertain)
                throw Fail(
                    $"offset {offset} holds record {recordId} of leader epoch {epoch}, but held {known.RecordId} of epoch {known.Epoch}"
                );
            if (epoch >= 0 && known.Epoch > epoch)
                throw Fail($"offset {offset} was lost and replaced in leader epoch {epoch}, after {known.Epoch}");
            ForgetUncertainFrom(offset);
            known = Entry.Unknown;
        }

        if (_offsetOf.TryGetValue(recordId, out var other) && other != offset)
        {
            if (_entries[IndexOf(other)].IsCertain)
                throw Fail($"record {recordId} is at offset {other} and again at {offset}");
            ForgetUncertainFrom(other);
        }

        while (_entries.Count <= IndexOf(offset))
            _entries.Add(Entry.Unknown);
        // The record has its old epoch, so it survived, and so did all records before it.
        if (isCertain && known.RecordId != 0 && !known.IsCertain && known.Epoch >= 0 && known.Epoch == epoch)
            MakeCertainBelow(offset);
        // An acknowledgement after a loss may mean the old copy or a new one.
        var knownEpoch = known.IsCertain ? known.Epoch : -1;
        _entries[IndexOf(offset)] = new Entry(
            recordId,
            timestampMs >= 0 ? timestampMs : known.TimestampMs,
            epoch >= 0 ? epoch : knownEpoch,
            isCertain
        );
        _offsetOf[recordId] = offset;
    }

    private void MakeCertainBelow(long offset)
    {
        for (var i = 0; i < IndexOf(offset); i++)
            _entries[i] = _entries[i] with { IsCertain = true };
    }

    /// <summary>The record at this offset is lost, so all uncertain records after it are lost too.</summary>
    private void ForgetUncertainFrom(long offset)
    {
        for (var i = IndexOf(offset); i < _entries.Count; i++)
        {
            if (!_entries[i].IsCertain)
                Forget(i);
        }
    }

    private void Forget(int index)
    {
        _offsetOf.Remove(_entries[index].RecordId);
        _entries[index] = Entry.Unknown;
    }

    /// <param name="IsCertain">A client saw the record since the last power loss, or the record was durable then.</param>
    private readonly record struct Entry(long RecordId, long TimestampMs, int Epoch, bool IsCertain)
    {
        public const int UnknownEpoch = -1;

        public static readonly Entry Unknown = new(0, -1, UnknownEpoch, false);
    }
}

/// <summary>The known state of a partition when a request was sent. The response may show a newer state, but not an older one.</summary>
public readonly record struct KnownState(long CertainEnd, int LossCount);
