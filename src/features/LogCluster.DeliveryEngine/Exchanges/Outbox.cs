using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Queues the due messages for one target topic, in order, for a <see cref="Shipper"/> that runs until the outbox is empty. A shipment
/// always contains the first messages, so the state stores only their count and partitioning. Used inside turns only.
/// <para>
/// A message that the target refuses becomes a dead letter, or else the outbox waits, which keeps the order. Dead letters and RocketMQ
/// messages have no order: a refused one waits in a second outbox for the same topic, its siding. All messages wait while the target's
/// owner lacks a permission.
/// </para>
/// </summary>
internal sealed class Outbox(ExchangeContext exchange, Outboxes all, ExchangeState.Outbox stored, ExchangeServices services)
    : IShipmentSource
{
    /// <summary>The name suffix of a siding, the outbox for rejected messages. No topic name contains this character.</summary>
    public const char SidingMark = '#';

    /// <summary>The memory overhead in bytes per message in a shipment, excluding its content in the shipment and the batch.</summary>
    private const int DeliveryBytes = 600;

    /// <summary>The shipment size that is always allowed without waiting for the memory budget.</summary>
    private const int MemoryBytesMin = 16 << 10;

    private static readonly TimeSpan MemoryPause = TimeSpan.FromMilliseconds(20);

    /// <summary>The buffers leased for large deliveries. Between steps, only the current shipment's buffers remain.</summary>
    private readonly List<ReadOnlyMemory<byte>> _leases = [];

    private Shipper? _shipper;
    private Task _shipping = Task.CompletedTask;

    /// <summary>The messages of the current shipment.</summary>
    private List<Delivery> _deliveries = [];
    private long _chargedBytes;
    private long? _firstDueMs;
    private DeliveryTarget? _target;
    private long _targetImageOffset = -1;
    private int _shipmentCount;

    /// <summary>
    /// The first message and its rejection reason, if the target just rejected it alone although this node's metadata allows it.
    /// </summary>
    private (OutgoingRecord Record, WaitReason Reason)? _refused;

    /// <summary>
    /// Why <see cref="_target"/> cannot accept the first message. Caching the reason avoids retaining or rereading that message.
    /// </summary>
    private (InstructionReader Settings, WaitReason Reason)? _obstacle;

    /// <summary>The bytes of memory that the first message is waiting for; 0 if it is not waiting.</summary>
    private long _awaitedBytes;

    public ExchangeState.Outbox Stored => stored;

    /// <summary>The queued messages, keyed by (serial, 0).</summary>
    public SortedTree Queue { get; } = exchange.Store.Tree(TreeNameOf(stored.Topic));

    public IEnumerable<ExchangeMessage> Messages => Entries().Select(entry => ExchangeMessages.Decode(entry.Value));

    public long FirstDueMs => (_firstDueMs ??= Messages.FirstOrDefault()?.DueMs) ?? long.MaxValue;

    public bool IsClosed => all.Steps.IsClosed;

    public string Topic => stored.Topic.TrimEnd(SidingMark);

    public bool IsSiding => stored.Topic.EndsWith(SidingMark);

    public bool IsEmpty => stored.Count == 0;

    public WaitReason? WaitReason { get; private set; }

    public Sender? Owner => exchange.SenderOf(exchange.Instructions.Owners.GetValueOrDefault(Topic) ?? Caller.TryParse(stored.Owner));

    /// <summary>
    /// Whether the target is the exchange itself; see <see cref="CrossPartitionRecords"/>. A rejected relay blocks no other relay.
    /// </summary>
    private bool IsCrossPartition => Topic == exchange.Id.Topic;

    private static int ShipmentBytesMax => Knob.Of(1 << 20, min: 128);

    private IEnumerable<Delivery> Deliveries => Entries().Select(DeliveryOf);

    public static string TreeNameOf(string topic) => $">{topic}";

    /// <summary>Updates the count after a message is added to <see cref="Queue"/>, and starts shipping if the outbox was empty.</summary>
    public void OnAdded()
    {
        stored.Count++;
        if (stored.Count == 1)
            StartShipping();
    }

    /// <summary>Stores the owner with the messages. Otherwise the owner could bypass permission checks by removing their binding.</summary>
    public void NoteOwner() => stored.Owner = $"{Owner?.Caller}";

    public void StartShipping()
    {
        _shipper ??= new(this, services.Producer, exchange.Rules.Shipping, services.Time);
        _shipping = _shipper.ShipAllAsync();
        all.Steps.Watch(_shipping);
    }

    /// <summary>Waits for the shipper to stop reading the current shipment, and then releases the shipment.</summary>
    public async Task CloseAsync()
    {
        await _shipping.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        _deliveries = [];
        ReleaseUnshipped();
    }

    public async Task<bool> RunAndReplicateAsync(Action step)
    {
        if (_chargedBytes > MemoryBytesMin)
            services.LargeShipments.End(this);
        if (_awaitedBytes > 0)
            await Task.Delay(MemoryPause, services.Time);
        return await all.Steps.RunAndReplicateAsync(() =>
        {
            step();
            ReleaseUnshipped();
            var sizeBytes = _deliveries.Sum(MemoryOf);
            all.Shipments.Set(all.Shipments.Bytes - _chargedBytes + sizeBytes);
            _chargedBytes = sizeBytes;
        });
    }

    public Shipment? Resume()
    {
        if (stored.InFlight is not { } shipment)
            return null;
        FindTarget(services.Image);
        _deliveries = [.. Deliveries.Take(shipment.Count).Select(Fit)];
        var records = _deliveries.ToLookup(PartitionOf, delivery => delivery.Record);
        return new(
            shipment.TopicId,
            shipment.Batches.ConvertAll(one => new OutgoingBatch(one.Partition, [.. records[one.Partition]], one.ProducerId, one.Sequence)),
            shipment.ImageOffset
        );
    }

    /// <summary>
    /// Plans the next shipment from the leading messages that the target accepts. Leading messages that it would reject are dead-lettered
    /// unsent, so they cannot fail other messages. Without a dead-letter topic, the whole outbox waits.
    /// </summary>
    public Shipment? Plan(int recordsMax)
    {
        var image = services.Image;
        FindTarget(image);
        _deliveries = [];
        var owners = services.Producer.Owners;
        if (
            _target is not null
            && owners.FindDenial(Owner, RoutePermissions.PermissionsToDeliver(exchange.Id.Topic, Topic, exchange.Source)) is { } denial
        )
        {
            WaitReason = WaitReasons.TargetDenied(denial);
            return null;
        }

        WaitReason = ReferenceEquals(_obstacle?.Settings, exchange.Instructions) ? _obstacle?.Reason : null;
        var hasWaited = _awaitedBytes > 0;
        if (WaitReason is not null || (hasWaited && !TryAfford(_awaitedBytes)))
            return null;
        var first = Fit(Deliveries.First());
        var hasOtherPlace =
            (all.CanDeadLetter(Topic) && !IsCrossPartition)
            || (
                _target is not null
                && !IsSiding
                && (IsCrossPartition || exchange.Instructions.Settings.IsManaged || IsDeadLetter(first.Message))
            );
        // Without another place it is sent again, because only an attempt shows that such a refusal has ended.
        var refusal = first.Refusal
            ?? (hasOtherPlace && _refused is { } last && last.Record.IsFittedLike(first.Record) ? last.Reason : null);
        WaitReason = hasOtherPlace ? null : refusal ?? _refused?.Reason;
        _obstacle = refusal is null || hasOtherPlace ? null : (exchange.Instructions, refusal);
        // Many outboxes may make dead letters in one turn. Those that find it full continue in the next one.
        if (refusal is not null && (!hasOtherPlace || exchange.Store.UncommittedBytes >= 8 * ExchangeContext.TurnBytes))
            return null;
        if (refusal is null && !hasWaited && !TryAfford(MemoryOf(first)))
            return null;

        _deliveries = [first];
        var memory = Math.Max(MemoryBytesMin, all.ShipmentMemoryBytes) - MemoryOf(first);
        var bytesMax = Math.Min(ShipmentBytesMax, owners.BytesMax(Owner, QuotaKeys.Produce));
        var room = Math.Min(bytesMax, _target?.BatchBytesMax ?? int.MaxValue) - first.Record.SizeBytesMax;
        foreach (var delivery in Deliveries.Take(recordsMax).Skip(1).TakeWhile(next => next.Record.SizeBytesMax <= room).Select(Fit))
        {
            room -= delivery.Record.SizeBytesMax;
            memory -= MemoryOf(delivery);
            if (room < 0 || memory < 0 || delivery.Refusal != refusal)
                break;
            _deliveries.Add(delivery);
        }

        if (refusal is not null)
        {
            _deliveries.ForEach(delivery => SetAside(delivery.Message, refusal));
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
            // The key of a relay selects its partition by murmur2.
            Partitioner = (sbyte)(IsCrossPartition ? UsualPartitioner.Murmur2 : image.PartitionerOf(Topic)),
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

    public void OnError(OutgoingBatch batch, ErrorCode error) =>
        WaitReason = WaitReason.Other($"responds with {error} for partition {batch.Partition}");

    public void Complete(IReadOnlyList<OutgoingBatch> refused)
    {
        var kept =
            refused.Count == 0 ? [] : _deliveries.FindAll(delivery => refused.Any(batch => batch.Partition == PartitionOf(delivery)));
        var reason = WaitReason;
        if (kept.Count < _deliveries.Count)
        {
            if (!IsCrossPartition)
                exchange.OnDelivered(_deliveries.Count - kept.Count, _deliveries[0].Message.DueMs);
            RemoveDeliveries();
            // Their old keys put them before all later messages.
            kept.ForEach(delivery => Queue.Put(delivery.Entry.Key, exchange.Store.Encode(delivery.Message)));
            stored.Count += kept.Count;
        }
        else
        {
            Store(null);
        }

        _refused = kept is [var alone] ? (alone.Record, reason!) : null;
        WaitReason = all.CanDeadLetter(Topic) ? null : _refused?.Reason;
    }

    /// <summary>
    /// Returns whether there is memory to send a message now. A shipment holds memory until delivery, so half of the budget is reserved for
    /// writable targets.
    /// </summary>
    private bool TryAfford(long bytes)
    {
        var memory = exchange.Memory;
        _awaitedBytes = 0;
        if (bytes <= MemoryBytesMin || memory.FreeBytes >= memory.LimitBytes / 2)
            return true;
        if (_target is { IsWritable: false })
            WaitReason = WaitReason.Other("has a partition that is offline, or has too few replicas in sync");
        else if (all.Shipments.Bytes - _chargedBytes < memory.CurrentLimitBytes && services.LargeShipments.TryBegin(this, bytes))
            return true;
        _awaitedBytes = bytes;
        return false;
    }

    private static long MemoryOf(Delivery delivery) => DeliveryBytes + (2L * delivery.Entry.SizeBytes);

    private void ReleaseUnshipped()
    {
        if (_leases.Count == 0)
            return;
        var shipped = _deliveries.Select(delivery => delivery.Entry.Value).ToHashSet();
        _leases.FindAll(lease => !shipped.Contains(lease)).ForEach(BodyPool.Release);
        _leases.RemoveAll(lease => !shipped.Contains(lease));
    }

    private IEnumerable<StoreEntry> Entries()
    {
        exchange.Store.WriteShared();
        return Queue.All();
    }

    private void FindTarget(MetadataImage image)
    {
        if (_targetImageOffset == image.NextOffset)
            return;
        _targetImageOffset = image.NextOffset;
        var hadTarget = _target is not null;
        _target = DeliveryTarget.Find(Topic, image, services.Config);
        // A target that is still missing refuses for the same reason.
        if (hadTarget || _target is not null)
            _obstacle = null;
    }

    private Delivery Fit(Delivery delivery)
    {
        var spareKey = IsDeadLetter(delivery.Message) ? $"{exchange.Id}:{delivery.Entry.Key.High}:{delivery.Message.DueMs}" : null;
        var (record, refusal) = _target?.Fit(delivery.Record, spareKey, exchange.Rules.Shipping) ?? (delivery.Record, WaitReasons.Missing);
        if ((CompressionCodec)delivery.Message.Codec is not CompressionCodec.None and var codec)
            record = _target?.Compress(record, codec) ?? record;
        return delivery with { Record = record, Refusal = refusal };
    }

    private bool IsDeadLetter(ExchangeMessage message) =>
        Topic == exchange.Instructions.Settings.DeadLetterTopic && message.Find(QueueHeaders.DeadTopic) is not null;

    /// <summary>
    /// Returns a delivery's target partition. It depends only on the stored shipment, so a new leader builds the same batches.
    /// </summary>
    private int PartitionOf(Delivery delivery) =>
        exchange.Instructions.Settings.IsManaged ? (delivery.Message.Number(QueueHeaders.Partition) ?? 0) % stored.InFlight!.PartitionCount
        : delivery.Message.Key is { } key
            ? UsualPartitions.Of(key.Span, stored.InFlight!.PartitionCount, (UsualPartitioner)stored.InFlight.Partitioner)
        : delivery.Message.IsCopy ? (int)(delivery.Message.Offset % stored.InFlight!.PartitionCount)
        : stored.InFlight!.KeylessPartition;

    private void SetAside(ExchangeMessage message, WaitReason refusal)
    {
        if (IsCrossPartition && CrossPartitionRecords.TryTakeBack(message))
            all.RelayRefused(message);
        else if (IsCrossPartition || !all.TryDeadLetter(message, Topic, $"its target {refusal}"))
            all.Add(message, Topic + SidingMark);
    }

    private void RemoveDeliveries()
    {
        Invariant.Check(_deliveries.Count <= stored.Count);
        Queue.TrimThrough(_deliveries[^1].Entry.Key);
        exchange.MustCommit = true;
        stored.Count -= _deliveries.Count;
        stored.InFlight = null;
        _deliveries = [];
        _firstDueMs = null;
        _refused = null;
        WaitReason = null;
    }

    private Delivery DeliveryOf(StoreEntry entry)
    {
        if (entry.Value is { } value && BodyPool.IsPooled(value))
        {
            _leases.Add(BodyPool.Retain(value));
            entry = entry with { Value = _leases[^1] };
        }

        var message = ExchangeMessages.Decode(entry.Value);
        var headers = message.Headers.ConvertAll(header => new RecordHeader(header.Name, header.Value));
        var origin =
            message.IsCopy ? new(exchange.Source!.Topic, exchange.Id.Partition)
            : message.IsRelayed() ? new(exchange.Id.Topic, message.RelayedFrom)
            : exchange.Id;
        headers.Add(RecordHeader.OfText(QueueHeaders.Origin, new ExchangeHop(origin, message.Offset, Topic).ToString()));
        return new(entry, message, new(message.Key, message.Value, headers, message.IsCopy ? message.TimestampMs : null));
    }

    /// <summary>An outbox message, with the record to send to its target.</summary>
    private sealed record Delivery(StoreEntry Entry, ExchangeMessage Message, OutgoingRecord Record, WaitReason? Refusal = null);
}
