using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using LogCluster.Coordinators.Durability;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;

namespace LogCluster.Node.Partitions;

/// <summary>
/// The partitions that have a replica on this node. It creates, changes and removes them as the metadata says. Thread-safe; lookups take
/// no lock. A partition that cannot be applied, such as one whose log cannot be created, responds with errors until
/// <see cref="RetryMissing"/> succeeds.
/// </summary>
public sealed class PartitionTable(LiveConfig config, LogDirectorySet directories, ReplicationContext context, RecordRuleOf ruleOf)
{
    /// <summary>Held while partitions are created, changed and removed.</summary>
    private readonly Lock _changes = new();

    // Not to be iterated where order matters: the order of hashes differs from run to run.
    private readonly ConcurrentDictionary<(Uuid TopicId, int Partition), Partition> _byId = new();
    private readonly ConcurrentDictionary<TopicPartition, Partition> _byName = new();

    /// <summary>The partitions of each topic on this node. This and the sets below are guarded by the lock.</summary>
    private readonly SortedDictionary<Uuid, List<int>> _indexes = [];

    /// <summary>
    /// The replicas whose log failed to open, or may be in a log directory that failed to open. No new log is created for them.
    /// </summary>
    private readonly ConcurrentDictionary<(Uuid TopicId, int Partition), bool> _unavailable = new();

    /// <summary>Replicas to which the metadata could not be applied yet, because log creation or something unexpected failed.</summary>
    private readonly SortedSet<(Uuid TopicId, int Partition)> _missing = [];

    /// <summary>Replicas whose log was created empty since this node started.</summary>
    private readonly HashSet<(Uuid TopicId, int Partition)> _empty = [];

    /// <summary>Replicas that are being recopied from the leader. Their old log is retained until they rejoin the ISR.</summary>
    private readonly SortedSet<(Uuid TopicId, int Partition)> _copying = [];

    /// <summary>The preferred log directories of replicas that do not exist on this node yet (KIP-113).</summary>
    private readonly SortedDictionary<TopicPartition, Uuid> _preferredDirectories = [];

    /// <summary>
    /// Caches the sorted partition list, which every checkpoint requires. Adding or removing a partition replaces the box.
    /// </summary>
    private volatile StrongBox<Partition[]?> _sorted = new();

    private MetadataImage _image = MetadataImage.Empty;

    public LogDirectorySet Directories => directories;

    public DeletedLogs Deleted { get; } = new();

    public ExtensionPoint<IRetentionHolds> RetentionHolds { get; } = new();

    public DurableTopics Durable { get; } = new();

    /// <summary>
    /// Called under the lock when a partition's log directory differs from the metadata. Receives the actual directory id.
    /// </summary>
    public Action<Partition, Uuid>? Misplaced { get; set; }

    /// <summary>Called under the lock for each partition whose role may have changed, and for each that was closed.</summary>
    public Action<Partition>? RoleChanged { get; set; }

    /// <summary>Called under the lock for each replica that was opened or created.</summary>
    public Action<Partition>? Opened { get; set; }

    /// <summary>Called under the lock before a replica is deleted because a reassignment moved it to another broker.</summary>
    public Action<Partition>? MovedAway { get; set; }

    /// <summary>Called under the lock when the ISR of a locally led partition changes. Receives the previous ISR.</summary>
    public Action<Partition, ImmutableArray<NodeId>>? IsrChanged { get; set; }

    /// <summary>Called when a change to a partition fails. Changes to the other partitions continue.</summary>
    public Action<TopicPartition, Exception>? Failed { get; set; }

    /// <summary>Called under the lock after a partition's outdated log was renamed to preserve its files.</summary>
    public Action<TopicPartition>? SetAside { get; set; }

    /// <summary>
    /// Called when a partition stays offline because its only replica's directory is missing. Receives that directory's id.
    /// </summary>
    public Action<TopicPartition, Uuid>? DirectoryMissing { get; init; }

    /// <summary>Called when the only replica has lost its last records, with their number and the next offset.</summary>
    public Action<TopicPartition, long, long>? OffsetsSkipped { get; init; }

