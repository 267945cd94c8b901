using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Executes a restore plan. Each phase is idempotent, so the next coordinator can plan again and resume.
/// <code>
/// 1. create    the topics, hidden from clients, and the queues that own them: now no client can take their names
/// 2. state     owners, permissions, the settings of groups, committed offsets and the states of queues
/// 3. fill      the logs, and continue them beyond the offsets and leader epochs of the deleted logs
/// 4. connect   exchanges and bindings, so that no dead letter or due message finds its way missing
/// 5. pause     the running groups that subscribe to the topics, until their members have discarded their positions
/// 6. show      the topics that are complete, which resumes those groups
/// 7. compare   the cluster with the restore point
/// </code>
/// Damage costs one topic, which stays hidden. Any other lasting failure ends the run.
/// </summary>
internal sealed class RestoreRun(BackupContext node, StepSender steps, RestorePlan plan, Retries retries)
{
    /// <summary>The number of records per request, which fits into one batch even with the longest values.</summary>
    private const int RecordsPerRequest = 100;

    /// <summary>The number of topics that are filled concurrently. Each keeps one index, about 2 MB, in memory.</summary>
    private const int TopicsAtOnce = 8;

    private readonly TopologyRestore _topology = new(node, plan, retries);

    private IEnumerable<PlannedTopic> Topics => plan.Topics.Where(topic => topic.IsPending);

    private IEnumerable<PlannedQueue> Queues => plan.Queues.Where(queue => queue.Item.State == RestoreState.Pending);

    public async Task RunAsync()
    {
        await PrepareClusterAsync();
        if (plan.Schemas is { } schemas)
            await retries.RunAsync(() => schemas.RunAsync(steps));
        await ForEachAsync(Topics, topic => topic.Item, CreateAsync);
        // A client has registered a schema since the plan. The next plan compares the ids.
        if (plan.Topics.Exists(topic => topic is { Name: RegistryCall.Topic, Id.IsZero: true }))
            throw new PermanentFailureException($"{RegistryCall.Topic} was not created");
        FailQueuesWithoutTopics();
        await retries.RunAsync(SuspendExpiryAsync);
        await WriteStateAsync();
        // A damaged queue gets its bindings too, so that dead letters wait for it.
        await ForEachAsync(
            Queues.Where(queue => queue is { Topic: not null, Target.Copy: null }),
            queue => queue.Item,
            _topology.DeclareAsync
        );
        await FillAsync();
        foreach (var some in new LogContinuity(node, steps, plan).EpochRecords().Chunk(RecordsPerRequest))
            await retries.RunAsync(() => AppendAsync(some));
        FailQueuesWithoutTopics();
        await ForEachAsync(Queues.Where(queue => queue.Topic is null), queue => queue.Item, _topology.DeclareAsync);
        await _topology.ConnectAsync();
        await ForEachAsync(Queues.Where(queue => queue.Target.Copy is not null), queue => queue.Item, _topology.DeclareCopyAsync);
        await _topology.AwaitHandoverAsync();
        await retries.RunAsync(CheckOffsetsAsync);
        FailQueuesWithoutTopics();
        await retries.RunAsync(PublishTopicsAsync);
        await retries.RunAsync(() => RestoreComparison.RunAsync(node, steps, plan));
    }

    /// <summary>Runs phases 2 and 4 for a standby's promotion, whose hidden topics are already filled.</summary>
    public async Task RestoreStateAsync()
    {
        await ConfigureBrokersAsync();
        await WriteStateAsync();
        await ForEachAsync(Queues, queue => queue.Item, _topology.DeclareAsync);
        await _topology.ConnectAsync();
        await retries.RunAsync(CheckOffsetsAsync);
    }

    private async Task WriteStateAsync()
    {
        await WriteMetadataAsync();
        await WritePositionsAsync();
        await WriteSharesAsync();
    }

    private async Task ConfigureBrokersAsync()
    {
        if (node.UnlessOmitted(RestorePart.BrokerSettings, plan.BrokerSettings).Any())
            await retries.RunAsync(() => node.ConfigureAsync([ConfigResource.AllBrokers], plan.BrokerSettings));
    }

