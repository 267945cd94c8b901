using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Shipping;
using LogCluster.Messaging.Store;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.Messaging.Exchanges;

/// <summary>
/// The due messages for one target topic, in order. It delivers them exactly once, a shipment at a time: <see cref="Advance"/> plans one
/// with a ticket for each partition, the exchange commits that, and <see cref="Send"/> sends it until every partition has confirmed. Not
/// thread-safe.
/// </summary>
internal sealed class Outbox(ExchangeContext exchange, Outboxes all, ExchangeState.Outbox stored, ExchangeServices services)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan StuckPause = TimeSpan.FromSeconds(1);

    /// <summary>(serial, 0) to the message.</summary>
    private readonly SortedTree _queue = exchange.Store.Tree($">{stored.Topic}");
    private readonly Dictionary<TopicIdPartition, int> _sequences = [];

    /// <summary>
    /// Each leader takes a new one. If a power loss has taken tickets from the log, old sequences would drop new records.
    /// </summary>
    private Task<long?>? _producerId;

    private List<Parcel>? _parcels;
    private Task<List<ErrorCode>>? _sending;
    private (long ImageOffset, DeliveryTarget? Target) _known = (-1, null);
    private int _shipmentCount;

    public ExchangeState.Outbox Stored => stored;

    /// <summary>Why the first message waits; null while all goes well.</summary>
    public string? WaitReason { get; private set; }

    public IEnumerable<ExchangeMessage> Messages => _queue.All().Select(entry => ExchangeMessages.Decode(entry.Value));

    private static int ShipmentBytesMax => Knob.Of(1 << 20, min: 128);

    public void Add(byte[] message)
    {
        _queue.Put(new(exchange.State.NextSerial++, 0), message);
        stored.Count++;
    }

    /// <summary>Takes the results of the last attempt, and plans the next shipment. True if there is something to commit.</summary>
    public bool Advance()
    {
        if (_sending is { IsCompleted: false })
            return false;
        var hasChanged = false;
        if (_sending is not null)
            hasChanged = ApplyResults(stored.InFlight!, _sending.GetAwaiter().GetResult());
        _sending = null;
        if (stored is { InFlight: null, Count: > 0 })
            hasChanged |= Plan();
        return hasChanged;
    }

    /// <summary>Call it only when the state is replicated.</summary>
    public void Send()
    {
        if (_sending is not null || stored.InFlight is not { } shipment)
            return;
        _parcels ??= [.. _queue.All().Take(shipment.Count).Select(ParcelOf)];
        _sending = all.WakeAfter(SendAsync(shipment, _parcels.ToLookup(parcel => parcel.PartitionIn(shipment), parcel => parcel.Record)));
    }

    private async Task<List<ErrorCode>> SendAsync(ExchangeState.StoredShipment shipment, ILookup<int, OutgoingRecord> batches)
    {
        var results = await shipment
            .Batches.Select(ticket =>
                services.Producer.SendAsync(
                    new(new(shipment.TopicId, ticket.Partition), ticket.ProducerId, ticket.Sequence),
                    batches[ticket.Partition]
                )
            )
            .InOrderAsync();
        if (results.Find(error => error != ErrorCode.None) is var error and not ErrorCode.None)
            await Task.Delay(error.IsRetriable() ? RetryPause : StuckPause, services.Time);
        return results;
    }

    private bool Plan()
    {
        var image = services.Image;
        if (_known.ImageOffset != image.NextOffset)
            _known = (image.NextOffset, DeliveryTarget.Find(stored.Topic, image, services.Config));
        var (target, parcels) = (_known.Target, new List<Parcel>());
        var room = Math.Min(ShipmentBytesMax, target?.BatchBytesMax ?? int.MaxValue);
        foreach (var parcel in _queue.All().Select(ParcelOf))
        {
            var refusal = target is null ? "does not exist" : target.RefusalOf(parcel.Record);
            room -= parcel.Record.SizeBytesMax;
            if (parcels.Count > 0 && (room < 0 || refusal != WaitReason))
                break;
            WaitReason = refusal;
            if (
                refusal is not null
                && (!all.CanDeadLetter(stored.Topic) || exchange.Store.UncommittedBytes >= 8 * ExchangeContext.TurnBytes)
            )
                return false;
            parcels.Add(parcel);
        }

        if (WaitReason is not null)
        {
            DeadLetter(parcels);
            Remove(parcels);
            return true;
        }

        if (ProducerId() is not { } producerId)
            return false;
        var (id, count) = (target!.Topic.Id, target.Topic.Partitions.Count);
        var shipment = new ExchangeState.StoredShipment
        {
            TopicId = id,
            ImageOffset = image.NextOffset,
            PartitionCount = count,
            KeylessPartition = (_shipmentCount++ & int.MaxValue) % count,
            Count = parcels.Count,
        };
        foreach (var (partition, records) in parcels.CountBy(parcel => parcel.PartitionIn(shipment)))
            shipment.Batches.Add(TicketOf(producerId, new(id, partition), records));
        (stored.InFlight, _parcels) = (shipment, parcels);
        return true;
    }

    private bool ApplyResults(ExchangeState.StoredShipment shipment, List<ErrorCode> results)
    {
        var (image, before) = (services.Image, shipment.Batches);
        if (
            image.NextOffset >= shipment.ImageOffset
            && image.FindTopic(shipment.TopicId) is null
            && results.Exists(error => error != ErrorCode.None)
        )
        {
            stored.InFlight = null;
            return true;
        }

        shipment.Batches =
        [
            .. before
                .Zip(results, (ticket, error) => exchange.Rules.IsShipped(error) ? null : Recover(shipment, ticket, error))
                .OfType<ExchangeState.Batch>(),
        ];
        if (shipment.Batches.Count == 0)
        {
            exchange.OnDelivered(_parcels!.Count, _parcels[0].Message.DueMs);
            Remove(_parcels);
        }

        return !shipment.Batches.SequenceEqual(before);
    }

    /// <summary>The ticket for the next attempt; null if the records have become dead letters.</summary>
    private ExchangeState.Batch? Recover(ExchangeState.StoredShipment shipment, ExchangeState.Batch ticket, ErrorCode error)
    {
        WaitReason = $"answers {error} for partition {ticket.Partition}";
        var parcels = _parcels!.Where(parcel => parcel.PartitionIn(shipment) == ticket.Partition);
        switch (error)
        {
            case ErrorCode.InvalidRecord or ErrorCode.MessageTooLarge or ErrorCode.RecordListTooLarge when all.CanDeadLetter(stored.Topic):
                DeadLetter(parcels);
                _producerId = null;
                return null;
            // The target has lost earlier batches, so it does not have this one either.
            case ErrorCode.OutOfOrderSequenceNumber or ErrorCode.UnknownProducerId or ErrorCode.InvalidProducerEpoch:
                if (ProducerId() == ticket.ProducerId)
                    _producerId = null;
                return ProducerId() is { } fresh ? TicketOf(fresh, new(shipment.TopicId, ticket.Partition), parcels.Count()) : ticket;
            default:
                return ticket;
        }
    }

    /// <summary>Null until a controller has given one.</summary>
    private long? ProducerId()
    {
        if (_producerId is null or { IsCompleted: true, Result: null })
        {
            _sequences.Clear();
            _producerId = all.WakeAfter(services.Producer.TryBeginAsync());
        }

        return _producerId.IsCompleted ? _producerId.Result : null;
    }

    private ExchangeState.Batch TicketOf(long producerId, TopicIdPartition target, int recordCount)
    {
        var sequence = _sequences.GetValueOrDefault(target);
        _sequences[target] = ProducerSequence.Add(sequence, recordCount);
        return new()
        {
            Partition = target.Partition,
            ProducerId = producerId,
            Sequence = sequence,
        };
    }

    private void DeadLetter(IEnumerable<Parcel> parcels)
    {
        foreach (var parcel in parcels)
            _ = all.TryDeadLetter(parcel.Message, stored.Topic, $"its target {WaitReason}");
    }

    private void Remove(List<Parcel> first)
    {
        _queue.TrimThrough(first[^1].Key);
        (stored.Count, stored.InFlight, _parcels, WaitReason) = (stored.Count - first.Count, null, null, null);
    }

    private Parcel ParcelOf(StoreEntry entry)
    {
        var message = ExchangeMessages.Decode(entry.Value);
        var headers = message.Headers.ConvertAll(header => new RecordHeader(header.Name, header.Value));
        var origin = message.IsCopy ? new(exchange.Source!.Topic, exchange.Id.Partition) : exchange.Id;
        headers.Add(RecordHeader.OfText(QueueHeaders.Origin, new ExchangeHop(origin, message.Offset, stored.Topic).ToString()));
        return new(entry.Key, message, new(message.Key, message.Value, headers, message.IsCopy ? message.TimestampMs : null));
    }

    private sealed record Parcel(StoreKey Key, ExchangeMessage Message, OutgoingRecord Record)
    {
        public int PartitionIn(ExchangeState.StoredShipment shipment) =>
            Message.Key is { } key ? Partitioner.ForKey(key.Span, shipment.PartitionCount)
            : Message.IsCopy ? (int)(Message.Offset % shipment.PartitionCount)
            : shipment.KeylessPartition;
    }
}
