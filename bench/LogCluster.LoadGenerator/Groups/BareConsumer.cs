using LogCluster.Protocol;

namespace LogCluster.LoadGenerator.Groups;

/// <summary>A member of the consumer protocol (KIP-848) that reads nothing, and acknowledges each assignment at once.</summary>
internal sealed class BareConsumer(GroupClient client, string group, List<string> topics) : IDisposable
{
    private readonly string _id = Guid.NewGuid().ToString("N");

    public int Epoch { get; private set; }

    public int PartitionCount { get; private set; }

    /// <summary>Joins with the first call. Returns the time until the next heartbeat, in ms.</summary>
    public async Task<int> HeartbeatAsync()
    {
        var request = Request();
        if (Epoch == 0)
            (request.RebalanceTimeoutMs, request.SubscribedTopicNames, request.TopicPartitions) = (300_000, topics, []);
        while (true)
        {
            var response = await client.HeartbeatAsync(request);
            Epoch = response.MemberEpoch;
            if (response.Assignment is not { TopicPartitions: var assigned })
                return response.HeartbeatIntervalMs;
            PartitionCount = assigned.Sum(topic => topic.Partitions.Count);
            request = Request();
            request.TopicPartitions = assigned.ConvertAll(topic => new ConsumerGroupHeartbeatRequest.OwnedPartitions
            {
                TopicId = topic.TopicId,
                Partitions = topic.Partitions,
            });
        }
    }

    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
            await Task.Delay(await HeartbeatAsync(), stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public Task LeaveAsync()
    {
        Epoch = -1;
        return client.HeartbeatAsync(Request());
    }

    private ConsumerGroupHeartbeatRequest Request() =>
        new()
        {
            GroupId = group,
            MemberId = _id,
            MemberEpoch = Epoch,
        };

    public void Dispose() => client.Dispose();
}
