using System.Runtime.ExceptionServices;
using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core;
using LogCluster.Messaging.Shipping;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Forwarding;

/// <summary>
/// The letters of a <see cref="Forwarder"/> for one partition of one queue, as the source of a <see cref="Shipper"/>. A queue in memory
/// cannot recognise a repeated batch, so it gets its letters like any publish. A deleted queue counts as having taken them.
/// </summary>
internal sealed class Lane(OwnerNotes.StoredLane state, Forwarder forwarder, ForwardServices services) : IShipmentSource
{
    private static int LaneBatchBytes => Knob.Of(256 << 10);

    /// <summary>Other queues wait while a batch is built.</summary>
    private static int LaneBatchLetters => Knob.Of(256);

    private Shipper? _shipper;
    private bool _isRunning;
    private long _chargedBytes;

    public OwnerNotes.StoredLane State => state;

    public bool IsClosed => forwarder.IsClosed;

    public bool IsEmpty => state.Offsets.Count == 0;

    public bool IsIdle => IsEmpty && !_isRunning;

    public string Topic => Target?.FindInlet(Node.Image)?.Name ?? "";

    /// <summary>Rights and quotas have counted when the letters were routed.</summary>
    public Sender? Owner => null;

    public string? WaitReason { get; private set; }

    private AmqpContext Node => services.Node;

    private AmqpQueue? Target => services.Topology.FindQueue(state.Queue);

    /// <summary>Begins to ship, unless it does or has nothing.</summary>
    public void Start()
    {
        if (_isRunning || IsEmpty)
            return;
        _isRunning = true;
        Node.Spawn(RunAsync);
    }

    public Task<bool> RunAndReplicateAsync(Action step) =>
        forwarder.RunAndStoreAsync(() =>
        {
            step();
            _isRunning = !IsEmpty;
        });

    public Shipment? Resume()
    {
        if (!Node.Rules.RepeatsDeadLetters)
            RemoveFirst(state.SentCount);
        if (state.SentCount == 0 || !Node.Rules.RepeatsDeadLettersIdempotently || Target is not { } target)
            return null;
        var messages = forwarder.Compose(state.Offsets[..state.SentCount]).Select(one => one.Message).OfType<AmqpMessage>().ToList();
        // If the log has lost one, the target would not recognise the rest.
        return messages.Count == state.SentCount ? ShipmentOf(messages, target, state.TopicId) : null;
    }

    public Shipment? Plan(int recordsMax)
    {
        var target = Target;
        var topic = target?.FindInlet(Node.Image);
        WaitReason =
            target is null ? null
            : topic is null ? "its topic is not known"
            : Node.Budgets.Queues.FreeBytes <= 0 && forwarder.Memory.Bytes > 0 ? "memory is short"
            : null;
        return WaitReason is null && NextBatch(target, recordsMax) is [_, ..] messages ? ShipmentOf(messages, target!, topic!.Id) : null;
    }

    public void Store(Shipment? shipment)
    {
        var batch = shipment?.Batches.Single();
        state.SentCount = batch?.Records.Count ?? 0;
        state.TopicId = shipment?.TopicId ?? default;
        state.ProducerId = batch?.ProducerId ?? 0;
        state.Sequence = batch?.Sequence ?? 0;
        var bytes = 2L * (batch?.Records.Sum(record => record.SizeBytesMax) ?? 0);
        forwarder.Memory.Set(forwarder.Memory.Bytes + bytes - _chargedBytes);
        _chargedBytes = bytes;
    }

    public void OnError(OutgoingBatch batch, ErrorCode error)
    {
        if (!error.IsRetriable() && (batch.Records.Count == 1 || !error.RefusesRecords()))
            forwarder.Wait(WaitReason = $"the topic {Topic} refuses records with {error}");
    }

    public void Complete(IReadOnlyList<OutgoingBatch> refused) => RemoveFirst(refused.Count == 0 ? state.SentCount : 0);

    private async Task RunAsync()
    {
        var shipping = Node.Queues.Services;
        try
        {
            await (
                Target is { IsInMemory: true } target
                    ? WriteAllAsync(target)
                    : (_shipper ??= new(this, shipping.Producer, shipping.Rules.Shipping, Node.Time)).ShipAllAsync()
            );
        }
        catch (Exception e)
        {
            // This ends the owner, and the next one resumes the lane.
            await forwarder.RunAndStoreAsync(() => ExceptionDispatchInfo.Throw(e));
        }
    }

    private async Task WriteAllAsync(AmqpQueue target)
    {
        List<AmqpMessage> batch = [];
        while (await RunAndReplicateAsync(Step) && batch.Count > 0)
        {
            var written = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            for (var i = 0; i < batch.Count; i++)
                services.Writers.Forward(batch[i], [target], onDone: i == batch.Count - 1 ? written.SetResult : () => { });
            await written.Task;
        }

        void Step()
        {
            RemoveFirst(batch.Count);
            batch = NextBatch(Target, int.MaxValue);
        }
    }

    /// <summary>The first letters; none only if the lane is then empty. It drops those that cannot go anywhere.</summary>
    private List<AmqpMessage> NextBatch(AmqpQueue? target, int countMax)
    {
        if (target is null)
            RemoveFirst(state.Offsets.Count);
        List<AmqpMessage> batch = [];
        var room = Math.Min(LaneBatchBytes, Node.Budgets.Queues.FreeBytes / 16);
        foreach (var (_, message) in forwarder.Compose([.. state.Offsets]))
        {
            room -= message?.Bytes.Length ?? 0;
            if (batch.Count > 0 && (room < 0 || message is null || batch.Count == Math.Min(countMax, LaneBatchLetters)))
                break;
            if (message is { } found)
                batch.Add(found);
            else
                RemoveFirst(1);
        }

        return batch;
    }

    private void RemoveFirst(int count)
    {
        state.Offsets[..count].ForEach(forwarder.OnLeft);
        state.Offsets.RemoveRange(0, count);
        Store(null);
    }

    private Shipment ShipmentOf(List<AmqpMessage> messages, AmqpQueue target, Uuid topicId) =>
        new(
            topicId,
            [
                new(
                    state.Partition,
                    [
                        .. messages.Zip(state.Offsets, (message, offset) =>
                            MessageRecords.ToRecord(message, target, Node.Runtime.WallClockMs, forwarder.OriginOf(offset))
                        ),
                    ],
                    state.ProducerId,
                    state.Sequence
                ),
            ],
            target.Record.MetadataOffset
        );
}
