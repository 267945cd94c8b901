using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Security;
using LogCluster.Standby.Following;
using LogCluster.Standby.Promoting;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Commands;

/// <summary>
/// Starts a standby or a failback, or changes the options of a running standby. It first takes a sync point and plans everything, so a
/// mistake throws <see cref="PermanentFailureException"/> and changes nothing. An instance serves one request.
/// </summary>
internal sealed class StartCommand(StandbyContext node, StandbyState state, StandbyRequest request, DiscardGuard guard)
{
    /// <summary>The distance between the producer ids of two clusters. A quorum recovery skips a hundredth of it.</summary>
    private const long ProducerIdDistance = 100 * MetadataImageRecords.ProducerIdLeap;

    private const int LagMsMin = 5_000;
    private const int BytesPerSecondMin = 1_024;
    private const int OptionsBytesMax = 8_192;
    private const string SavedNote = "Each leader saves the discarded records as *.log.truncated in its log directory.";

    private readonly StandbyReport _report = new() { State = node.NextOf(state, state.IsFollowing() ? state.Role : StandbyRole.Following) };
    private readonly SourceConfig? _config = request.Properties is null ? null : new() { Properties = request.Properties };

    private StandbyState Next => _report.State;

    /// <summary>Describes a planned failback or resync of one topic.</summary>
    public static StandbyReport.StandbyTopic Describe(RejoinPlan plan, IndexedPoint point, StandbyReport report)
    {
        var isFull = plan.FullCopyReason is not null;
        var described = Describe(plan.Topic.Name, point);
        described.CommonOffsets = isFull ? 0 : plan.Logs.Sum(log => plan.CommonOffsets[log.Partition] - log.StartOffset);
        (described.DiscardedOffsets, described.Problem) = (plan.DiscardedCount, plan.FullCopyReason ?? "");
        if (plan is { SavesRecords: true, DiscardedCount: > 0 } && !report.Notes.Contains(SavedNote))
            report.Notes.Add(SavedNote);
        if (!plan.SavesRecords || plan.DiscardsRemoteRecords)
            report.Notes.Add(
                $"Warning: the discarded records of {plan.Topic.Name} are not saved{(plan.SavesRecords ? " from tiered storage" : "")}."
            );
        return described;
    }

    public async Task<StandbyReport> RunAsync()
    {
        ApplyOptions();
        using var client = new SourceClient(node, Next, _config);
        var source = new SourceCluster(node, client);
        await IdentifyAsync(source);
        var point = new IndexedPoint(await source.TakePointAsync(new(), previous: null));
        await source.RequireAccessAsync(request.Force ? [] : point.Topics);
        Next.Brokers = client.Advertised;
        FitConfig(client.Security);
        var adopted = node.SelectedBy(Next).FindAll(topic => !node.Image.IsStandbyCopy(topic.Name));
        CheckTopics(point, adopted);
        await CheckDirectionAsync(source, point, adopted);
        await PlanAsync(source, point, adopted);
        CheckSetup(point);
        var firstProducerId = state.IsFollowing()
            ? null
            : await PlanProducerIdsAsync(point.Sync.Point.NextProducerId, isFailback: adopted.Count > 0);
        if (!request.Execute)
            return _report;

        if (firstProducerId is { } first && node.Failpoints.SkipsProducerIds)
            await node.Cluster.LiveBrokers.ForEachAsync(1, broker =>
                node.Steps.SendAsync(broker, RpcCalls.SkipProducerIds, new() { FirstIdMin = first })
            );
        if (await node.PointsTopic.FindOrCreateAsync() is null)
            throw new RetryLaterException(
                $"{SystemTopic.SyncPoints.Name} cannot be created; it requires {SystemTopic.SyncPoints.ReplicationKey} live brokers"
            );
        await node.AlterAsync(
            state,
            new()
            {
                State = Next,
                Config = _config,
                AdoptedTopicIds = adopted.ConvertAll(topic => topic.Id),
            }
        );
        return _report;
    }

    private static StandbyReport.StandbyTopic Describe(string topic, IndexedPoint point) =>
        new()
        {
            Name = topic,
            IsOfQueue = point.IsOfQueue(topic),
            Status = CopyStatus.Copying,
        };

