using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Simulation.Checks;

/// <summary>
/// The responses that clients got so far, and what must hold because of them. It knows the responses and the injected faults, but not the
/// state of the nodes. It runs on the thread of the world.
/// </summary>
public sealed class ClusterHistory(SimulatedWorld world)
{
    private readonly List<TopicHistory> _topics = [];
    private string? _clusterId;
    private readonly HashSet<long> _producerIds = [];
    private long _nextRecordId = 1;

    /// <summary>Power losses so far. Each may take unflushed records.</summary>
    public int PowerLossCount { get; private set; }

    /// <summary>Unclean stops so far. Each starts new leader epochs.</summary>
    public int CrashCount { get; private set; }

    /// <summary>Injected disk faults so far. They excuse failed requests, but never lost records.</summary>
    public int DiskFaultCount { get; private set; }

    public long AcknowledgedRecords { get; set; }

    public long RecordsRead { get; set; }

    public IReadOnlyList<TopicHistory> Topics => _topics;

    public SimulationException Fail(string what) => world.Fail(what);

    public void Trace(string line) => world.Trace(line);

    public TopicHistory AddTopic(TopicPlan plan)
    {
        var topic = new TopicHistory(this, _topics.Count, plan);
        _topics.Add(topic);
        return topic;
    }

    public RecordStamp NextStamp(PartitionHistory partition) => new(_nextRecordId++, partition.Topic.Ordinal, partition.Index);

    public bool WasSent(RecordStamp stamp) => stamp.Id > 0 && stamp.Id < _nextRecordId;

    public void OnCrash(bool powerLoss)
    {
        CrashCount++;
        if (!powerLoss)
            return;
        PowerLossCount++;
        foreach (var partition in _topics.SelectMany(topic => topic.Partitions))
            partition.OnLoss();
    }

    /// <summary>
    /// Every in-sync replica of a partition lost power, or its disk, since it last had all records. So acknowledged records may be gone,
    /// but none below <paramref name="keptEnd"/>. Ignores internal topics, which the cluster creates itself.
    /// </summary>
    /// <param name="keptEnd">-1 if durable records may be gone, too.</param>
    public void OnReplicasLost(Uuid topicId, int partition, long keptEnd)
    {
        if (_topics.Find(topic => topic.Id == topicId) is not { } topic)
            PowerLossCount++;
        else if (partition < topic.Partitions.Count)
            topic.Partitions[partition].OnLoss(keptEnd);
    }

    /// <summary>The cluster hands out each producer id once.</summary>
    public void OnProducerId(long producerId)
    {
        if (!_producerIds.Add(producerId))
            throw Fail($"producer id {producerId} was assigned twice");
    }

    public void OnDiskFault() => DiskFaultCount++;

    /// <summary>A clean stop flushes everything.</summary>
    public void OnCleanStop()
    {
        foreach (var partition in _topics.SelectMany(topic => topic.Partitions))
            partition.OnFlushed();
    }

    /// <summary>The topics that the response to a metadata request must have, if the request is sent now.</summary>
    public IReadOnlyList<(TopicHistory Topic, TopicState State)> ExpectedTopics() => [.. _topics.Select(topic => (topic, topic.State))];

    /// <summary>Compares a response that has all topics with what was known when the request was sent.</summary>
    public void OnMetadata(MetadataResponse response, IReadOnlyList<(TopicHistory Topic, TopicState State)> expected)
    {
        if (_clusterId is not null && response.ClusterId != _clusterId)
            throw Fail($"the cluster id is {response.ClusterId}, it was {_clusterId}");
        _clusterId = response.ClusterId;
        var seen = response.Topics!.ToDictionary(topic => topic.TopicId);
        foreach (var (topic, state) in expected)
        {
            if (state == TopicState.Exists && topic.IsLive && !seen.ContainsKey(topic.Id))
                throw Fail($"topic {topic.Name} ({topic.Id}) was acknowledged, but is missing in the metadata");
            if (state == TopicState.Gone && seen.ContainsKey(topic.Id))
                throw Fail($"the deletion of topic {topic.Name} ({topic.Id}) was acknowledged, but it is still in the metadata");
        }

        // The node creates its internal topics on demand.
        foreach (var found in response.Topics!.Where(topic => !topic.IsInternal))
            OnTopicSeen(found);
    }

    private void OnTopicSeen(MetadataResponse.MetadataResponseTopic found)
    {
        var topic = _topics.Find(topic => topic.Id == found.TopicId)
            ?? _topics.Find(topic => topic.State == TopicState.CreationAsked && topic.Name == found.Name)
            ?? throw Fail($"topic {found.Name} ({found.TopicId}) is in the metadata, but no client created it");
        if (topic.State == TopicState.CreationAsked)
            topic.OnCreated(found.TopicId);
        if (found.Partitions.Count != topic.Plan.PartitionCount)
            throw Fail($"topic {topic.Name} has {found.Partitions.Count} partitions, it was created with {topic.Plan.PartitionCount}");
        foreach (var partition in found.Partitions)
            topic.Partitions[partition.PartitionIndex].OnLeaderEpoch(partition.LeaderEpoch);
    }
}
