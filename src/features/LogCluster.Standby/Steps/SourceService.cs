using LogCluster.Backup.Rounds;
using LogCluster.Node.Rpc;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Steps;

/// <summary>
/// Serves the calls that a standby sends to any broker of its source. The source stores nothing but its fence. Thread-safe.
/// </summary>
internal sealed class SourceService(StandbyContext node)
{
    /// <summary>The number of standbys whose last sync point stays in memory, and for how long.</summary>
    private const int BasesMax = 4;
    private const int BaseMsMax = 300_000;

    /// <summary>The last sync point of each standby, by its cluster id. It requires the turn.</summary>
    private readonly Dictionary<string, PointDeltas> _bases = [with(StringComparer.Ordinal)];

    private readonly CommitPause _pause = new(node, node.Steps);

    /// <summary>Admits one snapshot at a time, because each is built outside the memory pools.</summary>
    private readonly AsyncLock _turn = new();

    public async Task<SyncPoint> TakeSyncPointAsync(TakeSyncPointRequest request, RpcContext context)
    {
        using var turn = await _turn.AcquireAsync();
        var point = await TakeAsync(request, context);
        return request.AcceptsDelta ? BaseOf(request.StandbyClusterId).Compress(point, node.NewId(), request.DeltaBaseId) : point;
    }

    /// <summary>
    /// Reads, sets or lifts a standby's fence. An operator's fence already covers all topics, and only an operator lifts it.
    /// </summary>
    public async Task<StandbyState> FenceAsync(FenceSourceRequest request, RpcContext context)
    {
        var state = await RequirePrimaryAsync(request.ClusterId);
        if (request.Epoch < 0)
            return state;
        if (request.Epoch != state.Epoch)
            throw new RetryLaterException("the role has just changed");
        var isOwn = state.Role == StandbyRole.None || state.Generation == request.Generation;
        if (request.IsFenced && !isOwn && !state.Generation.IsZero)
            throw new PermanentFailureException("an earlier promotion has set a fence; to replace it, run logctl standby fence there");
        var next = node.NextOf(state, request.IsFenced || !isOwn ? StandbyRole.Fenced : StandbyRole.None);
        if (request.IsFenced && isOwn)
            (next.Generation, next.Include, next.Exclude) = (request.Generation, request.Include, request.Exclude);
        await node.ChangeAsync(state, next);
        if (next.Role != state.Role)
            node.Services.Authorizer.Audit.Changed(
                context.Sender.Caller,
                context.Sender.Request,
                request.IsFenced ? "fenced the cluster" : "unfenced the cluster"
            );
        return next;
    }

    private PointDeltas BaseOf(string standby)
    {
        if (_bases.TryGetValue(standby, out var known))
            return known;
        if (standby.Length == 0 || _bases.Count == BasesMax)
            return new();
        node.Spawn(() => ExpireAsync(standby));
        return _bases[standby] = new();
    }

    /// <summary>Releases the last sync point of a standby once that has stopped.</summary>
    private async Task ExpireAsync(string standby)
    {
        for (var seenId = Uuid.Zero; await node.PauseAsync(BaseMsMax); )
        {
            using var turn = await _turn.AcquireAsync();
            if (_bases[standby].BaseId == seenId)
            {
                _bases.Remove(standby);
                return;
            }

            seenId = _bases[standby].BaseId;
        }
    }

