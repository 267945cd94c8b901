using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Node.Records;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// An incremental fetch session (KIP-227): the partitions that a client fetches, so that its requests have only changes. A partition whose
/// records were sent moves to the end, so each gets its turn. One fetch at a time: see <see cref="FetchSessionCache"/>.
/// </summary>
public sealed class FetchSession(int id, Principal owner, bool usesTopicIds, TimeProvider time)
{
    private readonly Dictionary<FetchKey, FetchTarget> _byKey = [];
    private bool _isClosed;

    public int Id { get; } = id;

    /// <summary>No other user may continue or end the session: its responses name its topics.</summary>
    public Principal Owner { get; } = owner;

    /// <summary>Whether the session names topics by id. It cannot change.</summary>
    public bool UsesTopicIds { get; } = usesTopicIds;

    /// <summary>The epoch that the next request must have. 1 follows the largest int32.</summary>
    public int NextEpoch { get; private set; } = 1;

    public long LastUsed { get; set; }

    /// <summary>How many of its targets the cache has counted.</summary>
    public int CountedTargets { get; set; }

    public bool IsInUse => UsedBy is not null;

    /// <summary>The connection of the fetch in progress; null without one.</summary>
    public Connection? UsedBy { get; private set; }

    /// <summary>The number of the current or last fetch.</summary>
    public long Fetches { get; private set; }

    /// <summary>The number of the last fetch that ended.</summary>
    public OffsetMonitor Released { get; } = new(time);

    public FetchTargets Targets { get; } = new(time);

    public void Advance() => NextEpoch = NextEpoch == int.MaxValue ? 1 : NextEpoch + 1;

    /// <summary>Applies the changes of the request.</summary>
    public void BeginFetch(FetchRequest request, Connection connection)
    {
        UsedBy = connection;
        Fetches++;
        if (request.ForgottenTopicsData.Count > 0)
            Forget(request.ForgottenTopicsData);
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
                Set(new FetchKey(topic.TopicId, topic.Topic, partition.Partition), PositionOf(partition));
        }

        Targets.BeginFetch();
    }

    public static FetchPosition PositionOf(FetchRequest.FetchPartition wanted) =>
        new(
            wanted.FetchOffset,
            wanted.PartitionMaxBytes,
            new(wanted.CurrentLeaderEpoch),
            new(wanted.LastFetchedEpoch),
            wanted.LogStartOffset
        );

    public void EndFetch()
    {
        UsedBy = null;
        Targets.EndFetch();
        if (_isClosed)
            Targets.Dispose();
        Released.Advance(Fetches);
    }

    /// <summary>Stops watching the partitions, as soon as no fetch uses them.</summary>
    public void Close()
    {
        _isClosed = true;
        if (!IsInUse)
            Targets.Dispose();
    }

    private void Set(FetchKey key, FetchPosition wanted)
    {
        if (_byKey.TryGetValue(key, out var known))
        {
            known.Wanted = wanted;
            Targets.MakeDue(known);
        }
        else
        {
            _byKey[key] = Targets.Add(key, wanted);
        }
    }

    private void Forget(List<FetchRequest.ForgottenTopic> topics)
    {
        HashSet<FetchTarget> forgotten = [];
        foreach (
            var key in topics.SelectMany(topic => topic.Partitions.Select(partition => new FetchKey(topic.TopicId, topic.Topic, partition)))
        )
        {
            if (_byKey.Remove(key, out var target))
                forgotten.Add(target);
        }

        Targets.Remove(forgotten);
    }
}
