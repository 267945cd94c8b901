using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// A temporary queue: nothing of it outlasts its process. Its window has its messages while they are few. Further ones go to its
/// <see cref="Spill"/>, and wait there as the window's backlog. It takes no more memory than it leaves free in the node's budget, so one
/// whose consumer is stuck does not crowd out the others.
/// </summary>
internal sealed class MemoryStore : IQueueStore, IQueueObserver
{
    /// <summary>An empty queue frees the room of its collections if it has had more messages.</summary>
    private const int KeptCapacity = 4_096;

    /// <summary>Such a queue needs no file, however full the others have made the memory.</summary>
    private const int SmallQueueBytes = 64 << 10;

    /// <summary>With so few open messages it goes on even when memory is short.</summary>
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
        LeaderEpoch = node.NewNumber();
    }

    public bool IsClosed => false;

    public long EndOffset { get; private set; }

    public bool HadLeader => false;

    /// <summary>At random, because a store that replaces a failed one counts from 0 again.</summary>
    public int LeaderEpoch { get; }

    /// <summary>The spill has messages that the window has not admitted.</summary>
    private bool HasBacklog => _window.NextOffset < EndOffset;

    public Task<bool> OpenAsync(Action wake) => Task.FromResult(true);

    public T Drive<T>(Func<DeliveryWindow, T> commands)
    {
        if (_topology.Version != _topologyVersion)
            FollowOptions();
        _window.Advance(_node.MonotonicMs, _node.Runtime.WallClockMs, (0, EndOffset));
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
            records.ForEach(record => messages.Add(MessageOf(record)));
        }
        catch (IOException)
        {
            // The others go back to the queue, and are read again later.
        }

        return messages;
    }

    public IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets) =>
        offsets.Select(offset => (offset, MessageOf(_window.Find(offset))));

    public int Append(List<ReadOnlyMemory<byte>> contents) => contents.TakeWhile(bytes => TryAppend(new(bytes))).Count();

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
        return _rereadAtMs > _node.MonotonicMs ? _rereadAtMs : long.MaxValue;
    }

    public void ApplyHandover(MarksHandover handover) { }

    public MarksHandover? Close()
    {
        _isClosed = true;
        _spill.DeleteAll();
        Charge();
        return null;
    }

    // The metrics of share groups do not count temporary queues.
    void IQueueObserver.OnAccepted(int count) { }

    void IQueueObserver.OnDead(DeathReason reason, bool hasDeadLetter) { }

    void IQueueObserver.OnLost(LossReason reason, long count) { }

    private AmqpMessage? MessageOf(OpenRecord? record) =>
        record is null || _isClosed ? null : (record as MemoryRecord)?.Message ?? _spill.Read(record.Offset);

    /// <summary>Admits some messages if fewer than so many are available. True if another call would admit more.</summary>
    private bool AdmitSpilled(int wantedCount)
    {
        if (!MayAdmit() || _window.AvailableCount >= wantedCount)
            return false;
        for (var i = 0; i < MessagesPerFill && MayAdmit(); i++)
            Admit(new(_window.NextOffset, SourceBatch.None, _spill.FactsOf(_window.NextOffset)));
        _ = _window.NextAvailable();
        Charge();
        return MayAdmit() && _window.AvailableCount < wantedCount;

        bool MayAdmit() => HasBacklog && (_window.OpenCount < OpenCountMin || _window.SizeBytes <= _memory.Budget.FreeBytes);
    }

    /// <summary>Counts some of the backlog for a limit of the length. True if another call would count more.</summary>
    private bool SurveySpilled()
    {
        for (var i = 0; i < MessagesPerFill; i++)
        {
            if (_window.NextSurvey(EndOffset, counts: true) is not { } survey)
                return false;
            survey.Add(survey.EndOffset, _spill.FactsOf(survey.EndOffset));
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
        var facts = new MessageFacts(_node.Runtime.WallClockMs)
        {
            TtlMs = message.Properties.TtlMs ?? long.MaxValue,
            BodyBytes = message.Body.Length,
            SizeBytes = message.Bytes.Length,
            Priority = (byte)Math.Min(message.Properties.Priority ?? 0, _window.Settings.Scan.PriorityMax),
        };
        // The heap orders only the records of the window, so a queue with priorities admits each at once.
        var isOrdered = _window.Settings.Scan.PriorityMax > 0;
        var maySpill = isOrdered ? HasRoom(0) : _memory.Budget.FreeBytes > 0;
        if (!PrefersMemory(message) && maySpill && _spill.TryAppend(EndOffset, facts, message))
        {
            if (isOrdered)
                Admit(new(EndOffset, SourceBatch.None, facts));
        }
        else if (!HasBacklog && HasRoom(message.MemoryBytes))
        {
            Admit(new MemoryRecord(EndOffset, facts, message));
        }
        else
        {
            return false;
        }

        EndOffset++;
        Charge();
        return true;
    }

    /// <summary>Contents leave half of the budget to the records of spilled messages, and to the queues that are nearly empty.</summary>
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

    private sealed class MemoryRecord(long offset, MessageFacts facts, AmqpMessage message) : OpenRecord(offset, SourceBatch.None, facts)
    {
        public AmqpMessage Message => message;

        public override int ResidentBytes => Facts.SizeBytes;
    }
}