    private void ApplyOptions()
    {
        var stored = StandbyKeys.Decode<SourceConfig>(
            node.Image.ConfigsOf(ConfigResource.AllBrokers).GetValueOrDefault(StandbyKeys.Config)
        );
        // Otherwise an administrator could have the stored password sent to any address.
        if (request.Source != state.Source && _config is null && stored.Properties is not [])
            throw new PermanentFailureException("a new source address requires --source-config");
        (Next.Source, Next.Include, Next.Exclude) = (request.Source, request.Include ?? state.Include, request.Exclude ?? state.Exclude);
        Next.Brokers = request.Source == state.Source ? state.Brokers : [];
        Next.BytesPerSecond = request.BytesPerSecond < 0 ? state.BytesPerSecond : request.BytesPerSecond;
        Next.LagMs = request.LagMs < 0 ? state.LagMs : request.LagMs;
        if (Next.LagMs is < LagMsMin or > TimeSpan.MillisecondsPerDay || Next.BytesPerSecond < BytesPerSecondMin)
            throw new PermanentFailureException("--lag must be between 5s and 1d, and --throttle at least 1KB");
        if (!state.IsFollowing())
            (Next.Generation, Next.Promotion) = (node.NewId(), null);
        if (VersionPrefix.Encode(Next).Length > OptionsBytesMax)
            throw new PermanentFailureException($"the addresses and patterns exceed {OptionsBytesMax} bytes; use wildcards");
    }

    /// <summary>Reduces a CA bundle to the source's authorities if the client properties do not fit into their setting.</summary>
    private void FitConfig(ClientSecurity security)
    {
        if (_config is null || Fits())
            return;
        var properties = _config.Properties.ConvertAll(one => (Key: one.Name, one.Value));
        var authorities = PortableSecurity.ReduceTrustStore(properties, security);
        _config.Properties = properties.ConvertAll(one => new SourceConfig.SourceProperty { Name = one.Key, Value = one.Value });
        if (!Fits())
            throw new PermanentFailureException("the client properties exceed 24 KB; shorten the certificate chain or the JAAS options");
        _report.Notes.Add(
            $"The trust store is too large to store, so the standby trusts only {Excerpt.OfNames(authorities)} and other roots of the same "
                + "organization. If the source moves to another CA, repeat this command."
        );

        bool Fits() => StandbyKeys.Encode(_config).Length <= short.MaxValue;
    }

    private async Task IdentifyAsync(SourceCluster source)
    {
        try
        {
            (Next.SourceClusterId, Next.IsKafka) = await source.IdentifyAsync();
        }
        catch (Exception e) when (e.IsTransient())
        {
            throw new PermanentFailureException(
                $"broker {node.Self} cannot use {request.Source}: {e.Message.TrimEnd('.')}; check the address and --source-config",
                e
            );
        }

        if (Next.SourceClusterId == node.Services.ClusterId)
            throw new PermanentFailureException(
                $"{request.Source} has the id of this cluster; a standby must be another cluster, with its own cluster id"
            );
        var isWhole = Next is { IsKafka: false, Include: [], Exclude: [] };
        Next.WithUsers = request.WithUsers < 0 ? (state.IsFollowing() ? state.WithUsers : isWhole) : request.WithUsers > 0;
    }

    private void CheckTopics(IndexedPoint point, List<TopicImage> adopted)
    {
        var image = node.Image;
        var conflicts = adopted.FindAll(topic => point.Find(topic.Name) is not { } saved || !RejoinPlanner.AreRelated(topic, saved, image));
        if (conflicts.Count < adopted.Count)
            conflicts.RemoveAll(topic => node.IsManaged(topic.Name));
        if (conflicts.Count > 0)
            throw new PermanentFailureException(
                "these topics exist in this cluster, but share no history with the source: "
                    + $"{Excerpt.OfNames(conflicts.ConvertAll(topic => topic.Name))}; delete them or their queues, or use --exclude"
            );
        foreach (var topic in point.Topics.Where(topic => image.FindTopic(topic.Name) is null))
        {
            if (topic.Problem.Length > 0 && !request.Force)
                throw new RetryLaterException(
                    $"{topic.Name} cannot be copied, because {topic.Problem}; fix that, or use --exclude or --force"
                );
            var settings = point.SettingsOf(topic, image, node.Config).Select(one => KeyValuePair.Create(one.Name, one.Value));
            if (TopicConfigs.Validate(node.Config, settings) is { } fault)
                throw new PermanentFailureException($"the settings of {topic.Name} are invalid in this cluster: {fault}");
        }

        var tiered = point.Topics.FindAll(topic =>
            TopicConfigs.TurnsTieringOn(point.Selection.Settings[ConfigResource.Topic(topic.Name)].Select(one => (one.Name, one.Value)))
        );
        if (tiered.Count > 0 && !BucketSettings.IsServed(node.Config))
            _report.Notes.Add(
                "This cluster has no tiered storage, "
                    + $"so all of {Excerpt.OfNames(tiered.ConvertAll(topic => topic.Name))} must fit on its disks."
            );
        if (point.Topics is [])
            _report.Notes.Add("Warning: the source has no topic that the patterns select and that its user may describe.");
    }

