using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// Stores a temporary queue, which does not survive a restart. Messages stay in the window while they are few; the rest go to the
/// <see cref="Spill"/> as the window's backlog. It uses no more of the memory budget than it leaves free, so a stuck consumer cannot starve
/// other queues.
/// </summary>
internal sealed class MemoryStore : IQueueStore, IQueueObserver
{
    /// <summary>The peak message count above which an empty queue trims its collections.</summary>
    private const int KeptCapacity = 4_096;

    /// <summary>The size up to which a queue stays in memory, as long as its budget has room.</summary>
    private const int SmallQueueBytes = 64 << 10;

    /// <summary>The number of open messages that is admitted even when memory is short.</summary>
    private const int OpenCountMin = 16;

    private const int RereadAfterMs = 1_000;

    private static int ContentBytesMax => Knob.Of(64 << 20);

    private static int MessagesPerFill => Knob.Of(256);

    private readonly AmqpQueue _queue;
    private readonly TopologyCache _topology;
    private readonly AmqpContext _node;
    private readonly MemoryCharge _memory;
    private readonly DeliveryWindow _window;
    private readonly Spill _spill;

    /// <summary>The open records whose pooled memory must be released.</summary>
    private readonly HashSet<MemoryRecord> _pooled = [];
    private readonly Dictionary<NodeId, (Uuid Writer, long Sequence, int TakenCount)> _lastBatches = [];
    private QueueDeclaration _declaration;
    private long _topologyVersion = -1;
    private int _peakCount;
    private bool _isClosed;
    private long _rereadAtMs = long.MinValue;

    public MemoryStore(AmqpQueue queue, TopologyCache topology, AmqpContext node)
    {
        (_queue, _topology, _node, _declaration) = (queue, topology, node, queue.Options.Declaration);
        var user = Caller.TryParse(queue.Record.Owner)?.Principal;
        (_memory, _spill) = (new(node.Budgets.AmqpTemporary.ShareOf(user)), new(node, user));
        _window = new(ShareState.None with { StartOffset = 0 }, null, QueueSettings.Of(_declaration), node.Queues.Services.Rules, this);
        LeaderEpoch = node.NextRandom();
    }

    public bool IsClosed => false;

    public long EndOffset { get; private set; }

    public bool HadLeader => false;

    public bool IsFull { get; private set; }

    /// <summary>A random epoch, because a store that replaces a failed store restarts its offsets at 0.</summary>
    public int LeaderEpoch { get; }

    /// <summary>Whether the spill has messages that the window has not admitted.</summary>
    private bool HasBacklog => _window.NextOffset < EndOffset;

    public Task<bool> OpenAsync(Action wake) => Task.FromResult(true);

    public long CountReady(DeliveryWindow window) => window.ReadyCount;

    public double MeanBytesFrom(long offset) => _spill.MeanBytes;

    public T Drive<T>(Func<DeliveryWindow, T> commands)
    {
        if (_topology.Version != _topologyVersion)
            FollowOptions();
        _window.Advance(_node.MonotonicMs, _node.Clock.DeliveryMs, (0, EndOffset));
        var result = commands(_window);
        Charge();
        return result;
    }

    public bool Fill(DeliveryWindow window, FillRequest request)
    {
        try
        {
            if (!HasBacklog)
                return false;
            var hasMore = AdmitSpilled(request.Count);
            return (request.Measures && SurveySpilled()) || hasMore;
        }
        catch (IOException)
        {
            _rereadAtMs = _node.MonotonicMs + RereadAfterMs;
            return false;
        }
    }

    public List<AmqpMessage?> Read(List<OpenRecord> records)
    {
        var messages = new List<AmqpMessage?>(records.Count);
        try
        {
            // A browser only describes its records.
            records.ForEach(record => messages.Add(MessageOf(_window.Find(record.Offset) ?? record)));
        }
        catch (IOException)
        {
            // The others go back to the queue, and are read again later.
        }

        return messages;
    }

