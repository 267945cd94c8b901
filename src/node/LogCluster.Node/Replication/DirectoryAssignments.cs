using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.StateMachines;

namespace LogCluster.Node.Replication;

/// <summary>
/// Reports the log directories of local replicas to the controller when the metadata differs (AssignReplicasToDirs, KIP-858). Pending
/// assignments are batched, with one request in flight. Any thread may call <see cref="Assign"/>; started and stopped once.
/// </summary>
public sealed class DirectoryAssignments(NodeId self, ImageBrokers brokers, TimeProvider time)
{
    /// <summary>The maximum number of replicas per request, as in Kafka.</summary>
    private static int ReplicasPerRequestMax => Knob.Of(2_250);

    /// <summary>The pause after a failed request: the controller may be changing.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<(Uuid TopicId, int Partition), Uuid> _wanted = [];
    private readonly AsyncSignal _wakes = new(time);

    /// <summary>Queues a replica's directory assignment for the controller.</summary>
    /// <param name="directory">
    /// The replica's directory. <see cref="DirectoryIds.Lost"/> makes the controller remove the replica from leadership and ISR.
    /// </param>
    public void Assign(Uuid topicId, int partition, Uuid directory)
    {
        // A registration under an older metadata.version lists no directories, so the controller would treat each as lost.
        if (brokers.Image.Brokers.GetValueOrDefault(self) is { LogDirectories.IsEmpty: true })
            return;
        lock (_lock)
            _wanted[(topicId, partition)] = directory;
        _wakes.Set();
    }

    /// <summary>Sends pending assignments until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync(ControllerClient controller)
    {
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            var batch = NextBatch();
            if (batch.Count == 0)
                await _wakes.WaitAsync(wakes, Timeout.InfiniteTimeSpan);
            else if (!await SendAsync(controller, batch))
                await _wakes.DelayAsync(RetryInterval);
        }
    }

    public void Stop() => _wakes.Close();

    private List<KeyValuePair<(Uuid TopicId, int Partition), Uuid>> NextBatch()
    {
        lock (_lock)
            return [.. _wanted.Take(ReplicasPerRequestMax)];
    }

    /// <summary>Sends one batch of assignments. Returns false if any must be retried.</summary>
    private async Task<bool> SendAsync(ControllerClient controller, List<KeyValuePair<(Uuid TopicId, int Partition), Uuid>> batch)
    {
        var request = new AssignReplicasToDirsRequest { BrokerId = self.Value, BrokerEpoch = brokers.OwnEpoch };
        foreach (var directory in batch.GroupBy(entry => entry.Value, entry => entry.Key))
        {
            request.Directories.Add(new() { Id = directory.Key });
            foreach (var topic in directory.GroupBy(key => key.TopicId, key => key.Partition))
            {
                var partitions = topic.Select(index => new AssignReplicasToDirsRequest.PartitionData { PartitionIndex = index });
                request.Directories[^1].Topics.Add(new() { TopicId = topic.Key, Partitions = [.. partitions] });
            }
        }
        try
        {
            var response = await controller.AssignReplicasToDirsAsync(request);
            return response.ErrorCode == ErrorCode.None && RemoveDone(response);
        }
        catch (LeaderUnavailableException)
        {
            return false;
        }
    }

    /// <summary>
    /// Dequeues the assignments that the controller stored or permanently rejected, because the topic is deleted, the replica was
    /// reassigned, or no other replica is in sync. Returns whether all results were final.
    /// </summary>
    private bool RemoveDone(AssignReplicasToDirsResponse response)
    {
        var isDone = true;
        lock (_lock)
        {
            foreach (var directory in response.Directories)
            {
                foreach (var topic in directory.Topics)
                {
                    foreach (var partition in topic.Partitions)
                    {
                        var key = (topic.TopicId, partition.PartitionIndex);
                        var isFinal =
                            partition.ErrorCode
                            is ErrorCode.None
                                or ErrorCode.UnknownTopicId
                                or ErrorCode.UnknownTopicOrPartition
                                or ErrorCode.NotLeaderOrFollower
                                or ErrorCode.NotEnoughReplicas;
                        isDone &= isFinal;
                        if (isFinal && _wanted.TryGetValue(key, out var wanted) && wanted == directory.Id)
                            _wanted.Remove(key);
                    }
                }
            }
        }

        return isDone;
    }
}