    private async Task<SyncPoint> TakeAsync(TakeSyncPointRequest request, RpcContext context)
    {
        var state = await RequirePrimaryAsync(request.ClusterId);
        // The former source follows this cluster now. A later promotion makes it the primary, which a stale fence would stop.
        if (state.AwaitsFence && request.StandbyClusterId == state.SourceClusterId)
        {
            await node.ChangeAsync(state, node.NextOf(state, state.Role));
            state = await RequirePrimaryAsync(request.ClusterId);
        }

        var selection = new StandbyState { Include = request.Include, Exclude = request.Exclude };
        if (request.IsFinal)
            await RequireIdleAsync(state, node.SelectedBy(selection), request.AbortsTransactions);
        var snapshot = new ClusterSnapshot(node, node.Steps, _pause, new(), node.Time.WallClockMs())
        {
            StandbySelection = selection.Selects,
        };
        var (point, image) = await snapshot.TakeAsync();
        if (node.State.Epoch != state.Epoch)
            throw new RetryLaterException("the role has just changed");
        new SavedMetadata(node).AddPlainTo(point, image);
        foreach (var topic in point.Topics)
        {
            if (TopicCopy.Of(topic.Name, image) is { } copy)
                (topic.PeerId, topic.Timeline, topic.InheritedSettings) = (copy.SourceId, copy.Timeline, copy.InheritedSettings);
            topic.Partitions.ForEach(saved => saved.LeaderEpoch = image.Topics[topic.Name].Partitions[saved.Index].LeaderEpoch.Value);
        }

        // A backup omits this setting, but a promotion must not resume the retention of a restored topic.
        point.Metadata.AddRange(
            SavedMetadata.Encode(
                from topic in point.Topics
                where image.RestoreSourceOf(topic.Name) is not null
                select ConfigResource.Topic(topic.Name).ToRecord(MetadataImage.RestoreSourceKey, "standby")
            )
        );
        var ids = point.Topics.Select(topic => topic.Id).ToHashSet();
        point.Positions.RemoveAll(position => !selection.Selects(position.Topic));
        point.Shares.RemoveAll(share => !ids.Contains(share.TopicId));
        var isFenced = state.Role == StandbyRole.Fenced && (state.Include is [] || point.Topics.Exists(topic => state.Selects(topic.Name)));
        return new()
        {
            Point = point,
            MetadataOffset = image.NextOffset,
            Registrations =
            [
                .. image.Brokers.Values.Select(broker => new SyncPoint.SavedRegistration
                {
                    Offset = broker.Epoch,
                    IncarnationId = broker.IncarnationId,
                }),
            ],
            FencedBy = isFenced ? state.Generation : Uuid.Zero,
            IsOfDrill = state.Promotion is { IsDrill: true },
            Credentials = request.WithUsers ? CredentialsFor(context, image) : [],
            InternalTopicIds = [.. image.Topics.Values.Where(topic => SystemTopic.IsInternalName(topic.Name)).Select(topic => topic.Id)],
        };
    }

    private async Task<StandbyState> RequirePrimaryAsync(string clusterId)
    {
        if (clusterId != node.Services.ClusterId)
            throw new PermanentFailureException($"the cluster id is {node.Services.ClusterId} instead of {Excerpt.Of(clusterId)}");
        var image = await node.FetchImageAsync();
        if ((image.FindObstacle(ReleaseLevel.V012) ?? image.FindKafkaBroker()) is { } obstacle)
            throw new PermanentFailureException(obstacle);
        return image.Standby.IsCoordinated()
            ? throw new PermanentFailureException("a standby is running, and standbys cannot be chained")
            : image.Standby;
    }

    /// <summary>Checks that no topic can gain a record or a commit. Each leader applies the fence before it responds.</summary>
    private async Task RequireIdleAsync(StandbyState state, List<TopicImage> topics, bool abortsTransactions)
    {
        if (state.Role != StandbyRole.Fenced || !topics.TrueForAll(topic => state.Selects(topic.Name)))
            throw new PermanentFailureException("the fence has been lifted");
        var leaders = new LeaderCalls(node, state);
        var logs = await leaders.DescribeAsync(topics.SelectMany(topic => LeaderCalls.LogsOf(topic)));
        if (topics.Find(topic => logs.Require(topic).Exists(log => !log.IsCommitted)) is { } replicating)
            throw new RetryLaterException($"{replicating.Name} has records that are not replicated yet");
        if (topics.Find(topic => logs.Require(topic).Exists(log => log.LastStableOffset < log.EndOffset)) is not { } open)
            return;
        if (!abortsTransactions)
            throw new RetryLaterException($"{open.Name} has an open transaction");
        await leaders.AbortTransactionsAsync();
    }

    private List<ReadOnlyMemory<byte>> CredentialsFor(RpcContext context, MetadataImage image)
    {
        var isPrivate =
            node.Services.Settings.ProtocolOf(context.Connection.Listener).HasTls || ListenerSpec.IsLoopback(context.Sender.Caller.Host);
        return isPrivate || image.Credentials.Users.IsEmpty || !node.Failpoints.RequiresTls
            ? SavedMetadata.Encode(image.Credentials.Records().OfType<UserScramCredentialRecord>())
            : throw new PermanentFailureException(
                "user credentials require an encrypted connection; use a TLS listener, or add --without-users"
            );
    }
}
