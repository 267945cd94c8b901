using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// An idempotent producer of values and tombstones for its own keys in one partition. It repeats each batch until it is acknowledged.
/// </summary>
internal sealed class KeyedProducer(ClusterWorkload workload, KeyLedger ledger, PartitionHistory partition, int id)
    : ClusterClient(workload, $"producer-{id}")
{
    private const short ProduceVersion = 11;
    private const int Keys = 40;
    private const int RecordsMax = 6;
    private const int ValueBytesMax = 300;
    private const int TombstoneOneIn = 4;
    private const int PauseMsMax = 300;
    private const int TimeoutMs = 4_000;

    private int _sequence;

    protected override async Task RunAsync()
    {
        while (!Workload.IsEnding)
        {
            var records = Enumerable.Range(0, Random.Next(1, RecordsMax)).Select(_ => NextRecord()).ToList();
            var batch = Build(records);
            long? baseOffset;
            while ((baseOffset = await TrySendAsync(batch)) is null)
            {
                ForgetLeader(partition);
                await Delay(PauseMsMax + Random.Next(PauseMsMax));
            }

            History.Trace($"{Name}: {records.Count} records are at {baseOffset} of {partition}");
            foreach (var (index, record) in records.Index())
                ledger.OnSeen(record, baseOffset.Value + index);
            History.AcknowledgedRecords += records.Count;
            _sequence += records.Count;
            await Delay(Random.Next(2) * Random.Next(PauseMsMax));
        }
    }

    private KeyedRecord NextRecord()
    {
        var value = Random.Next(TombstoneOneIn) == 0 ? null : new byte[Random.Next(ValueBytesMax)];
        Random.NextBytes(value.AsSpan());
        // Higher keys are rare, so their latest records become old.
        return ledger.Add(partition, (byte)((id * Keys) + Random.Next(1 + Random.Next(Keys))), value, NowMs);
    }

    private byte[] Build(List<KeyedRecord> records)
    {
        var codec = Random.Next(4) == 0 ? (CompressionCodec)Random.Next(5) : CompressionCodec.None;
        using var batch = new RecordBatchBuilder
        {
            Codec = codec,
            ProducerId = id,
            ProducerEpoch = 0,
            BaseSequence = _sequence,
        };
        foreach (var record in records)
            batch.Append(record.TimestampMs, new[] { record.Key }, record.Value is null ? NullableBytes.Null : record.Value.AsSpan());
        return batch.Build().ToArray();
    }

    /// <summary>Returns the base offset; null if the batch must be sent again.</summary>
    private async Task<long?> TrySendAsync(byte[] batch)
    {
        if (await FindAsync(partition) is not { } placement)
            return null;
        var request = new ProduceRequest
        {
            Acks = -1,
            TimeoutMs = TimeoutMs,
            TopicData =
            [
                new() { Name = partition.Topic.Name, PartitionData = [new() { Index = partition.Index, Records = new RecordData(batch) }] },
            ],
        };
        try
        {
            using var response = await CallAsync(placement.Leader, request, ProduceVersion, TimeSpan.FromMilliseconds(2 * TimeoutMs));
            var result = response.Body.Responses[0].PartitionResponses[0];
            if (result.ErrorCode is ErrorCode.OutOfOrderSequenceNumber or ErrorCode.UnknownProducerId)
                throw History.Fail($"{partition} has lost the batch before sequence {_sequence} of {Name}: {result.ErrorCode}");
            return result.ErrorCode == ErrorCode.None ? result.BaseOffset : null;
        }
        catch (IOException)
        {
            return null;
        }
    }
}