    private long WallClockMs => context.Time.WallClockMs();

    /// <summary>The partitions on this node, in order of topic and partition.</summary>
    public IReadOnlyList<Partition> All => _sorted.Value ??= [.. _byName.Values.OrderBy(partition => partition.TopicPartition)];

    public int Count => _byName.Count;

    /// <summary>Returns the offset below which a partition's records may expire by time; null until that is known in a moment.</summary>
    public long? FindExpiryEndOffset(Partition partition) =>
        partition is { Settings.HasDefaultRetention: true, Log.Config.DeletesByRetention: true }
            ? RetentionHolds.Current?.FindReleasedOffset(partition)
            : long.MaxValue;

    public Partition? Find(Uuid topicId, int partition) => _byId.TryGetValue((topicId, partition), out var found) ? found : null;

    public Partition? Find(string topic, int partition) =>
        _byName.TryGetValue(new TopicPartition(topic, partition), out var found) ? found : null;

    /// <summary>
    /// Updates the local partitions of the changed topics, or of all topics if this node's dynamic configuration changed.
    /// </summary>
    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        lock (_changes)
            ApplyAll(image, touched);
    }

    /// <summary>Retries the partitions to which the metadata could not be applied. Returns those that fail again.</summary>
    public IReadOnlyList<(Uuid TopicId, int Partition, PartitionImage Placed)> RetryMissing()
    {
        lock (_changes)
        {
            foreach (var topic in _missing.Select(missing => missing.TopicId).Distinct().ToList())
                ApplyTopic(_image.FindTopic(topic)!);
            return
            [
                .. _missing.Select(missing =>
                    (missing.TopicId, missing.Partition, _image.FindTopic(missing.TopicId)!.Partitions[missing.Partition])
                ),
            ];
        }
    }

    /// <summary>
    /// Replaces a follower's log with an empty log, to be replicated from the leader. Returns false if the replica is now removed, offline,
    /// the leader or in the ISR. At most one old log is retained: a log that fails before its copy completes is deleted.
    /// </summary>
    public bool TryCopyAgain(Partition partition)
    {
        var key = (partition.TopicId, partition.TopicPartition.Partition);
        lock (_changes)
        {
            if (
                _byId.GetValueOrDefault(key) != partition
                || partition.IsLeader
                || partition.IsOffline
                || _image.FindTopic(partition.TopicId) is not { } topic
            )
                return false;
            // Back in the ISR: the leader relies on the records in its log.
            if (
                topic.Partitions[key.Partition].InSyncReplicas.Contains(context.Self)
                || partition.Leadership.InSyncReplicas.Contains(context.Self)
            )
                return false;
            Detach(partition);
            TryChange(partition.TopicPartition, () =>
            {
                if (_copying.Add(key))
                    directories.MarkStray(partition.TopicPartition);
                else
                    directories.Delete(partition.TopicPartition);
            });
            ApplyTopic(topic);
            return true;
        }
    }

    /// <summary>
    /// Replaces a follower's log with that of its complete replacement, and creates a new partition for it. Returns false if the leader
    /// epoch has ended, or if a failure was reported.
    /// </summary>
    public bool TryInstall(Partition partition, Partition replacement, LogDirectory directory)
    {
        Invariant.Check(replacement.Following.IsCompleteReplacement);
        var name = partition.TopicPartition;
        lock (_changes)
        {
            if (partition.Following.Replacement != replacement || _image.FindTopic(partition.TopicId) is not { } topic)
                return false;
            Detach(partition);
            var isInstalled = TryChange(name, () =>
            {
                directory.Replacements.Install(replacement.Log, WallClockMs);
                Add(name, topic.Id, partition.Settings, topic.Partitions[name.Partition], replacement.HighWatermark.Current);
            });
            ApplyTopic(topic);
            return isInstalled;
        }
    }

    /// <summary>Re-evaluates a replica's fetcher assignment, to pause fetching before a repair or resume it afterwards.</summary>
    public void RefreshRole(Partition partition)
    {
        lock (_changes)
        {
            // The topic may have been deleted, and another one of its name created.
            if (_byId.GetValueOrDefault((partition.TopicId, partition.TopicPartition.Partition)) == partition)
                RoleChanged?.Invoke(partition);
        }
    }

    /// <summary>
    /// Sets the log directory in which to create a replica if it is later assigned to this node. The preference lasts until the topic is
    /// deleted or the node stops.
    /// </summary>
    public void PreferDirectory(TopicPartition partition, Uuid directory)
    {
        lock (_changes)
            _preferredDirectories[partition] = directory;
    }

    private void ApplyAll(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        var before = (Durable.NeedsFilters, _image.HasSchemaRegistry);
        var hadDurableTopics = !Durable.IsEmpty;
        if (!MinInSync.HasSameRule(_image, image))
            touched = [.. touched.Union(image.TopicNamesById.Keys)];
        var unopened = UnopenedLogs.FindAll(directories).Where(IsAssigned).ToList();
        _image = image;
        foreach (var removed in unopened.Where(name => !IsAssigned(name)))
            TryChange(removed, () => directories.MarkStray(removed));
        foreach (var gone in _preferredDirectories.Keys.Where(partition => image.FindTopic(partition.Topic) is null).ToList())
            _preferredDirectories.Remove(gone);
        _missing.RemoveWhere(missing => image.FindTopic(missing.TopicId) is null);
        foreach (var topicId in touched.Where(id => image.FindTopic(id) is null))
            RemoveAll(topicId);
        var affected = config.Apply(image) ? image.Topics.Values : touched.Select(image.FindTopic).OfType<TopicImage>();
        Durable.Apply(image, config.Current, touched.Union(affected.Select(topic => topic.Id)));
        // The settings of system topics and exchanges depend on these two properties of the cluster.
        if (before != (Durable.NeedsFilters, image.HasSchemaRegistry))
            affected = image.Topics.Values;
        foreach (var topic in affected)
            ApplyTopic(topic);
        if (!hadDurableTopics && !Durable.IsEmpty)
            FlushEarlierEpochs();
    }

    /// <summary>Flushes the group generations and producer epochs that were written before the first durable topic existed.</summary>
    private void FlushEarlierEpochs()
    {
        foreach (var topic in new[] { SystemTopic.Offsets, SystemTopic.Transactions })
        {
            foreach (var index in _image.FindTopic(topic.Name)?.Partitions.Keys ?? [])
                Find(topic.Name, index)?.Log.Journal.FlushSkipped();
        }
    }

    private void ApplyTopic(TopicImage topic)
    {
        PartitionSettings? settings = null;
        var minInSync = new MinInSync(_image, config.Current, topic.Name);
        foreach (var (index, placed) in topic.Partitions)
        {
            var (name, key) = (new TopicPartition(topic.Name, index), (topic.Id, index));
            PartitionSettings Settings() => TopicSettings.ForPartition(settings ??= SettingsOf(topic), minInSync, placed);
            if (TryChange(name, () => ApplyPartition(name, topic.Id, Settings(), placed)))
            {
                _missing.Remove(key);
                continue;
            }

            _missing.Add(key);
            if (!_byId.ContainsKey(key))
                _unavailable[key] = true;
        }
    }

    private PartitionSettings SettingsOf(TopicImage topic) =>
        TopicSettings.From(topic, _image, config.Current, context.Self, ruleOf, Durable);

    /// <summary>Applies a change to one partition. A failure is reported, and does not affect other partitions.</summary>
    private bool TryChange(TopicPartition name, Action change)
    {
        try
        {
            change();
            return true;
        }
        catch (Exception e)
        {
            Failed?.Invoke(name, e);
            return false;
        }
    }

    private void ApplyPartition(TopicPartition name, Uuid topicId, PartitionSettings settings, PartitionImage placed)
    {
        Invariant.Check(_changes.IsHeldByCurrentThread);
        _byId.TryGetValue((topicId, name.Partition), out var partition);
        if (!placed.Replicas.Contains(context.Self))
        {
            if (partition is null)
                return;
            TryChange(name, () => MovedAway?.Invoke(partition));
            Remove(partition);
            return;
        }

        partition ??= Add(name, topicId, settings, placed);
        if (partition is null)
            return;
        if (partition.Settings != settings)
            partition.Configure(settings);
        context.InterleaveChange?.Invoke(partition);
        var formerIsr = partition.Leadership.InSyncReplicas;
        partition.Apply(LeadershipOf(placed));
        if (partition.IsLeader && !formerIsr.SequenceEqual(partition.Leadership.InSyncReplicas))
            IsrChanged?.Invoke(partition, formerIsr);
        ReportDirectory(partition, placed);
        ReplicaIntegrity.UpdateMark(partition, directories, placed, context.Self, isNew: _empty.Contains((topicId, name.Partition)));
        if (placed.InSyncReplicas.Contains(context.Self))
        {
            var wasCopying = _copying.Remove((topicId, name.Partition));
            if (wasCopying)
                TryChange(name, () => directories.DeleteLatestStray(name));
        }

        RoleChanged?.Invoke(partition);
    }

    private static PartitionLeadership LeadershipOf(PartitionImage placed) =>
        new(placed.Leader, placed.LeaderEpoch, placed.PartitionEpoch, placed.Replicas, placed.InSyncReplicas)
        {
            AddingReplicas = placed.AddingReplicas,
            RemovingReplicas = placed.RemovingReplicas,
            LeaderRecoveryState = placed.LeaderRecoveryState,
        };

    /// <summary>Opens or creates the replica of a partition. Null when its log may be in a directory that is offline.</summary>
    /// <param name="highWatermark">Null for the value in the checkpoint.</param>
    private Partition? Add(TopicPartition name, Uuid topicId, PartitionSettings settings, PartitionImage placed, long? highWatermark = null)
    {
        if (directories.SetDuplicatesAside(name, topicId, placed.DirectoryOf(context.Self)))
            SetAside?.Invoke(name);
        if (directories.Find(name) is { } found)
        {
            var isAdopted = TryAdopt(found, topicId, placed);
            if (!isAdopted)
            {
                directories.MarkStray(name);
                SetAside?.Invoke(name);
            }
        }

        var assigned = placed.DirectoryOf(context.Self);
        if (!UnopenedLogs.TryResolve(directories, name, topicId, settings, placed, context.Self))
        {
            _unavailable[(topicId, name.Partition)] = true;
            return null;
        }

        // The controller learns the directory of a future log before the log moves there, see DirectoryMoves.
        if (
            directories.HasOffline
            && !DirectoryIds.IsReserved(assigned)
            && directories.Find(name) is null
            && (directories.Online.All(online => online.Id != assigned) || directories.HasFuture(name))
        )
        {
            _unavailable[(topicId, name.Partition)] = true;
            return null;
        }

        if (directories.Find(name) is null)
            directories.RecoverFuture(name, topicId, assigned, WallClockMs);
        if (directories.Find(name) is null && IsOnlyReplicaMissing(placed))
        {
            if (_unavailable.TryAdd((topicId, name.Partition), true))
                DirectoryMissing?.Invoke(name, assigned);
            return null;
        }

        if (directories.Find(name) is null)
            _empty.Add((topicId, name.Partition));
        var log = directories.GetOrCreate(
            name,
            topicId,
            settings.Log,
            WallClockMs,
            _preferredDirectories.Remove(name, out var preferred) ? preferred : assigned
        );
        _unavailable.TryRemove((topicId, name.Partition), out _);
        log.Config = settings.Log;
        // A standby copies the empty batches of its source.
        if (settings.Standby == StandbyMode.None)
            log.SkipTo(placed.FirstOffset, new(0), WallClockMs);
        // Other replicas restore lost records, and a restore or a standby fetches them again.
        if (placed.Replicas.Length == 1 && !settings.IsHidden && settings.Standby == StandbyMode.None)
        {
            var skipped = log.SkipLostOffsets(placed.LeaderEpoch, WallClockMs);
            if (skipped > 0)
                OffsetsSkipped?.Invoke(name, skipped, log.LogEndOffset);
        }

        var partition = new Partition(
            topicId,
            log,
            settings,
            LeadershipOf(placed),
            context,
            highWatermark ?? directories.HighWatermarkOf(log)
        );
        if (directories.Of(log).IsOffline)
            partition.TakeOffline();
        // The log may need maintenance already: retention, or the removal of idle producers.
        partition.Configure(settings);
        if (!_indexes.TryGetValue(topicId, out var indexes))
            _indexes[topicId] = indexes = [];
        indexes.Add(name.Partition);
        _byId[(topicId, name.Partition)] = partition;
        _byName[name] = partition;
        _sorted = new();
        Opened?.Invoke(partition);
        return partition;
    }

    /// <summary>
    /// True if the only replica was in a directory that this node no longer has. Its disk may just not be mounted, and an empty log would
    /// reuse its offsets. An unclean election gives it another directory.
    /// </summary>
    private bool IsOnlyReplicaMissing(PartitionImage placed) => placed.Replicas.Length == 1 && IsDirectoryAbsent(placed);

    private bool IsDirectoryAbsent(PartitionImage placed) =>
        placed.DirectoryOf(context.Self) is var known && !DirectoryIds.IsReserved(known) && directories.All.All(other => other.Id != known);

    /// <summary>
    /// Decides whether a log on the disk belongs to this topic. False for the log of a former topic of this name. A log that lost its
    /// <c>partition.metadata</c> belongs to the current topic, as in Kafka, unless it has a leader epoch that this topic has not reached.
    /// </summary>
    private bool TryAdopt(PartitionLog log, Uuid topicId, PartitionImage placed)
    {
        if (log.TopicId == topicId)
            return true;
        if (log.TopicId is { } known && !PartitionMetadata.IsDamaged(known, topicId))
            return false;
        if (log.LeaderEpochs.Latest > placed.LeaderEpoch)
            return false;
        directories.Of(log).AssignTopicId(log, topicId);
        return true;
    }

    /// <summary>
    /// Reports a replica's directory to the controller if the metadata names another. A replica that was reported as lost remains so until
    /// it rejoins the ISR, because its log may be an incomplete copy.
    /// </summary>
    private void ReportDirectory(Partition partition, PartitionImage placed)
    {
        if (placed.DirectoryOf(context.Self) == DirectoryIds.Lost && !placed.InSyncReplicas.Contains(context.Self))
            return;
        var (directory, known) = (directories.Of(partition.Log), placed.DirectoryOf(context.Self));
        if (WasReplaced(placed))
        {
            // The controller elects no leader in a lost directory. But a log that was moved to this one is complete, and only this broker
            // knows that. A restart forgets which logs were created empty, so an empty one never claims to be better than the other
            // replicas.
            var mayBeNew =
                _empty.Contains((partition.TopicId, partition.TopicPartition.Partition))
                || partition.Log.LogEndOffset <= placed.FirstOffset;
            // The leader now refills this log. After a restart, only the marker distinguishes an incomplete copy from a moved log.
            if (placed.Leader != NodeId.None && mayBeNew && !directory.IsOffline)
                directory.MarkReplacement(partition.Log, known);
            if (placed.Leader == NodeId.None && !mayBeNew && !directory.IsReplacement(partition.Log, known))
                Misplaced?.Invoke(partition, DirectoryIds.Unassigned);
            return;
        }

        if (known == directory.Id)
            return;
        if (!directory.IsOffline)
        {
            if (directories.FindMove(partition.Log)?.Target is not { IsOffline: false } target || target.Id != known)
                Misplaced?.Invoke(partition, directory.Id);
        }
        else if (!DirectoryIds.IsReserved(known))
        {
            // The log was to move to the known directory, and failed before. Another replica has to take over.
            Misplaced?.Invoke(partition, DirectoryIds.Lost);
        }
    }

    /// <summary>
    /// True for a replica outside the ISR whose directory this broker no longer has: the disk was replaced, or its logs were moved.
    /// </summary>
    private bool WasReplaced(PartitionImage placed) =>
        placed.Replicas.Length > 1 && !placed.InSyncReplicas.Contains(context.Self) && IsDirectoryAbsent(placed);

    /// <summary>
    /// Takes the partitions of a failed log directory offline. It also corrects the controller's directory assignment for replicas that are
    /// moving from or to it. Thread-safe.
    /// </summary>
    public void TakeOffline(LogDirectory directory)
    {
        // The lock waits for a partition that is being created.
        lock (_changes)
        {
            foreach (var partition in All)
            {
                TryChange(partition.TopicPartition, () =>
                {
                    var isHere = directories.Of(partition.Log) == directory;
                    if (isHere)
                        partition.TakeOffline();
                    if (
                        _image.FindTopic(partition.TopicId)?.Partitions.GetValueOrDefault(partition.TopicPartition.Partition) is { } placed
                        && (isHere || placed.DirectoryOf(context.Self) == directory.Id)
                    )
                        ReportDirectory(partition, placed);
                    if (isHere)
                        RoleChanged?.Invoke(partition);
                });
            }
        }
    }

    /// <summary>True for a replica of this node that is not served because its log or log directory could not be opened.</summary>
    public bool IsUnavailable(Uuid topicId, int partition) => _unavailable.ContainsKey((topicId, partition));

    /// <summary>True for a replica that the metadata assigns to this node, whether or not it is served.</summary>
    public bool IsAssigned(TopicPartition name) =>
        _image.FindTopic(name.Topic)?.Partitions.GetValueOrDefault(name.Partition)?.Replicas.Contains(context.Self) == true;

    private void Remove(Partition partition) => TryChange(partition.TopicPartition, () =>
        {
            _empty.Remove((partition.TopicId, partition.TopicPartition.Partition));
            Detach(partition);
            _copying.Remove((partition.TopicId, partition.TopicPartition.Partition));
            context.InterleaveChange?.Invoke(partition);
            directories.Delete(partition.TopicPartition);
        });

    private void Detach(Partition partition)
    {
        context.InterleaveChange?.Invoke(partition);
        _indexes[partition.TopicId].Remove(partition.TopicPartition.Partition);
        _byId.TryRemove((partition.TopicId, partition.TopicPartition.Partition), out _);
        _byName.TryRemove(partition.TopicPartition, out _);
        _sorted = new();
        partition.Close();
        RoleChanged?.Invoke(partition);
    }

    private void RemoveAll(Uuid topicId)
    {
        if (!_indexes.TryGetValue(topicId, out var indexes))
            return;
        foreach (var partition in indexes.ConvertAll(index => _byId[(topicId, index)]))
        {
            Remove(partition);
            if (config.Current.BackupUrl is { Length: > 0 })
                Deleted.Add(partition, context.Self, WallClockMs);
        }

        _indexes.Remove(topicId);
    }

    /// <summary>Renames the directories of logs that the metadata does not know, and keeps them for the operator.</summary>
    public IReadOnlyList<TopicPartition> SetStraysAside()
    {
        // The lock waits for a partition that is being created.
        lock (_changes)
        {
            var strays = directories.Logs.Select(log => log.Partition).Distinct().Where(name => !_byName.ContainsKey(name)).ToList();
            foreach (var stray in strays)
                directories.MarkStray(stray);
            foreach (var unknown in UnopenedLogs.FindAll(directories).Where(name => !IsAssigned(name)).ToList())
            {
                if (TryChange(unknown, () => directories.MarkStray(unknown)))
                    strays.Add(unknown);
            }

            // The log of an unavailable replica may never come back.
            foreach (
                var future in directories
                    .All.SelectMany(directory => directory.Futures.All)
                    .Where(future =>
                        !_byName.ContainsKey(future.Partition)
                        && !_unavailable.ContainsKey((future.TopicId ?? Uuid.Zero, future.Partition.Partition))
                    )
            )
                directories.Delete(future.Partition);
            return strays;
        }
    }

    /// <summary>Closes all partitions, which ends pending waits. Their logs are closed with their directory.</summary>
    public void Close()
    {
        foreach (var partition in All)
            partition.Close();
    }
}
