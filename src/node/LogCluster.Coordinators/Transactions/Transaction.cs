using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The stored state of a transactional id in <c>__transaction_state</c>: its producer, and its current or last transaction. Immutable. Each
/// change is a new record.
/// </summary>
internal sealed record Transaction(string Id)
{
    public const long NoProducerId = -1;

    public const short NoEpoch = -1;

    /// <summary>The highest epoch granted to a producer. The coordinator reserves one more to fence that producer.</summary>
    public const short EpochMax = short.MaxValue - 1;

    /// <summary>The first transaction protocol version that bumps the epoch for every transaction (KIP-890).</summary>
    public const short OwnEpochVersion = 2;

    public long ProducerId { get; init; } = NoProducerId;

    public short ProducerEpoch { get; init; } = NoEpoch;

    /// <summary>
    /// The producer's epoch before the last bump; -1 once it has used the new epoch, or another producer has taken over. A producer with
    /// this epoch has missed a response or exceeded its transaction timeout, and may request the new epoch (KIP-360).
    /// </summary>
    public short ReplacedEpoch { get; init; } = NoEpoch;

    /// <summary>
    /// The producer id before the last change. It differs from <see cref="ProducerId"/> after the epochs of that id were used up.
    /// </summary>
    public long PreviousProducerId { get; init; } = NoProducerId;

    /// <summary>The producer id to use after this transaction if the current id has exhausted its epochs; otherwise -1.</summary>
    public long NextProducerId { get; init; } = NoProducerId;

    public int TimeoutMs { get; init; }

    public TransactionState State { get; init; }

    /// <summary>The partitions that need a marker when the transaction ends.</summary>
    public ImmutableSortedSet<TopicPartition> Partitions { get; init; } = [];

    /// <summary>When the current or last transaction began; -1 before the first one.</summary>
    public long StartedMs { get; init; } = -1;

    public long UpdatedMs { get; init; }

    /// <summary>The transaction protocol version that the producer uses.</summary>
    public short ClientVersion { get; init; }

    public FlushExemption Exemption { get; init; }

    /// <summary>Whether the outcome is decided and its markers are still being written.</summary>
    public bool IsEnding => State is TransactionState.PrepareCommit or TransactionState.PrepareAbort;

    public bool IsCommitting => State is TransactionState.PrepareCommit or TransactionState.CompleteCommit;

    /// <summary>The producer id and epoch for the next transaction, which the client receives when the current transaction ends.</summary>
    public (long ProducerId, short ProducerEpoch) NextProducer =>
        NextProducerId == NoProducerId ? (ProducerId, ProducerEpoch) : (NextProducerId, (short)0);

    /// <summary>Returns a copy in the given state, with a new update timestamp.</summary>
    public Transaction To(TransactionState state, long wallClockMs) =>
        this with
        {
            State = state,
            PreviousProducerId = ProducerId,
            UpdatedMs = wallClockMs,
        };

    /// <summary>Returns the Ongoing state with more partitions. The first partition starts a new transaction.</summary>
    public Transaction Including(IEnumerable<TopicPartition> partitions, short clientVersion, long wallClockMs)
    {
        var next = To(TransactionState.Ongoing, wallClockMs) with
        {
            Partitions = Partitions.Union(partitions),
            ClientVersion = clientVersion,
            ReplacedEpoch = NoEpoch,
        };
        return State == TransactionState.Ongoing ? next : next with { StartedMs = wallClockMs, Exemption = FlushExemption.None };
    }

    /// <summary>Returns the CompleteCommit or CompleteAbort state, for use once every partition has its marker.</summary>
    public Transaction Completed(long wallClockMs)
    {
        Invariant.Check(IsEnding);
        var (producerId, epoch) = NextProducer;
        return To(IsCommitting ? TransactionState.CompleteCommit : TransactionState.CompleteAbort, wallClockMs) with
        {
            ProducerId = producerId,
            ProducerEpoch = epoch,
            NextProducerId = NoProducerId,
            Partitions = [],
        };
    }
}