    private async Task PrepareClusterAsync()
    {
        await ConfigureBrokersAsync();
        // Producers of the source may still run, and reach this cluster under the same address.
        var unused = new SkipProducerIdsRequest { FirstIdMin = plan.Point.NextProducerId + MetadataImageRecords.ProducerIdLeap };
        if (plan.Archive.Id != node.BackupId)
            await retries.RunAsync(() =>
                node.Cluster.LiveBrokers.ForEachAsync(1, broker => steps.SendAsync(broker, RpcCalls.SkipProducerIds, unused))
            );
    }

    /// <summary>Pauses TTLs and retention for restored queues whose topic still exists, until the operator resumes them.</summary>
    private async Task SuspendExpiryAsync()
    {
        foreach (var queue in Queues.Where(queue => queue.Topic is null && node.Image.RestoreSourceOf(queue.Target.Topic) is null))
            await node.ConfigureAsync([ConfigResource.Topic(queue.Target.Topic)], (MetadataImage.RestoreSourceKey, plan.Archive.Id));
    }

    private async Task CreateAsync(PlannedTopic topic)
    {
        var wanted = new CreateTopicsRequest.CreatableTopic
        {
            Name = topic.Name,
            NumPartitions = topic.Saved.Partitions.Count,
            ReplicationFactor = topic.Item.ReplicationFactor,
            TargetReplicationFactor =
                plan.Request.ReplicationFactor > 0 ? (short)0 : short.CreateSaturating(node.Config.DefaultReplicationFactor),
            Configs =
            [
                .. topic
                    .Settings.Where(setting =>
                        node.Failpoints.Omitted != RestorePart.TopicSettings || setting.Name == AmqpTopics.QueueIdKey
                    )
                    .Select(setting => new CreateTopicsRequest.CreatableTopicConfig { Name = setting.Name, Value = setting.Value }),
                new() { Name = MetadataImage.RestoreSourceKey, Value = topic.Source },
                new() { Name = MetadataImage.RestoreIncompleteKey, Value = "true" },
                new() { Name = BackupKeys.OriginKey, Value = topic.Source },
            ],
        };
        var result = (await node.Services.Controller.CreateTopicsAsync(new() { Topics = [wanted] })).Topics[0];
        // A broker takes no replicas while it restarts.
        if (result.ErrorCode == ErrorCode.InvalidReplicationFactor)
            throw new RetryLaterException(result.ErrorMessage?.TrimEnd('.'));
        if (result.ErrorCode != ErrorCode.TopicAlreadyExists)
            Failures.Check(result.ErrorCode, result.ErrorMessage);
        var image = await node.FetchImageAsync();
        if (image.RestoreSourceOf(topic.Name) != topic.Source)
            throw new PermanentFailureException($"a client created the topic {topic.Name} during the restore");
        topic.Id = image.Topics[topic.Name].Id;
    }

    /// <summary>
    /// Restores owners, group settings, ACLs, quotas and users. Existing group settings are preserved. Related records share one request,
    /// because the controller adds only what is missing.
    /// </summary>
    private async Task WriteMetadataAsync()
    {
        var groups = plan
            .Contents.GroupSettingsOf(Topics.Select(topic => topic.Saved))
            .Where(group => node.Image.ConfigsOf(group.Key).IsEmpty);
        List<IEnumerable<IMetadataRecord>> units =
        [
            .. Topics.Select(topic => topic.Settings.FindAll(setting => setting.Owners.Count > 0)).Where(owned => owned.Count > 0),
            .. node.UnlessOmitted(RestorePart.GroupSettings, groups),
            .. Queues.Select(GroupSettingsOf),
            // Denials come first, and users last, so that none ever has more permissions than it had.
            .. node.UnlessOmitted(RestorePart.Access, plan.Access)
                .OrderBy(record =>
                    (
                        record is UserScramCredentialRecord,
                        CatalogEntry.In(record).Any(entry => entry.Key.Kind is CatalogKind.Permission or CatalogKind.Tags),
                        (record as AccessControlEntryRecord)?.PermissionType
                    )
                )
                .GroupBy(record => (record as UserScramCredentialRecord)?.Name ?? (object)record),
        ];
        foreach (var some in units.Chunk(RecordsPerRequest))
            await retries.RunAsync(() => AppendAsync(some.SelectMany(unit => unit)));
    }

