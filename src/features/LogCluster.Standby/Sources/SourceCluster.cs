using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Sources;

/// <summary>
/// The coordinator's operations on its source. They throw transient and permanent <see cref="Failures"/>.
/// </summary>
internal sealed class SourceCluster(StandbyContext node, SourceClient client)
{
    private readonly PointDeltas _deltas = new();

    public SourceClient Client => client;

    /// <summary>The size in which the last sync point has crossed the link; null if it was not compressed.</summary>
    public int? DeltaBytes { get; private set; }

    private StandbyState State => client.State;

    /// <summary>Returns the cluster id and the software of the source, after checking that it is supported.</summary>
    public async Task<(string ClusterId, bool IsKafka)> IdentifyAsync()
    {
        var versions = await ReadVersionsAsync();
        SourceVersions.Check(versions);
        var clusterId = (await client.DescribeAsync(topics: [])).ClusterId
            ?? throw new PermanentFailureException("the source has no cluster id");
        return (clusterId, versions.LogClusterVersion.Length == 0);
    }

    /// <summary>Takes a sync point. A topic that cannot be read has a problem, and no valid offsets.</summary>
    /// <param name="request">The options of a final sync point, to which the selection is added.</param>
    public async Task<SyncPoint> TakePointAsync(TakeSyncPointRequest request, SyncPoint? previous)
    {
        SyncPoint point;
        if (State.IsKafka)
        {
            point = await new KafkaSnapshot(node, client).TakeAsync(previous);
        }
        else
        {
            await client.DescribeAsync(topics: []);
            (request.ClusterId, request.WithUsers) = (State.SourceClusterId, State.WithUsers);
            (request.Include, request.Exclude) = (State.Include, State.Exclude);
            (request.AcceptsDelta, request.DeltaBaseId) = (true, _deltas.BaseId);
            var response = await client.CallAsync(client.AnyBroker, RpcCalls.TakeSyncPoint, request);
            (point, DeltaBytes) = (_deltas.Expand(response), response.Delta.IsEmpty ? null : response.Delta.Length);
            // At other times, a fence of this generation comes from a clone of this cluster.
            if (point.FencedBy == State.Generation && State.Role != StandbyRole.Following)
                point.FencedBy = Uuid.Zero;
        }

        (point.Generation, point.Include, point.Exclude, point.HasUsers) = (
            State.Generation,
            State.Include,
            State.Exclude,
            State.WithUsers
        );
        return point;
    }

    /// <summary>Checks that the source user may read these topics, and that all advertised brokers are reachable.</summary>
    public async Task RequireAccessAsync(List<RestorePoint.SavedTopic> topics)
    {
        var metadata = await client.DescribeAsync(topics: null);
        var readable = metadata.Topics.Where(topic => KafkaSnapshot.Allows(topic.TopicAuthorizedOperations, AclOperation.Read));
        if (topics.ExceptBy(readable.Select(topic => topic.TopicId), topic => topic.Id).ToList() is [_, ..] denied)
            throw new PermanentFailureException(
                $"the source user lacks READ on {Excerpt.OfNames(denied.ConvertAll(topic => topic.Name))}; "
                    + "grant it, omit them with --exclude, or add --force"
            );
        await metadata.Brokers.ForEachAsync(int.MaxValue, broker => client.DescribeAsync(new(broker.Host, broker.Port), topics: []));
    }

    /// <summary>Returns whether any known broker responds, and may still accept writes.</summary>
    public async Task<bool> IsWritableAsync() => (await client.Bootstrap.Select(IsWritableAsync).InOrderAsync()).Contains(true);

    /// <summary>Returns the role and standby epoch of a LogCluster source.</summary>
    private Task<StandbyState> ReadStateAsync(PeerAddress? broker = null) =>
        client.CallAsync(broker ?? client.AnyBroker, RpcCalls.FenceSource, new() { ClusterId = State.SourceClusterId });

    /// <summary>
    /// Sets or lifts this standby's fence. It reads the source's epoch, and only then confirms that this coordinator is current. Any
    /// request of a successor therefore invalidates this request, however long it is delayed.
    /// </summary>
    public async Task FenceAsync(bool isFenced)
    {
        await client.DescribeAsync(topics: []);
        var request = new FenceSourceRequest
        {
            ClusterId = State.SourceClusterId,
            Epoch = (await ReadStateAsync()).Epoch,
            IsFenced = isFenced,
            Generation = State.Generation,
            Include = State.Include,
            Exclude = State.Exclude,
        };
        await node.FetchImageAsync();
        node.RequireEpoch(State.Epoch);
        await client.CallAsync(client.AnyBroker, RpcCalls.FenceSource, request);
    }

    private async Task<ApiVersionsResponse> ReadVersionsAsync()
    {
        for (var left = client.Bootstrap.Count - 1; ; left--)
        {
            try
            {
                return await client.VersionsOfAsync(client.AnyBroker);
            }
            catch (Exception e) when (e.IsTransient() && left > 0 && !SourceClient.IsRejection(e))
            {
                client.Rotate();
            }
        }
    }

    private async Task<bool> IsWritableAsync(PeerAddress broker)
    {
        var hasResponded = false;
        try
        {
            await client.DescribeAsync(broker, topics: []);
            hasResponded = true;
            return State.IsKafka
                || await ReadStateAsync(broker) is not { Role: StandbyRole.Fenced } fence
                || !node.SelectedTopics.TrueForAll(topic => fence.Selects(topic.Name));
        }
        catch (Exception e) when (e.IsTransient() || e.IsPermanent())
        {
            return hasResponded || SourceClient.IsRejection(e);
        }
    }
}