    /// <summary>
    /// Rejects a failback in the wrong direction. A plan without discarded records is no exception, because clients can write to an
    /// unfenced topic until the role changes.
    /// </summary>
    private async Task CheckDirectionAsync(SourceCluster source, IndexedPoint point, List<TopicImage> adopted)
    {
        var image = node.Image;
        var unfenced = adopted.FindAll(topic =>
            !image.IsFenced(topic.Name) && point.Find(topic.Name) is { } saved && RejoinPlanner.AreRelated(topic, saved, image)
        );
        var newer = unfenced.FindAll(topic => TopicCopy.Of(topic.Name, image)?.Timeline > point.Find(topic.Name)!.Timeline);
        if (point.Sync.IsOfDrill && unfenced.Count > newer.Count && !request.Force)
            throw new PermanentFailureException(
                $"{request.Source} was promoted in a drill, so this cluster still seems to be the primary; "
                    + "to end the drill, run the command in the other cluster; to discard this cluster's newer records, add --force"
            );
        if (newer is [] || request.Force || (state is { Promotion.MayBeDrill: true } && await source.IsWritableAsync()))
            return;
        throw new PermanentFailureException(
            $"this cluster was promoted, so it seems to be the primary for {Excerpt.OfNames(newer.ConvertAll(topic => topic.Name))}; "
                + "run the command in the other cluster, or add --force to discard the newer records"
        );
    }

    private void CheckSetup(IndexedPoint point)
    {
        var checks = new SetupChecks(node, Next, point);
        if (!request.Force && checks.FindProblems().FirstOrDefault() is { } problem)
            throw new PermanentFailureException($"the standby would not become ready. {problem.TrimEnd('.')}");
        _report.Notes.AddRange([.. checks.FindProblems(), .. checks.FindNotes()]);
        if (point.DefaultsFor(node.Config).Select(one => $"{one.Name}={one.Value}").ToList() is [_, ..] defaults)
            _report.Notes.Add($"The copies get the source's broker defaults as topic settings: {string.Join(", ", defaults)}.");
    }

    private async Task PlanAsync(SourceCluster source, IndexedPoint point, List<TopicImage> adopted)
    {
        var plans = await new RejoinPlanner(node, source.Client, point).PlanAsync(adopted);
        guard.Check(plans);
        _report.Topics.AddRange(plans.Select(plan => Describe(plan, point, _report)));
        _report.Topics.AddRange(
            point.Topics.Where(topic => node.Image.FindTopic(topic.Name) is null).Select(topic => Describe(topic.Name, point))
        );
        await CopyEstimate.AddAsync(_report, plans, point, source.Client);
        var dropped = node.SelectedBy(state).Select(topic => topic.Name).Where(name => !Next.Selects(name)).ToList();
        if (state.Role == StandbyRole.None || dropped is [])
            return;
        if (state.IsFollowing())
            await guard.CheckDeletionAsync(dropped);
        _report.Notes.Add(
            $"Warning: the patterns no longer select {Excerpt.OfNames(dropped)}, "
                + $"which this cluster {(state.IsFollowing() ? "deletes" : "unfences")}."
        );
    }

    /// <summary>
    /// Returns the first producer id that this cluster may assign; null if its range is safe. A new standby moves above its source, whose
    /// logs may have ids of all earlier clusters. The random part separates it from earlier standbys of that source.
    /// </summary>
    private async Task<long?> PlanProducerIdsAsync(long sourceId, bool isFailback)
    {
        var distance = node.Image.NextProducerId - sourceId;
        if ((isFailback ? Math.Abs(distance) : distance) >= ProducerIdDistance / 2)
            return null;
        var brokers = await node
            .Cluster.LiveBrokers.Select(broker => node.Steps.SendAsync(broker, RpcCalls.DescribeStandbyLogs, new()))
            .InOrderAsync();
        if (brokers.Exists(broker => broker.HasProducers))
        {
            const string Remedy =
                "restart its brokers and producers before a promotion, and use new transactional ids for the copied topics";
            _report.Notes.Add(
                request.Force
                    ? $"Warning: this cluster has assigned producer ids; {Remedy}."
                    : throw new PermanentFailureException(
                        $"this cluster has assigned producer ids that the source may use too; add --force, then {Remedy}"
                    )
            );
        }

        return sourceId + ProducerIdDistance + (node.NextRandom(10_000) * (ProducerIdDistance / 100_000));
    }
}