    public IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets)
    {
        foreach (var offset in offsets)
        {
            var message = MessageOf(_window.Find(offset));
            try
            {
                yield return (offset, message);
            }
            finally
            {
                message?.Release();
            }
        }
    }

    public long Scan(DeliveryWindow window, long offset, Func<OpenRecord, MessageProperties, bool> visit)
    {
        var (endOffset, bytesLeft) = (Math.Min(EndOffset, offset + MessagesPerFill), 2 * SmallQueueBytes);
        for (var continues = true; continues && offset < endOffset && bytesLeft > 0; offset++)
        {
            if (!window.IsPending(offset))
                continue;
            var record = new OpenRecord(
                offset,
                SourceBatch.None,
                window.HasReached(offset) ? window.Find(offset)!.Facts : SpilledFactsOf(offset)
            );
            if (MessageOf(window.Find(offset) ?? record) is not { } message)
                continue;
            continues = visit(record, message.Properties);
            bytesLeft -= message.Bytes.Length;
            message.Release();
        }

        return offset;
    }

    public int Append(List<ReadOnlyMemory<byte>> contents)
    {
        var count = contents.TakeWhile(bytes => TryAppend(new(bytes))).Count();
        IsFull = count < contents.Count;
        return count;
    }

    public int Append(NodeId from, QueueAppend batch)
    {
        var last = _lastBatches.GetValueOrDefault(from);
        if (batch.Writer != last.Writer || batch.Sequence > last.Sequence)
            _lastBatches[from] = last = (batch.Writer, batch.Sequence, Append(batch.Contents));
        return last.TakenCount;
    }

    public bool IsSame(long offset, int leaderEpoch) => leaderEpoch == LeaderEpoch && offset < EndOffset;

    public Task<bool> StoreAsync()
    {
        _ = _window.TakeChanges(new());
        return Task.FromResult(true);
    }

    public long Maintain()
    {
        if (_window.OpenCount == 0 && _peakCount > KeptCapacity)
        {
            _window.TrimExcess();
            _peakCount = 0;
        }

        _spill.DeleteDone(_window);
        Charge();
        return Math.Min(_window.NextDueMs, _rereadAtMs > _node.MonotonicMs ? _rereadAtMs : long.MaxValue);
    }

    public void ApplyHandover(MarksHandover handover) { }

    public MarksHandover? Close()
    {
        _isClosed = true;
        _pooled.ToList().ForEach(record => record.ReleaseContent());
        _spill.DeleteAll();
        Charge();
        return null;
    }

    // The metrics of share groups do not count temporary queues.
    void IQueueObserver.OnAccepted(int count) { }

    void IQueueObserver.OnDead(DeathReason reason, bool hasDeadLetter) { }

    void IQueueObserver.OnLost(LossReason reason, long count) { }

    /// <summary>Reads the facts of a spilled message. They have no checksum, so the priority is clamped.</summary>
    private MessageFacts SpilledFactsOf(long offset)
    {
        var facts = _spill.FactsOf(offset);
        return facts with { Priority = (byte)Math.Min(facts.Priority, _window.Settings.Scan.PriorityMax) };
    }

    private AmqpMessage? MessageOf(OpenRecord? record) =>
        record is null || _isClosed
            ? null
            : (record as MemoryRecord)?.Message.Retain()
                ?? (_spill.Read(record.Offset) is { } bytes ? new AmqpMessage(bytes) : (AmqpMessage?)null);

    /// <summary>
    /// Admits spilled messages to the window if fewer than the wanted number are available. Returns true if another call would admit more.
    /// </summary>
    private bool AdmitSpilled(int wantedCount)
    {
        if (!MayAdmit() || _window.AvailableCount >= wantedCount)
            return false;
        for (var i = 0; i < MessagesPerFill && MayAdmit(); i++)
            Admit(new(_window.NextOffset, SourceBatch.None, SpilledFactsOf(_window.NextOffset)));
        _ = _window.AdvanceHead();
        Charge();
        return MayAdmit() && _window.AvailableCount < wantedCount;

        bool MayAdmit() =>
            HasBacklog && (_window.OpenCount < OpenCountMin || _window.IsOvertaken || _window.SizeBytes <= _memory.Budget.FreeBytes);
    }

    /// <summary>Counts part of the spilled backlog towards the length limit. Returns true if another call would count more.</summary>
    private bool SurveySpilled()
    {
        for (var i = 0; i < MessagesPerFill; i++)
        {
            if (_window.NextSurvey(EndOffset, counts: true) is not { } survey)
                return false;
            if (_window.HasReached(survey.EndOffset))
                survey.SkipTo(survey.EndOffset + 1);
            else
                survey.Add(survey.EndOffset, SpilledFactsOf(survey.EndOffset));
        }

        return true;
    }

    private void FollowOptions()
    {
        _topologyVersion = _topology.Version;
        if (_topology.OptionsOf(_queue.Id)?.Declaration is { } declaration && declaration != _declaration)
            (_declaration, _window.Settings) = (declaration, QueueSettings.Of(declaration));
    }

    private bool TryAppend(AmqpMessage message)
    {
        var facts = ((MessageFormat)_declaration.Format).FactsOf(message.Properties, _node.Clock.TimestampOf(_node.Clock.DeliveryMs));
        facts = facts with
        {
            BodyBytes = message.Body.Length,
            SizeBytes = message.Bytes.Length,
            Priority = (byte)Math.Min(facts.Priority, _window.Settings.Scan.PriorityMax),
        };
        var priorities = _window.NextSurvey(EndOffset + 1, counts: false);
        var maySpill = priorities is null ? _memory.Budget.FreeBytes > 0 : HasRoom(0);
        if (!PrefersMemory(message) && maySpill && _spill.TryAppend(EndOffset, facts, message.Bytes.Span))
        {
            priorities?.Add(EndOffset, facts);
        }
        else if (!HasBacklog && HasRoom(message.MemoryBytes))
        {
            var record = new MemoryRecord(EndOffset, facts, message.Retain(), _pooled);
            if (BodyPool.IsPooled(message.Bytes))
                _pooled.Add(record);
            priorities?.Add(EndOffset, facts);
            Admit(record);
        }
        else
        {
            return false;
        }

        EndOffset++;
        Charge();
        return true;
    }

    /// <summary>
    /// Returns whether to keep a message in memory. Half of the budget is left for spilled messages' records and nearly empty queues.
    /// </summary>
    private bool PrefersMemory(AmqpMessage message) =>
        _spill.IsEmpty
        && HasRoom(message.MemoryBytes)
        && _memory.Bytes + message.MemoryBytes is var bytes
        && bytes <= ContentBytesMax
        && bytes <= Math.Max(SmallQueueBytes, _node.Budgets.AmqpTemporary.FreeBytes - (_memory.Budget.LimitBytes / 2));

    private bool HasRoom(int bytes) => _memory.Bytes + bytes <= _memory.Budget.FreeBytes;

    private void Admit(OpenRecord record)
    {
        _window.Admit(record);
        _peakCount = Math.Max(_peakCount, _window.OpenCount);
    }

    private void Charge() => _memory.Set(_isClosed ? 0 : _window.ContentBytes + _window.SizeBytes + _spill.MemoryBytes);

    private sealed class MemoryRecord(long offset, MessageFacts facts, AmqpMessage message, HashSet<MemoryRecord> pooled)
        : OpenRecord(offset, SourceBatch.None, facts)
    {
        public AmqpMessage Message => message;

        public override int ResidentBytes => Facts.SizeBytes;

        public override void ReleaseContent()
        {
            if (pooled.Count > 0)
                pooled.Remove(this);
            message.Release();
        }
    }
}
