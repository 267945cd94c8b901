using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Records;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;
using LogCluster.StateMachines;

namespace LogCluster.Node.Modules;

/// <summary>
/// Stores the end offsets of topics in the metadata before their deletion, and whether they have running consumers. The controller has
/// neither, and a client may recreate a topic milliseconds after its deletion. Thread-safe.
/// <para>
/// A running consumer is a connection that has fetched, or a subscribed group member, which may be paused since it reconnected. If a broker
/// or a group coordinator is unavailable, the topic counts as having consumers: a needless offset gap is harmless, but reused offsets are
/// not.
/// </para>
/// </summary>
public sealed class DeletionSurvey(
    PartEnvironment node,
    TopicReaders readers,
    GroupCoordinator groups,
    ControllerClient controller,
    MetadataCache metadata
) : IDisposable
{
    /// <summary>How long to wait for group coordinators that are loading, as after a restart. It is half of the call's timeout.</summary>
    private static readonly TimeSpan GroupsTimeout = RpcCalls.EndTopicReads.Timeout / 2;

    private static readonly TimeSpan GroupsRetryInterval = TimeSpan.FromMilliseconds(20);

    private readonly LeaderRouter _router = new(node.Self, "admin", RpcCalls.EndTopicReads.Timeout, node.Replication, node.Runtime);

    /// <summary>Queries the brokers, and stores the result. Throws the exceptions of <see cref="ControllerFaults"/>.</summary>
    public async Task RunAsync(IEnumerable<TopicImage> deleted)
    {
        var image = metadata.Current;
        var topics = deleted.Where(topic => HasClientPositions(topic.Name, image)).ToList();
        if (topics is [] || !image.RunsOnly(ReleaseLevel.V013))
            return;
        // A consumer may still be connected to a broker that no longer has a replica.
        var brokers = image.Brokers.Values.Where(broker => !broker.IsFenced).Select(broker => broker.Id);
        var request = new EndTopicReadsRequest { TopicIds = topics.ConvertAll(topic => topic.Id) };
        var responses = await brokers.Select(broker => QueryAsync(broker, request)).InOrderAsync();
        var reports = responses.SelectMany(response => response?.Topics ?? []).ToLookup(report => report.TopicId);
        var mayMissReaders = responses.Exists(response => response is null) || HasOfflineGroups(image);
        var ends = new DeletedTopicList
        {
            Topics = topics.ConvertAll(topic => Combine(topic, [.. reports[topic.Id]], mayMissReaders)),
            DeletedAtMs = node.Runtime.TimestampMs,
        };
        if (await controller.StoreDeletedTopicsAsync(ends, image) is (_, { } error))
            throw new LeaderUnavailableException($"The controller did not store the end offsets: {error.Code} {error.Message}");
    }

    /// <summary>Serves <see cref="RpcCalls.EndTopicReads"/>.</summary>
    public async Task<DeletedTopicList> EndReadsAsync(EndTopicReadsRequest request)
    {
        readers.RemoveExpiredLimits();
        var image = metadata.Current;
        var ends = request.TopicIds.Distinct().Select(image.FindTopic).OfType<TopicImage>().Select(EndReads).ToList();
        var hasReaders = readers.TakeSnapshot();
        var subscribed = await FindSubscribedTopicsAsync();
        foreach (var end in ends)
        {
            var topic = image.TopicNamesById[end.TopicId];
            end.HasReaders = hasReaders(topic) || subscribed?.Contains(topic) != false;
        }

        return new() { Topics = ends };
    }

    public void Dispose() => _router.Dispose();

    /// <summary>Only the nodes keep positions in hidden topics.</summary>
    private static bool HasClientPositions(string topic, MetadataImage image) =>
        image.RoleOf(topic).HasClientPositions && !image.IsHidden(topic);

    private static bool HasOfflineGroups(MetadataImage image) =>
        image.FindTopic(SystemTopic.Offsets.Name)?.Partitions.Values.Any(partition => partition.Leader == NodeId.None) == true;

    /// <summary>Returns the topics of the group members on this node; null if they are unknown.</summary>
    private async Task<HashSet<string>?> FindSubscribedTopicsAsync()
    {
        var time = node.Runtime.Time;
        var startedAt = time.GetTimestamp();
        while (true)
        {
            var topics = await groups.FindSubscribedTopicsAsync(GroupsTimeout);
            if (topics is not null || time.GetElapsedTime(startedAt) >= GroupsTimeout)
                return topics;
            await Task.Delay(GroupsRetryInterval, time);
        }
    }

    private DeletedTopicList.TopicEnd EndReads(TopicImage topic) =>
        new()
        {
            TopicId = topic.Id,
            EndOffsets = readers.EndReads(topic.Id, () => [.. topic.Partitions.Keys.Select(index => EndOffsetOf(topic.Id, index))]),
        };

    /// <summary>Consumers may have read beyond the end of a replica outside the ISR.</summary>
    private long EndOffsetOf(Uuid topicId, int index) =>
        node.Partitions.Find(topicId, index) is { } partition && partition.Leadership.InSyncReplicas.Contains(node.Self)
            ? partition.Log.LogEndOffset
            : DeletedTopicImage.UnknownOffset;

    private async Task<DeletedTopicList?> QueryAsync(NodeId broker, EndTopicReadsRequest request)
    {
        try
        {
            return broker == node.Self
                ? await EndReadsAsync(request)
                : (await _router.RpcTo(broker).CallAsync(RpcCalls.EndTopicReads, request)).Response;
        }
        catch (IOException)
        {
            return null;
        }
    }

    private static DeletedTopicList.TopicEnd Combine(TopicImage topic, List<DeletedTopicList.TopicEnd> reports, bool mayMissReaders) =>
        new()
        {
            TopicId = topic.Id,
            HasReaders = mayMissReaders || reports.Exists(report => report.HasReaders),
            EndOffsets =
            [
                .. topic.Partitions.Keys.Select(index =>
                    reports.SelectMany(report => report.EndOffsets.Skip(index).Take(1)).Append(DeletedTopicImage.UnknownOffset).Max()
                ),
            ],
        };
}
