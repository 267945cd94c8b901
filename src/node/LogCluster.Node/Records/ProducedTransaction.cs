using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Node.Settings;
using LogCluster.Node.Transactions;
using LogCluster.Records;
using LogCluster.Replication;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Verifies the transaction of one Produce request. The coordinator must confirm each partition in which the transaction is not open yet;
/// otherwise a late batch could start a hanging transaction. Belongs to one request.
/// </summary>
internal sealed class ProducedTransaction
{
    /// <summary>The first version that adds partitions to the transaction (KIP-890).</summary>
    private const short AddingVersion = 12;

    /// <summary>The first version with TRANSACTION_ABORTABLE.</summary>
    private const short AbortableVersion = 11;

    private readonly Dictionary<TopicPartition, Verification> _verifications = [];
    private readonly List<(Partition Partition, ReadOnlyMemory<byte> Records, int BaseSequence)> _first = [];
    private readonly TransactionalProducer _producer;
    private readonly short _version;

    private ProducedTransaction(TransactionalProducer producer, short version) => (_producer, _version) = (producer, version);

    /// <summary>The error that rejects all partitions of the request; null if there is none.</summary>
    public ProduceResult? Refusal { get; private set; }

    /// <summary>True if the coordinator must be asked before the batches may be appended.</summary>
    public bool MustVerify { get; private set; }

    /// <summary>
    /// Finds the transaction of a produce call, ignoring batches that are already rejected. Returns null if no batch is transactional.
    /// </summary>
    public static ProducedTransaction? Find(ProduceCall call, PartitionFinder partitions, LiveConfig config)
    {
        ProducedTransaction? found = null;
        foreach (var batch in call.Batches)
        {
            if (
                batch.HasResult
                || batch.Records.IsNull
                || RecordBatchHeader.TryRead(batch.Records.Memory.Span, out var header) != BatchReadStatus.Complete
                || !header.IsTransactional
            )
                continue;
            var producer = new TransactionalProducer(call.TransactionalId ?? "", header.ProducerId, header.ProducerEpoch);
            found ??= new ProducedTransaction(producer, call.Version);
            if (call.TransactionalId is null)
                found.Refusal = ProduceResult.Refused(ErrorCode.TransactionalIdAuthorizationFailed);
            else if (producer != found._producer)
                found.Refusal = ProduceResult.Refused(
                    ErrorCode.InvalidProducerIdMapping,
                    "All batches in a request must belong to the same transaction."
                );
            else if (partitions.Find(batch.Topic, batch.Partition) is { } partition && partition.Settings.ProduceFault is null)
                found.Add(partition, batch.Records.Memory, header.BaseSequence);
        }

        if (found is { Refusal: null, _first.Count: > 0 })
            found.MustVerify = call.Version >= AddingVersion || config.Current.TransactionPartitionVerificationEnable;
        return found;
    }

    private void Add(Partition partition, ReadOnlyMemory<byte> records, int baseSequence)
    {
        if (partition.Producing.StartVerification(records.Span) is not { } guard)
            return;
        _verifications[partition.TopicPartition] = new Verification(guard, ErrorCode.None, null);
        _first.Add((partition, records, baseSequence));
    }

    public async Task VerifyAsync(PartitionVerifier verifier)
    {
        Invariant.Check(MustVerify && Refusal is null);
        var asked = _first.Select(first => first.Partition.TopicPartition).Distinct().Order().ToList();
        foreach (var (partition, error) in await verifier.AddOrVerifyAsync(_producer, asked, adds: _version >= AddingVersion, RenewGuards))
            _verifications[partition] = _verifications[partition].With(error, _version >= AbortableVersion);
        if (_version < AddingVersion)
            return;
        // With an epoch of its own, a transaction begins at 0 in each partition. Another sequence follows a batch that was refused and will
        // come again. The log validates the sequences of known producers itself.
        var ofUnknownProducer = _first.Where(first =>
            first.BaseSequence != 0 && first.Partition.Log.FindProducer(_producer.ProducerId) is null
        );
        foreach (
            var (partition, _, _) in ofUnknownProducer.Where(first =>
                _verifications[first.Partition.TopicPartition] is { Error: ErrorCode.None, Guard: not null }
            )
        )
            _verifications[partition.TopicPartition] = _verifications[partition.TopicPartition] with
            {
                Error = ErrorCode.OutOfOrderSequenceNumber,
            };
    }

    /// <summary>Renews the verification guards. Returns true if a transaction marker has arrived since they were last taken.</summary>
    private bool RenewGuards()
    {
        var hasChanged = false;
        foreach (var (partition, records, _) in _first)
        {
            var (former, guard) = (_verifications[partition.TopicPartition], partition.Producing.StartVerification(records.Span));
            hasChanged |= guard is not null && guard != former.Guard;
            _verifications[partition.TopicPartition] = former with { Guard = guard };
        }

        return hasChanged;
    }

    /// <summary>
    /// Records that the first batch for a partition was rejected. Later batches must not overtake it before the producer retries it,
    /// possibly split into smaller batches.
    /// </summary>
    public void ExpectRetry(Partition partition)
    {
        foreach (var (_, _, baseSequence) in _first.Where(first => first.Partition == partition))
            partition.Transactions.ExpectRetry(_producer.ProducerId, _producer.ProducerEpoch, baseSequence);
    }

    /// <summary>
    /// Returns a partition's verification result; null if the transaction is already open there or the batch is not transactional.
    /// </summary>
    public Verification? VerificationOf(TopicPartition partition) =>
        _verifications.TryGetValue(partition, out var verification) ? verification : null;
}

/// <summary>Whether the first batch of a transaction may be appended to a partition.</summary>
/// <param name="Guard">Null when the partition knows the transaction by now.</param>
internal readonly record struct Verification(VerificationGuard? Guard, ErrorCode Error, string? Message)
{
    /// <summary>Translates the coordinator's error into one that producers know.</summary>
    public Verification With(ErrorCode error, bool knowsAbortable) =>
        error switch
        {
            // The coordinator may not know a new topic yet, and then adds none of the partitions.
            ErrorCode.ConcurrentTransactions
            or ErrorCode.CoordinatorNotAvailable
            or ErrorCode.CoordinatorLoadInProgress
            or ErrorCode.NotCoordinator
            or ErrorCode.UnknownTopicOrPartition
            or ErrorCode.OperationNotAttempted => this with
            {
                // Producers retry it.
                Error = ErrorCode.NotEnoughReplicas,
                Message = $"The coordinator of the transaction did not verify this partition yet: {error}",
            },
            ErrorCode.ProducerFenced => this with { Error = ErrorCode.InvalidProducerEpoch },
            ErrorCode.TransactionAbortable when !knowsAbortable => this with
            {
                Error = ErrorCode.InvalidTxnState,
                Message = "The partition does not belong to the transaction.",
            },
            _ => this with { Error = error },
        };
}
