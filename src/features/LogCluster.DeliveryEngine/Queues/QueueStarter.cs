using System.Collections.Concurrent;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Asks new leaders to load their queues, so that expiry, dead-lettering and metrics work without a fetch. Runs with the share coordinator,
/// which alone knows the groups that read a partition. Retries until the leader has read the state in its current epoch. Also notifies
/// leaders of reset or deleted states, because idle queues do not poll. Thread-safe.
/// </summary>
public sealed class QueueStarter(ShareCoordinator coordinator, SharePartitionTable queues, QueueServices services) : IShareStateObserver
{
    /// <summary>The initial delay, which lets the leader apply the same metadata and batches many changes into one round.</summary>
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(250);

    /// <summary>The maximum pause between rounds. A Kafka leader ignores the request, so the rounds may never end.</summary>
    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(30);

    private readonly AsyncSignal _changes = new(services.Time);
    private readonly ConcurrentQueue<ShareKey> _replaced = [];

    /// <summary>Schedules a round of load requests. Call it when a partition may have another leader.</summary>
    public void Wake() => _changes.Set();

    public void OnReplaced(ShareKey key)
    {
        _replaced.Enqueue(key);
        Wake();
    }

    public void Stop() => _changes.Close();

    /// <summary>Sends rounds of load requests to queue leaders until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync()
    {
        var seen = 0L;
        var pause = Timeout.InfiniteTimeSpan;
        while (true)
        {
            var hasChanged = await _changes.WaitAsync(seen, pause) == WaitOutcome.Reached;
            if (await _changes.DelayAsync(services.PauseFactor * FirstPause) == WaitOutcome.Closed)
                return;
            seen = _changes.Version;
            var shards = await coordinator.FindUnloadedAsync();
            await AskLeadersAsync(TakeReplaced(), loads: false);
            await AskLeadersAsync(shards.SelectMany(keys => keys ?? []), loads: true);
            if (shards.TrueForAll(keys => keys is []))
                pause = Timeout.InfiniteTimeSpan;
            else
                pause = hasChanged ? FirstPause : new Backoff(FirstPause, PauseMax).Next(pause);
        }
    }

    private IEnumerable<ShareKey> TakeReplaced()
    {
        while (_replaced.TryDequeue(out var key))
            yield return key;
    }

    /// <summary>Asks the leaders of these share partitions to load or verify their states.</summary>
    /// <param name="loads">Whether to load queues. If false, only already loaded queues verify their states.</param>
    private async Task AskLeadersAsync(IEnumerable<ShareKey> keys, bool loads) =>
        await keys.Distinct()
            .GroupBy(key => (key.GroupId, key.Partition.TopicId), key => key.Partition.Partition)
            .Select(same => AskLeadersAsync(same.Key.GroupId, same.Key.TopicId, same, loads))
            .InOrderAsync();

    /// <summary>Sends one group's load or verify request for a topic. Returns the partitions whose leaders were reached.</summary>
    private Task<List<TopicPartition>> AskLeadersAsync(string groupId, Uuid topicId, IEnumerable<int> partitions, bool loads) =>
        services.Router.CallAsync(
            services.Image.FindTopic(topicId) is { } topic ? partitions.Select(index => new TopicPartition(topic.Name, index)) : [],
            led =>
            {
                Action<ShareKey> act = loads ? queues.Load : queues.Verify;
                led.ForEach(id => act(new(groupId, new(topicId, id.Partition))));
                return Task.FromResult(led);
            },
            async (leader, led) =>
            {
                var request = new QueuePartitions
                {
                    GroupId = groupId,
                    TopicId = topicId,
                    Partitions = led.ConvertAll(id => id.Partition),
                };
                await services.Router.RpcTo(leader).CallAsync(loads ? RpcCalls.LoadQueues : RpcCalls.VerifyQueues, request);
                return led;
            }
        );
}
