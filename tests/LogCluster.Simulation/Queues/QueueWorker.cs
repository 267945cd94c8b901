using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Queues;

/// <summary>
/// A member of a share group. It accepts, releases, rejects and forgets records, and sometimes acknowledges just as its lock ends. It stays
/// with a leader until that one fails it. A flawless one accepts everything in time.
/// </summary>
internal sealed class QueueWorker(ClusterWorkload workload, QueueLedger ledger, string name) : RetryingClient(workload, name)
{
    private int _epoch;

    protected override async Task RunAsync()
    {
        while (true)
        {
            var heartbeat = new ShareGroupHeartbeatRequest
            {
                GroupId = QueueScenario.Group,
                MemberId = Name,
                MemberEpoch = _epoch,
                SubscribedTopicNames = [QueueScenario.Topic],
            };
            var response = await AskAsync(GroupType, QueueScenario.Group, heartbeat, version: 1);
            _epoch = response?.MemberEpoch ?? _epoch;
            if (response?.Assignment?.TopicPartitions is [var topic])
                await WorkAsync(new(topic.TopicId, topic.Partitions[Random.Next(topic.Partitions.Count)]));
            else
                ForgetCoordinators();
            await Delay(Random.Next(200));
        }
    }

    private async Task WorkAsync(TopicIdPartition id)
    {
        var (leader, rounds) = (LeaderOf(id), Random.Next(1, 12));
        try
        {
            List<Delivery>? held = [];
            for (var epoch = 0; epoch <= rounds && held is not null; epoch++)
            {
                held = await FetchAsync(leader, id, epoch, held, recordsMax: epoch < rounds ? Random.Next(1, 8) : 0);
                await Delay(
                    Random.Next(20) switch
                    {
                        _ when ledger.HasFlawlessWorkers => Random.Next(400),
                        0 => QueueLedger.LockMs - Random.Next(30),
                        1 => QueueLedger.LockMs + Random.Next(900),
                        _ => Random.Next(150),
                    }
                );
                held?.RemoveAll(_ => !ledger.HasFlawlessWorkers && Random.Next(30) == 0);
            }
        }
        catch (IOException)
        {
            // The outcomes stay unconfirmed.
        }
    }

    /// <summary>Acknowledges the last records and returns the next; null after an error.</summary>
    private async Task<List<Delivery>?> FetchAsync(int leader, TopicIdPartition id, int epoch, List<Delivery> held, int recordsMax)
    {
        var (askedAt, wanted) = (World.Now, new ShareFetchRequest.FetchPartition { PartitionIndex = id.Partition });
        foreach (var delivery in held)
        {
            delivery.Decide(
                Random.Next(4) switch
                {
                    _ when ledger.HasFlawlessWorkers => AcknowledgeType.Accept,
                    0 => AcknowledgeType.Reject,
                    1 => AcknowledgeType.Release,
                    _ => AcknowledgeType.Accept,
                },
                askedAt
            );
            wanted.AcknowledgementBatches.Add(
                new()
                {
                    FirstOffset = delivery.Record.Offset,
                    LastOffset = delivery.Record.Offset,
                    AcknowledgeTypes = [(sbyte)delivery.Outcome!],
                }
            );
        }

        var request = new ShareFetchRequest
        {
            GroupId = QueueScenario.Group,
            MemberId = Name,
            ShareSessionEpoch = epoch,
            MaxWaitMs = 400,
            MaxRecords = recordsMax,
            ShareAcquireMode = (sbyte)Random.Next(2),
            Topics = [new() { TopicId = id.TopicId, Partitions = [wanted] }],
        };
        using var response = await CallAsync(leader, request, version: 2, RequestTimeout);
        if (response.Body.Responses is not [{ Partitions: [var data] }])
            return null;
        held.ForEach(delivery => delivery.IsConfirmed = data.AcknowledgeErrorCode == ErrorCode.None);
        var acquired = (
            from record in TextRecord.Read(data.Records.Memory.Span, id.Partition)
            from range in data.AcquiredRecords
            where range.FirstOffset <= record.Offset && record.Offset <= range.LastOffset
            select new Delivery(Name, record, range.DeliveryCount, askedAt, World.Now)
        ).ToList();
        acquired.ForEach(ledger.Add);
        World.Trace(
            $"{Name} at {leader}: {data.AcknowledgeErrorCode} for {string.Join("; ", held)}; "
                + $"{data.ErrorCode} with {string.Join("; ", acquired)}"
        );
        return data.ErrorCode == ErrorCode.None ? acquired : null;
    }
}