    private List<ConfigRecord> GroupSettingsOf(PlannedQueue queue)
    {
        var group = new ConfigResource(ConfigResource.GroupType, queue.Target.Resource);
        var settings = plan.Contents.GroupSettingsOf(queue.Saved).Select(setting => RestoreContents.CopyOf(setting, group.Name));
        return [.. settings, group.ToRecord(AmqpTopics.QueueIdKey, $"{queue.Target.Id}")];
    }

    private async Task AppendAsync(IEnumerable<IMetadataRecord> records)
    {
        var request = new RestoreMetadataRequest
        {
            BrokerId = node.Self.Value,
            BrokerEpoch = node.Image.Brokers[node.Self].Epoch,
            Records = SavedMetadata.Encode(records),
        };
        var result = await node.Services.Controller.RestoreMetadataAsync(request, node.Image);
        if (result.Code == ErrorCode.UnsupportedVersion)
            throw new PermanentFailureException("the controller runs Apache Kafka; migrate it to LogCluster");
        Failures.Check(result.Code, result.Error?.Message);
        await node.FetchImageAsync();
    }

    /// <summary>Restores the committed offsets of the topics that are still hidden.</summary>
    public Task WritePositionsAsync()
    {
        foreach (var topic in Topics)
            topic.Positions.ForEach(position => position.TopicId = topic.Id);
        var groups = node.UnlessOmitted(RestorePart.CommittedOffsets, Topics)
            .SelectMany(topic => topic.Positions)
            .GroupBy(position => position.Group, StringComparer.Ordinal);
        return retries.ForEachAsync(groups.SelectMany(group => group.Chunk(RecordsPerRequest)), async some =>
        {
            await node.Services.OffsetsTopic.FindOrCreateAsync();
            await steps.SendAsync(SystemTopic.Offsets, some[0].Group, RpcCalls.RestoreGroupOffsets, new() { Positions = [.. some] });
        });
    }

    private async Task WriteSharesAsync()
    {
        List<SavedShare> shares =
        [
            .. from topic in Topics from share in plan.Contents.SharesOf(topic.Saved) select Translate(share, share.Group, topic.Id),
            .. from queue in Queues
            from share in plan.Contents.SharesOf(queue.Saved)
            select Translate(share, queue.Target.Resource, queue.Topic?.Id ?? node.Image.Topics[queue.Target.Topic].Id),
        ];
        await retries.ForEachAsync(node.UnlessOmitted(RestorePart.DeliveryStates, shares), async share =>
        {
            await node.ShareStateTopic.FindOrCreateAsync();
            var key = new ShareKey(share.Group, new(share.TopicId, share.Partition));
            await steps.SendAsync(SystemTopic.ShareState, $"{key}", RpcCalls.RestoreShareState, new() { Share = share });
        });
        await retries.ForEachAsync(shares.GroupBy(share => share.Group, StringComparer.Ordinal), CreateShareGroupAsync);

        static SavedShare Translate(SavedShare share, string group, Uuid topicId) =>
            new()
            {
                Group = group,
                TopicId = topicId,
                Partition = share.Partition,
                State = share.State,
            };
    }

    private async Task CreateShareGroupAsync(IGrouping<string, SavedShare> group)
    {
        await node.Services.OffsetsTopic.FindOrCreateAsync();
        try
        {
            await steps.SendAsync(SystemTopic.Offsets, group.Key, RpcCalls.CreateShareGroup, new() { Shares = [.. group] });
        }
        catch (Exception e) when (e.IsPermanent())
        {
            plan.AddDifferences($"The share group {group.Key} cannot resume: {e.Message.TrimEnd('.')}.");
        }
    }

    /// <summary>Restores the records of all topics, within the throughput limit of the restore.</summary>
    private Task FillAsync()
    {
        var pacer = new Pacer(() => RecordRestore.RateOf(node, plan), node.Time);
        return Topics.ForEachAsync(TopicsAtOnce, topic =>
            TryAsync(topic.Item, new RecordRestore(node, steps, plan, topic, retries, pacer).RunAsync)
        );
    }

