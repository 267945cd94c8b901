using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Admin.Consumers;

/// <summary>Manages one member's share session with a leader, and tracks the offsets acquired in that session.</summary>
internal sealed class ShareSessionClient(Cluster cluster, NodeId leader, string group, string memberId)
{
    private const int WaitMs = 500;
    private const int BytesMax = 4 << 20;
    private const int CloseEpoch = -1;
    private const sbyte RecordLimit = 1;

    private readonly Dictionary<TopicIdPartition, SortedDictionary<long, Held>> _held = [];
    private List<TopicIdPartition> _partitions = [];
    private int _epoch;

    private enum Held
    {
        /// <summary>The offset has no record.</summary>
        Gap,
        Returned,

        /// <summary>A record beyond the requested count. Brokers before KIP-1206 acquire whole batches.</summary>
        Surplus,
    }

    /// <summary>Fetches from the leader, and adds the acquired records to the list. False if the metadata may be outdated.</summary>
    public Task<bool> TryFetchAsync(
        List<TopicIdPartition> partitions,
        Dictionary<Uuid, TopicInfo> topics,
        int recordsMax,
        bool waits,
        List<ConsumedRecord> records
    ) =>
        TryCallAsync(async broker =>
        {
            // A new session replaces the partitions of the old one.
            (_epoch, _partitions) = (partitions.SequenceEqual(_partitions) ? _epoch : 0, partitions);
            var request = new ShareFetchRequest
            {
                GroupId = group,
                MemberId = memberId,
                ShareSessionEpoch = _epoch,
                MaxWaitMs = waits ? WaitMs : 0,
                MinBytes = 1,
                MaxBytes = BytesMax,
                MaxRecords = recordsMax,
                BatchSize = recordsMax,
                ShareAcquireMode = RecordLimit,
            };
            foreach (
                var topic in partitions.GroupBy(
                    id => id.TopicId,
                    id => new ShareFetchRequest.FetchPartition { PartitionIndex = id.Partition }
                )
            )
                request.Topics.Add(new() { TopicId = topic.Key, Partitions = [.. topic] });
            using var response = await broker.SendAsync(request);
            foreach (var topic in response.Body.Responses)
            {
                foreach (var data in topic.Partitions.Where(data => data.AcquiredRecords.Count > 0))
                    Collect(topics[topic.TopicId], data, recordsMax, records);
            }

            return (response.Body.ErrorCode, response.Body.Responses.SelectMany(topic => topic.Partitions, (_, data) => data.ErrorCode));
        });

    public async Task<bool> TryAcknowledgeAsync(AcknowledgeType type) => _held.Count == 0 || await TrySendAsync(type, _epoch);

    public async Task CloseAsync()
    {
        if (_epoch > 0)
            await TrySendAsync(AcknowledgeType.Release, CloseEpoch);
    }

    private Task<bool> TrySendAsync(AcknowledgeType type, int epoch)
    {
        var request = new ShareAcknowledgeRequest
        {
            GroupId = group,
            MemberId = memberId,
            ShareSessionEpoch = epoch,
        };
        foreach (var topic in _held.GroupBy(held => held.Key.TopicId, held => Acknowledge(held.Key.Partition, held.Value, type)))
            request.Topics.Add(new() { TopicId = topic.Key, Partitions = [.. topic] });
        _held.Clear();
        return TryCallAsync(async broker =>
        {
            using var response = await broker.SendAsync(request);
            return (response.Body.ErrorCode, response.Body.Responses.SelectMany(topic => topic.Partitions, (_, data) => data.ErrorCode));
        });
    }

    private static ShareAcknowledgeRequest.AcknowledgePartition Acknowledge(
        int partition,
        SortedDictionary<long, Held> offsets,
        AcknowledgeType outcome
    )
    {
        var result = new ShareAcknowledgeRequest.AcknowledgePartition { PartitionIndex = partition };
        foreach (var (offset, held) in offsets)
        {
            var type = (sbyte)(
                held switch
                {
                    Held.Returned => outcome,
                    Held.Surplus => AcknowledgeType.Release,
                    _ => AcknowledgeType.Gap,
                }
            );
            if (result.AcknowledgementBatches is [.., var last] && last.LastOffset + 1 == offset && last.AcknowledgeTypes[0] == type)
                last.LastOffset++;
            else
                result.AcknowledgementBatches.Add(
                    new()
                    {
                        FirstOffset = offset,
                        LastOffset = offset,
                        AcknowledgeTypes = [type],
                    }
                );
        }

        return result;
    }

    private void Collect(TopicInfo topic, ShareFetchResponse.PartitionData data, int recordsMax, List<ConsumedRecord> records)
    {
        var partition = new TopicPartition(topic.Name, data.PartitionIndex);
        var acquired = data
            .AcquiredRecords.SelectMany(range => Enumerable.Sequence(range.FirstOffset, range.LastOffset, 1))
            .ToDictionary(offset => offset, _ => Held.Gap);
        foreach (var batch in new RecordBatchEnumerator(data.Records.Memory.Span))
        {
            using var reader = new RecordReader(batch);
            while (!batch.Header.IsControl && reader.MoveNext())
            {
                if (!acquired.ContainsKey(reader.Current.Offset))
                    continue;
                acquired[reader.Current.Offset] = records.Count < recordsMax ? Held.Returned : Held.Surplus;
                if (records.Count < recordsMax)
                    records.Add(ConsumedRecord.From(partition, batch.Header, reader.Current));
            }

            if (!batch.IsCrcValid() || reader.Fault != RecordFault.None)
                throw new AdminException($"{partition}: the batch at offset {batch.BaseOffset} is damaged.");
        }

        var id = new TopicIdPartition(topic.Id, data.PartitionIndex);
        _held.TryAdd(id, []);
        foreach (var (offset, held) in acquired)
            _held[id][offset] = held;
    }

    private async Task<bool> TryCallAsync(Func<BrokerConnection, Task<(ErrorCode OfSession, IEnumerable<ErrorCode> OfPartitions)>> call)
    {
        try
        {
            var (ofSession, ofPartitions) = await call(await cluster.ConnectAsync(leader));
            _epoch = ofSession == ErrorCode.None ? _epoch + 1 : 0;
            var error = ofPartitions.FirstOrDefault(code => code != ErrorCode.None, ofSession);
            if (!error.IsRetriable() && error != ErrorCode.InvalidRecordState)
                error.ThrowIfError($"Share group {group}");
            return error == ErrorCode.None;
        }
        catch (IOException)
        {
            _epoch = 0;
            return false;
        }
    }
}
