using LogCluster.Coordinators.ShareStates;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Messaging.Queues;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// A temporary queue: its window has all its messages, and nothing is stored. It may grow as large as the memory that it leaves free in the
/// node's budget, so one whose consumer is stuck does not crowd out the others.
/// </summary>
internal sealed class MemoryStore : IQueueStore, IQueueObserver
{
    /// <summary>An empty queue frees the room of its collections if it has had more messages.</summary>
    private const int KeptCapacity = 4_096;

    private readonly AmqpQueue _queue;
    private readonly TopologyCopy _topology;
    private readonly AmqpContext _node;
    private readonly MemoryCharge _memory;
    private readonly DeliveryWindow _window;
    private QueueDeclaration _declaration;
    private long _topologyVersion = -1;
    private int _peakCount;
    private bool _isClosed;

    public MemoryStore(AmqpQueue queue, TopologyCopy topology, AmqpContext node)
    {
        (_queue, _topology, _node, _declaration) = (queue, topology, node, queue.Options.Declaration);
        _memory = new(node.Budgets.AmqpTemporary.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal));
        _window = new(ShareState.None with { StartOffset = 0 }, null, QueueSettings.Of(_declaration), node.Queues.Services.Rules, this);
        LeaderEpoch = node.NewNumber();
    }

    public bool IsClosed => false;

    public long EndOffset => _window.NextOffset;

    public bool HadLeader => false;

    /// <summary>At random, because a store that replaces a failed one counts from 0 again.</summary>
    public int LeaderEpoch { get; }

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

    public bool Fill(DeliveryWindow window, FillRequest request) => false;

    public List<AmqpMessage?> Read(List<OpenRecord> records) => records.ConvertAll(MessageOf);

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

        return long.MaxValue;
    }

    public void ApplyHandover(MarksHandover handover) { }

    public MarksHandover? Close()
    {
        _isClosed = true;
        Charge();
        return null;
    }

    // The metrics of share groups do not count temporary queues.
    void IQueueObserver.OnAccepted(int count) { }

    void IQueueObserver.OnDead(DeathReason reason, bool hasDeadLetter) { }

    void IQueueObserver.OnLost(LossReason reason, long count) { }

    private static AmqpMessage? MessageOf(OpenRecord? record) => (record as MemoryRecord)?.Message;

    private void FollowOptions()
    {
        _topologyVersion = _topology.Version;
        if (_topology.OptionsOf(_queue.Id)?.Declaration is { } declaration && declaration != _declaration)
            (_declaration, _window.Settings) = (declaration, QueueSettings.Of(declaration));
    }

    private bool TryAppend(AmqpMessage message)
    {
        if (_memory.Bytes + message.MemoryBytes > _memory.Budget.FreeBytes)
            return false;
        var facts = new MessageFacts(_node.Runtime.WallClockMs)
        {
            TtlMs = message.Properties.TtlMs ?? long.MaxValue,
            BodyBytes = message.Body.Length,
            SizeBytes = message.Bytes.Length,
            Priority = (byte)Math.Min(message.Properties.Priority ?? 0, _window.Settings.Scan.PriorityMax),
        };
        _window.Admit(new MemoryRecord(EndOffset, facts, message));
        _peakCount = Math.Max(_peakCount, _window.OpenCount);
        Charge();
        return true;
    }

    private void Charge() => _memory.Set(_isClosed ? 0 : _window.ContentBytes + _window.SizeBytes);

    private sealed class MemoryRecord(long offset, MessageFacts facts, AmqpMessage message) : OpenRecord(offset, SourceBatch.None, facts)
    {
        public AmqpMessage Message => message;
    }
}
