using LogCluster.Core;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Shipping;
using LogCluster.Messaging.Store;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.Messaging.Exchanges;

/// <summary>
/// The due messages for one target topic, in order, as the source of a <see cref="Shipper"/>. That runs as long as the outbox has messages.
/// A shipment is always the first messages, so the state stores only their number and how they are partitioned. Used inside turns only.
/// </summary>
internal sealed class Outbox(ExchangeContext exchange, Outboxes all, ExchangeState.Outbox stored, ExchangeServices services)
    : IShipmentSource
{
    /// <summary>The messages, under the key (serial, 0).</summary>
    private readonly SortedTree _queue = exchange.Store.Tree($">{stored.Topic}");
    private Shipper? _shipper;

    /// <summary>The messages of the current shipment.</summary>
    private List<Delivery> _deliveries = [];
    private DeliveryTarget? _target;
    private long _targetImageOffset = -1;
    private int _shipmentCount;

    public ExchangeState.Outbox Stored => stored;

    public IEnumerable<ExchangeMessage> Messages => _queue.All().Select(entry => ExchangeMessages.Decode(entry.Value));

    public bool IsClosed => all.Steps.IsClosed;

    public string Topic => stored.Topic;

    public bool IsEmpty => stored.Count == 0;

    public string? WaitReason { get; private set; }

    private static int ShipmentBytesMax => Knob.Of(1 << 20, min: 128);

    private IEnumerable<Delivery> Deliveries => _queue.All().Select(DeliveryOf);

    public void Add(byte[] message)
    {
        _queue.Put(new(exchange.State.NextSerial++, 0), message);
        stored.Count++;
        if (stored.Count == 1)
            StartShipping();
    }

    public void StartShipping()
    {
        _shipper ??= new(this, services.Producer, exchange.Rules.Shipping, services.Time);
        all.Steps.Watch(_shipper.ShipAllAsync());
    }

    public Task<bool> RunAndReplicateAsync(Action step) => all.Steps.RunAndReplicateAsync(step);

    public Shipment? Resume()
    {
        if (stored.InFlight is not { } shipment)
            return null;
        _deliveries = [.. Deliveries.Take(shipment.Count)];
        var records = _deliveries.ToLookup(PartitionOf, delivery => delivery.Record);
        return new(
            shipment.TopicId,
            shipment.Batches.ConvertAll(one => new OutgoingBatch(one.Partition, [.. records[one.Partition]], one.ProducerId, one.Sequence)),
            shipment.ImageOffset
        );
    }

    /// <summary>
    /// Takes the first messages that the target treats alike. If it accepts them, they are the next shipment. If it would refuse them, they
    /// become dead letters without an attempt, so they take no others with them. Without a dead-letter topic the whole outbox waits.
    /// </summary>
    public Shipment? Plan()
    {
        var image = services.Image;
        if (_targetImageOffset != image.NextOffset)
            _target = DeliveryTarget.Find(Topic, image, services.Config);
        _targetImageOffset = image.NextOffset;
        var refusal = RefusalOf(Deliveries.First());
        WaitReason = all.CanDeadLetter(Topic) ? null : refusal;
        // Many outboxes may make dead letters in one turn. Those that find it full go on in the next one.
        if (WaitReason is not null || (refusal is not null && exchange.Store.UncommittedBytes >= 8 * ExchangeContext.TurnBytes))
            return null;

        _deliveries = [];
        var room = Math.Min(ShipmentBytesMax, _target?.BatchBytesMax ?? int.MaxValue);
        foreach (var delivery in Deliveries)
        {
            room -= delivery.Record.SizeBytesMax;
            if (_deliveries.Count > 0 && (room < 0 || RefusalOf(delivery) != refusal))
                break;
            _deliveries.Add(delivery);
        }

        if (refusal is not null)
        {
            DeadLetter(_deliveries, refusal);
            RemoveDeliveries();
            return null;
        }

        var topic = _target!.Topic;
        stored.InFlight = new()
        {
            TopicId = topic.Id,
            ImageOffset = image.NextOffset,
            PartitionCount = topic.Partitions.Count,
            KeylessPartition = (_shipmentCount++ & int.MaxValue) % topic.Partitions.Count,
            Count = _deliveries.Count,
        };
        var batches = _deliveries.GroupBy(PartitionOf, delivery => delivery.Record);
        return new(topic.Id, [.. batches.Select(records => new OutgoingBatch(records.Key, [.. records]))], image.NextOffset);
    }

    public void Store(Shipment? shipment)
    {
        Invariant.Check(stored.InFlight?.Count == _deliveries.Count);
        exchange.MustCommit = true;
        if (shipment is null)
            stored.InFlight = null;
        else
            stored.InFlight!.Batches = shipment.Batches.ConvertAll(batch => new ExchangeState.Batch
            {
                Partition = batch.Partition,
                ProducerId = batch.ProducerId,
                Sequence = batch.Sequence,
            });
    }

    public void OnError(OutgoingBatch batch, ErrorCode error) => WaitReason = $"answers {error} for partition {batch.Partition}";

    public bool TryTakeBack(OutgoingBatch batch)
    {
        if (!all.CanDeadLetter(Topic))
            return false;
        DeadLetter(_deliveries.Where(delivery => PartitionOf(delivery) == batch.Partition), WaitReason!);
        return true;
    }

    public void Complete()
    {
        exchange.OnDelivered(_deliveries.Count, _deliveries[0].Message.DueMs);
        RemoveDeliveries();
    }

    private string? RefusalOf(Delivery delivery) => _target is null ? "does not exist" : _target.RefusalOf(delivery.Record);

    /// <summary>Depends only on the stored shipment, so that a new leader makes the same batches.</summary>
    private int PartitionOf(Delivery delivery) =>
        delivery.Message.Key is { } key ? Partitioner.ForKey(key.Span, stored.InFlight!.PartitionCount)
        : delivery.Message.IsCopy ? (int)(delivery.Message.Offset % stored.InFlight!.PartitionCount)
        : stored.InFlight!.KeylessPartition;

    private void DeadLetter(IEnumerable<Delivery> deliveries, string refusal)
    {
        foreach (var delivery in deliveries)
            _ = all.TryDeadLetter(delivery.Message, Topic, $"its target {refusal}");
    }

    private void RemoveDeliveries()
    {
        Invariant.Check(_deliveries.Count <= stored.Count);
        _queue.TrimThrough(_deliveries[^1].Key);
        exchange.MustCommit = true;
        stored.Count -= _deliveries.Count;
        stored.InFlight = null;
        _deliveries = [];
        WaitReason = null;
    }

    private Delivery DeliveryOf(StoreEntry entry)
    {
        var message = ExchangeMessages.Decode(entry.Value);
        var headers = message.Headers.ConvertAll(header => new RecordHeader(header.Name, header.Value));
        var origin = message.IsCopy ? new(exchange.Source!.Topic, exchange.Id.Partition) : exchange.Id;
        headers.Add(RecordHeader.OfText(QueueHeaders.Origin, new ExchangeHop(origin, message.Offset, Topic).ToString()));
        return new(entry.Key, message, new(message.Key, message.Value, headers, message.IsCopy ? message.TimestampMs : null));
    }

    /// <summary>A message of the outbox, with the record that its target gets.</summary>
    private sealed record Delivery(StoreKey Key, ExchangeMessage Message, OutgoingRecord Record);
}
