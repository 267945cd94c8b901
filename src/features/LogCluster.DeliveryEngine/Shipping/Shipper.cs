using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Authorization;
using LogCluster.Records;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>
/// Moves the records of one source into their topic exactly once, across failovers. It is an idempotent producer whose sequences are
/// stored with the source. It handles one <see cref="Shipment"/> at a time:
/// <code>
/// 1. plan     the source chooses its next records, and each batch gets a producer id and a sequence
/// 2. commit   the source stores that plan
/// 3. send     each batch, until its partition confirms it. A new leader resumes here, and the target drops the batches that it has
/// 4. complete the source removes the records, in the same commit as the next plan
///
/// a batch fails because           so the shipper
/// its topic is gone or replaced   cancels the shipment, and plans again
/// the target refuses its records  gives them back when the other batches have arrived, and plans half as many, down to the one at fault
/// the target misses a sequence    numbers it again under a new producer id: the target has lost earlier batches, so it lacks this one
/// of anything else                repeats it unchanged, because an earlier attempt may have succeeded
/// </code>
/// The target must remember the producer, so it suspends producer expiry during an outage. A clean stop also completes the shipment.
/// Calls must not overlap.
/// </summary>
public sealed class Shipper(IShipmentSource source, IInternalProducer producer, ShippingRules rules, TimeProvider time)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>The retry interval for failures that only an operator can fix.</summary>
    private static readonly TimeSpan StuckPause = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The producer id and sequence numbers for new batches. Each leader uses a new id, because sequences reused after a power loss would
    /// make new records look like duplicates.
    /// </summary>
    private Sequences? _sequences;

    /// <summary>The stored shipment, reduced to the batches that the target has not acknowledged yet.</summary>
    private Shipment? _shipment;

    /// <summary>The record limit for the next shipment. It is halved after a rejection, and grows after each successful shipment.</summary>
    private int _recordsMax = int.MaxValue;

    /// <summary>
    /// The source's last known owner. It is retained so that removing the owner's setting cannot give a shipment the node's permissions.
    /// </summary>
    private Sender? _owner;

    /// <summary>Whether this shipper has already sent the current shipment.</summary>
    private bool _isRetry;

    /// <summary>
    /// Ships until the source is empty or closed, or the node stops. The next call may begin as soon as a step has left the source empty.
    /// </summary>
    public Task ShipAllAsync() => producer.Shippers.RunAsync(ShipAsync);

    private async Task ShipAsync()
    {
        List<ErrorCode> results = [];
        while (!source.IsClosed && (_shipment is not null || !producer.Shippers.IsDraining))
        {
            _sequences ??= await producer.TryBeginAsync() is { } producerId ? new(producerId) : null;
            if (_sequences is not { } sequences)
                continue;
            TimeSpan? pause = null;
            var isCommitted = await source.RunAndReplicateAsync(() => pause = Step(results, sequences));
            if (!isCommitted || pause is null)
                return;
            await Task.Delay(pause.Value, time);
            results = _shipment is null ? [] : await SendAsync(_shipment);
        }
    }

    private async Task<List<ErrorCode>> SendAsync(Shipment shipment)
    {
        var attempt = new SendAttempt(_owner, () => source.IsClosed, _isRetry, source.ChecksCapacity);
        _isRetry = true;
        var results = await shipment
            .Batches.Select(batch => source.SendAsync(batch, whole => producer.SendAsync(shipment.TopicId, whole, attempt)))
            .InOrderAsync();
        if (results.Exists(IsOutOfSequence))
            _sequences = null;
        return results;
    }

    /// <summary>
    /// Applies the results of a send attempt, and prepares the next attempt. Returns the backoff, or null if no work remains.
    /// </summary>
    private TimeSpan? Step(List<ErrorCode> results, Sequences sequences)
    {
        if (_shipment is null)
            Resume(sequences);
        else if (results.Exists(error => IsTargetGone(_shipment, error)))
            Cancel();
        else
            Apply(_shipment, results, sequences);
        _owner = source.Owner ?? (_shipment is null ? null : _owner);
        _isRetry &= _shipment is not null;
        var mayPlan = _shipment is null && _sequences is not null && !source.IsEmpty && !producer.Shippers.IsDraining;
        if (mayPlan && source.Plan(_recordsMax) is { } planned)
            Store(sequences.Number(planned));

        if (_shipment is null && (source.IsEmpty || producer.Shippers.IsDraining))
            return null;
        var isStuck = _shipment is null
            ? source.WaitReason is not null
            : results.Exists(error => error != ErrorCode.None && !error.IsRetriable());
        if (isStuck)
            return StuckPause;
        return results.Exists(error => error != ErrorCode.None) ? RetryPause : TimeSpan.Zero;
    }

    private void Resume(Sequences sequences)
    {
        _shipment = source.Resume();
        if (_shipment is not null && !rules.RepeatsSequences)
            Store(sequences.Number(_shipment));
    }

    private void Apply(Shipment shipment, List<ErrorCode> results, Sequences sequences)
    {
        Invariant.Check(results.Count == shipment.Batches.Count);
        var unconfirmed = new List<OutgoingBatch>();
        var areAllRefused = true;
        foreach (var (batch, error) in shipment.Batches.Zip(results))
        {
            if (rules.IsDelivered(error))
                continue;
            source.OnError(batch, error);
            areAllRefused &= rules.GivesBack(error) && !IsClockFault(batch, error);
            unconfirmed.Add(IsOutOfSequence(error) ? sequences.Number(shipment.TopicId, batch) : batch);
        }

        if (areAllRefused)
        {
            Complete(refused: unconfirmed);
        }
        else if (!unconfirmed.SequenceEqual(shipment.Batches))
        {
            Store(shipment with { Batches = unconfirmed });
        }
    }

    private void Complete(List<OutgoingBatch> refused)
    {
        _shipment = null;
        source.Complete(refused);
        if (refused.Count == 0)
        {
            _recordsMax = int.CreateSaturating(_recordsMax + (_recordsMax / 8L) + 1);
            return;
        }
        _recordsMax = Math.Max(1, refused.Sum(batch => batch.Records.Count) / 2);
        // The batches leave gaps in the sequences.
        _sequences = null;
    }

    private void Store(Shipment shipment)
    {
        Invariant.Check(shipment.Batches.Count > 0 && shipment.Batches.TrueForAll(batch => batch.ProducerId != OutgoingBatch.NoProducer));
        _shipment = shipment;
        source.Store(shipment);
    }

    private void Cancel()
    {
        _shipment = null;
        _sequences = null;
        source.Store(null);
    }

    /// <summary>
    /// Returns whether the target topic was deleted, or fails permanently after the source has switched to another topic.
    /// </summary>
    private bool IsTargetGone(Shipment shipment, ErrorCode error)
    {
        var image = producer.Image;
        if (error == ErrorCode.None || image.NextOffset < shipment.ImageOffset)
            return false;
        return !image.TopicNamesById.TryGetValue(shipment.TopicId, out var name) || (name != source.Topic && !error.IsRetriable());
    }

    /// <summary>Returns whether the target rejected a timestamp that this node set, rather than the records themselves.</summary>
    private static bool IsClockFault(OutgoingBatch batch, ErrorCode error) =>
        error == ErrorCode.InvalidTimestamp && batch.Records.TrueForAll(record => record.TimestampMs is null);

    private static bool IsOutOfSequence(ErrorCode error) =>
        error is ErrorCode.OutOfOrderSequenceNumber or ErrorCode.UnknownProducerId or ErrorCode.InvalidProducerEpoch;

    /// <summary>One producer id, with its next sequence in each partition.</summary>
    private sealed class Sequences(long producerId)
    {
        private readonly Dictionary<TopicIdPartition, int> _next = [];

        public Shipment Number(Shipment shipment) =>
            shipment with
            {
                Batches = shipment.Batches.ConvertAll(batch => Number(shipment.TopicId, batch)),
            };

        public OutgoingBatch Number(Uuid topicId, OutgoingBatch batch)
        {
            Invariant.Check(batch.Records.Count > 0);
            var target = new TopicIdPartition(topicId, batch.Partition);
            var sequence = _next.GetValueOrDefault(target);
            _next[target] = ProducerSequence.Add(sequence, batch.Records.Count);
            return batch with { ProducerId = producerId, Sequence = sequence };
        }
    }
}

/// <summary>
/// The safety rules of a <see cref="Shipper"/>, each a pure function. Production always uses these rules. Tests override one at a time, to
/// prove that their checks detect the resulting bug.
/// </summary>
public class ShippingRules
{
    public static readonly ShippingRules Default = new();

    /// <summary>
    /// Whether a new leader resends a stored shipment unchanged. The target detects duplicates only by producer id and sequence number.
    /// </summary>
    public virtual bool RepeatsSequences => true;

    /// <summary>Returns whether the target has committed a batch. Only then are its records removed from the source.</summary>
    public virtual bool IsDelivered(ErrorCode result) => result == ErrorCode.None;

    /// <summary>Returns whether a batch's records must be planned again, because the target would always reject the batch.</summary>
    public virtual bool GivesBack(ErrorCode result) => result.RefusesRecords();

    /// <summary>Whether oversized records are compressed. A record may have fitted its source only because it was compressed.</summary>
    public virtual bool Compresses => true;
}
