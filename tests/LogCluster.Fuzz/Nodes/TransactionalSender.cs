using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Fuzz.Nodes;

/// <summary>A transactional producer. Coordinators and partition leaders accept its requests only with all of these values.</summary>
internal sealed record TransactionalSender(string TransactionalId, long ProducerId, short ProducerEpoch)
{
    private const short BrokerVersionOfAdd = 4;

    /// <summary>Makes the request one of this producer.</summary>
    public void SpeakIn(IMessage request, short version, Random random)
    {
        switch (request)
        {
            case AddPartitionsToTxnRequest add when version < BrokerVersionOfAdd:
                (add.V3AndBelowTransactionalId, add.V3AndBelowProducerId, add.V3AndBelowProducerEpoch) = (
                    TransactionalId,
                    ProducerId,
                    ProducerEpoch
                );
                break;
            case AddPartitionsToTxnRequest add:
                foreach (var transaction in add.Transactions)
                    (transaction.TransactionalId, transaction.ProducerId, transaction.ProducerEpoch) = (
                        TransactionalId,
                        ProducerId,
                        ProducerEpoch
                    );
                break;
            case AddOffsetsToTxnRequest add:
                (add.TransactionalId, add.ProducerId, add.ProducerEpoch) = (TransactionalId, ProducerId, ProducerEpoch);
                break;
            case TxnOffsetCommitRequest commit:
                (commit.TransactionalId, commit.ProducerId, commit.ProducerEpoch) = (TransactionalId, ProducerId, ProducerEpoch);
                break;
            case EndTxnRequest end:
                (end.TransactionalId, end.ProducerId, end.ProducerEpoch) = (TransactionalId, ProducerId, ProducerEpoch);
                break;
            case ProduceRequest produce when random.Next(2) == 0:
                produce.TransactionalId = TransactionalId;
                foreach (var partition in produce.TopicData.SelectMany(topic => topic.PartitionData))
                    partition.Records = new RecordData(Batch(sequence: random.Next(3)));
                break;
        }
    }

    public byte[] Batch(int sequence)
    {
        using var batch = new RecordBatchBuilder
        {
            ProducerId = ProducerId,
            ProducerEpoch = ProducerEpoch,
            BaseSequence = sequence,
            IsTransactional = true,
        };
        batch.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), NullableBytes.Null, new byte[10]);
        return batch.Build().ToArray();
    }
}