/// <summary>The states of a transactional id, with Kafka's numeric values. ListTransactions returns their names.</summary>
internal enum TransactionState : sbyte
{
    Empty = 0,
    Ongoing = 1,
    PrepareCommit = 2,
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
}

/// <summary>The records of <c>__transaction_state</c>, in Kafka's format.</summary>
internal static class TransactionRecords
{
    private const short KeyVersion = 0;

    /// <summary>The first version with tagged fields. Kafka writes it once <c>transaction.version</c> is above 0.</summary>
    private const short TaggedVersion = 1;

    /// <summary>A record without effect: the tombstone of the invalid empty id. Replicas flush it, and so all earlier records.</summary>
    public static StateRecord Barrier { get; } = Tombstone("");

    public static StateRecord Of(Transaction transaction, bool hasTags)
    {
        var value = new TransactionLogValue
        {
            ProducerId = transaction.ProducerId,
            ProducerEpoch = transaction.ProducerEpoch,
            ReplacedEpoch = transaction.ReplacedEpoch,
            FlushExemption = (sbyte)transaction.Exemption,
            TransactionTimeoutMs = transaction.TimeoutMs,
            TransactionStatus = (sbyte)transaction.State,
            TransactionPartitions =
                transaction.State == TransactionState.Empty
                    ? null
                    : transaction
                        .Partitions.ByTopic()
                        .ConvertAll(one => new TransactionLogValue.PartitionsSchema { Topic = one.Topic, PartitionIds = one.Indexes }),
            TransactionLastUpdateTimestampMs = transaction.UpdatedMs,
            TransactionStartTimestampMs = transaction.StartedMs,
        };
        if (hasTags)
        {
            (value.PreviousProducerId, value.NextProducerId) = (transaction.PreviousProducerId, transaction.NextProducerId);
            value.ClientTransactionVersion = transaction.ClientVersion;
        }

        // Kafka reads the tagged version at any feature level (KIP-915).
        var hasOwnTags = transaction.ReplacedEpoch != Transaction.NoEpoch || transaction.Exemption != FlushExemption.None;
        var version = hasTags || hasOwnTags ? TaggedVersion : (short)0;
        return new StateRecord(Key(transaction.Id), VersionPrefix.Encode(value, version));
    }

    public static StateRecord Tombstone(string id) => new(Key(id), null);

    private static ReadOnlyMemory<byte> Key(string id) => VersionPrefix.Encode(new TransactionLogKey { TransactionalId = id }, KeyVersion);

    /// <summary>
    /// Decodes a record; the transaction is null for a tombstone. Throws <see cref="InvalidDataException"/> for an invalid record.
    /// </summary>
    public static (string Id, Transaction? Transaction) Read(in AppliedRecord record)
    {
        if (record.Key is not { } key)
            throw new InvalidDataException("The record has no key.");
        var id = VersionPrefix.DecodeRecord<TransactionLogKey>(key, out _).TransactionalId;
        if (record.Value is not { } bytes)
            return (id, null);
        var value = VersionPrefix.DecodeRecord<TransactionLogValue>(bytes, out _);
        if (!Enum.IsDefined((TransactionState)value.TransactionStatus))
            throw new InvalidDataException($"The state {value.TransactionStatus} is unknown.");
        return (
            id,
            new Transaction(id)
            {
                ProducerId = value.ProducerId,
                ProducerEpoch = value.ProducerEpoch,
                ReplacedEpoch = value.ReplacedEpoch,
                PreviousProducerId = value.PreviousProducerId,
                NextProducerId = value.NextProducerId,
                TimeoutMs = value.TransactionTimeoutMs,
                State = (TransactionState)value.TransactionStatus,
                Partitions =
                [
                    .. from topic in value.TransactionPartitions ?? []
                    from partition in topic.PartitionIds
                    select new TopicPartition(topic.Topic, partition),
                ],
                StartedMs = value.TransactionStartTimestampMs,
                UpdatedMs = value.TransactionLastUpdateTimestampMs,
                ClientVersion = value.ClientTransactionVersion,
                Exemption = FlushExemptions.Read(value.FlushExemption),
            }
        );
    }
}