    private async Task CheckOffsetsAsync()
    {
        foreach (var (topic, problem) in await RestoreComparison.FindWrongOffsetsAsync(steps, plan, node.Image))
            Fail(topic.Item, problem);
    }

    private async Task PublishTopicsAsync()
    {
        var image = await node.FetchImageAsync();
        foreach (var topic in Topics.Where(topic => image.FindTopic(topic.Id) is null))
            Fail(topic.Item, "it was deleted during its restore");
        Invariant.Check(Topics.All(topic => topic.FinishedCount == topic.Saved.Partitions.Count));
        FailQueueWithItsCopies();
        await RecordDelayGapsAsync(image);
        await new SubscriberPause(node, steps, plan).RequireAsync();
        await node.ConfigureAsync(Topics.Select(topic => ConfigResource.Topic(topic.Name)), (MetadataImage.RestoreIncompleteKey, null));
        var restored = plan.Report.Items.FindAll(item => item.State == RestoreState.Pending);
        restored.ForEach(item => item.State = RestoreState.Restored);
        var names = Excerpt.OfNames(restored.ConvertAll(item => item.Name));
        if (restored.Count > 0)
            node.Log.LogTopicRestored(names, plan.Archive.Repository);
    }

    /// <summary>
    /// Records on each restored queue whether its delay queue copies had gaps. The copies cannot store this, because they delete
    /// themselves.
    /// </summary>
    private async Task RecordDelayGapsAsync(MetadataImage image)
    {
        var incomplete =
            from queue in Queues
            let copyTopics = queue.Copies.SelectMany(copy => Selection.TopicsOf(copy.Target))
            where queue.HasDelayGaps || copyTopics.Any(name => RestoreOrigin.Of(name, image) is { HasGaps: true })
            select queue.Topic;
        foreach (var topic in incomplete.OfType<PlannedTopic>())
        {
            var origin = RestoreOrigin.Of(topic.Name, image)! with { HasDelayGaps = true };
            await node.ConfigureAsync([ConfigResource.Topic(topic.Name)], (BackupKeys.OriginKey, $"{origin}"));
        }
    }

    private void FailQueuesWithoutTopics()
    {
        foreach (
            var queue in Queues.Where(queue => queue.Topic is { IsPending: false } || node.Image.FindTopic(queue.Target.Topic) is null)
        )
            Fail(queue.Item, $"its topic {queue.Target.Topic} is not restored");
        FailQueueWithItsCopies();
    }

    /// <summary>
    /// Propagates a restore failure between a queue and its delay queue copies, so that they are restored together or not at all. A copy
    /// without its queue would discard the due messages, and a queue without its copy would look complete after <c>restore cancel</c>.
    /// </summary>
    private void FailQueueWithItsCopies()
    {
        foreach (var queue in plan.Queues)
        {
            if (queue.Item.State == RestoreState.Pending && queue.Copies.Exists(copy => copy.Item.State == RestoreState.Failed))
                Fail(queue.Item, "its delayed messages are not restored");
            foreach (
                var copy in queue.Copies.Where(copy => (queue.Item.State, copy.Item.State) is (RestoreState.Failed, RestoreState.Pending))
            )
                Fail(copy.Item, "its queue is not restored");
        }
    }

    private Task ForEachAsync<T>(IEnumerable<T> parts, Func<T, BackupResponse.RestoreItem> itemOf, Func<T, Task> action) =>
        parts.ForEachAsync(StepSender.StepsAtOnce, part => TryAsync(itemOf(part), () => retries.RunAsync(() => action(part))));

    private async Task TryAsync(BackupResponse.RestoreItem item, Func<Task> action)
    {
        try
        {
            if (item.State == RestoreState.Pending)
                await action();
        }
        catch (Exception e) when (e.IsPermanent())
        {
            Fail(item, e.Message);
        }
    }

    private void Fail(BackupResponse.RestoreItem item, string problem)
    {
        (item.Problem, item.State) = (problem, RestoreState.Failed);
        node.Log.LogRestoreFailed($"{item.Name}: {problem}");
    }
}
