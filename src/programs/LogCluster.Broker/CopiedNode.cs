using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Node.Quorum;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker;

/// <summary>
/// Detects at startup, before the metadata log opens, that a node runs on a copy of another node's disk. That log contains the cluster's
/// addresses, so the copy would otherwise connect to the original cluster and impersonate a node. A node counts as a copy if its own and
/// its controllers' addresses have all changed. It then fails to start, or is restored as a separate cluster.
/// </summary>
/// <param name="source">The controller to restore from (<see cref="RestoreKey"/>); <see cref="NodeId.None"/> if it is not set.</param>
internal sealed partial class CopiedNode(NodeRuntime runtime, NodeSettings settings, MetaProperties meta, NodeId source, NodeConfig config)
{
    public const string RestoreKey = "logcluster.restore.from.controller";

    private static readonly TopicPartition MetadataPartition = new(LogDirectory.MetadataTopic, 0);

    private readonly IDisk _disk = runtime.Disk;
    private readonly ILogger _logger = runtime.Logging.Of(LogArea.Controller);
    private readonly string _directory = Path.Combine(settings.DataDirectory, MetadataPartition.ToString());
    private readonly KnownAddresses _configured = KnownAddresses.Of(settings);

    /// <summary>True if the node's configuration file sets <see cref="MetadataImageRecords.CopyIdKey"/>.</summary>
    private bool HasCopyId => config.RemoteLogStorageCopyId is { Length: > 0 };

    /// <summary>
    /// Rejects a copied disk, or restores it with its new addresses. Throws <see cref="InvalidDataException"/> or <see cref="IOException"/>
    /// with the cause and the fix.
    /// </summary>
    public void RefuseOrRestore()
    {
        if (source != NodeId.None && settings is { Bucket: not null, Quorum.BootstrapServers.Count: 0 } && !HasCopyId)
            throw CannotProtectBucket();
        if (settings.Quorum.IsAlone)
            return;
        var former = KnownAddresses.Read(_disk, settings.DataDirectory);
        var mayBeCopy = former is null || former.HasNothingInCommonWith(_configured);
        if (settings.Quorum.StaticVoters.Count > 0)
            RefuseCopyWithStaticVoters(former);
        else if (mayBeCopy && LogDirectory.HasMetadataLog(_disk, settings.DataDirectory))
            Examine(former);
        else if (source != NodeId.None && former?.HasOwnAddressOf(_configured) == false && !mayBeCopy)
            throw StillNamesOriginal();
        try
        {
            _configured.Write(_disk, settings.DataDirectory);
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            // A node with a full disk must start. The next startup compares with the voters in the log again.
        }
    }

    /// <summary>
    /// Rejects a copied disk in a static quorum. The copy has its own quorum, but its followers would fetch from each original broker until
    /// that broker's copy registers.
    /// </summary>
    private void RefuseCopyWithStaticVoters(KnownAddresses? former)
    {
        if (former?.HasNothingInCommonWith(_configured) != true || !LogDirectory.HasMetadataLog(_disk, settings.DataDirectory))
            return;
        if (settings.OtherControllerCount == 0 && !KnowsOtherBrokers())
            return;
        throw new InvalidDataException(
            $"{settings.DataDirectory} looks like a copy: it belongs to a cluster whose controllers are at "
                + $"{string.Join(", ", former.Controllers)}, and would fetch from the brokers there as one of them. "
                + $"{RestoreKey} does not work with controller.quorum.voters. If that cluster has moved, or this node cannot reach it, "
                + $"delete {Path.Combine(settings.DataDirectory, KnownAddresses.FileName)}."
        );
    }

    private bool KnowsOtherBrokers()
    {
        using var log = OpenLog();
        var snapshots = SnapshotStore.Open(_disk, _directory, new QuorumRecords());
        return StoppedMetadata.Read(log, snapshots).Brokers.Keys.Any(broker => broker != settings.Self);
    }

    private static InvalidDataException CannotProtectBucket() =>
        new(
            $"{RestoreKey} requires controller.quorum.bootstrap.servers, so this node would delete the original cluster's objects "
                + $"from tiered storage. If it is a copy, set {MetadataImageRecords.CopyIdKey} to any name. Otherwise remove {RestoreKey}"
                + "."
        );

    private static InvalidDataException StillNamesOriginal() =>
        new(
            $"{RestoreKey} is set and this node has a new address, but controller.quorum.bootstrap.servers still lists controllers "
                + "of the original cluster, so it would replace a node of that cluster. List the copied controllers instead. If only "
                + $"this node has moved, remove {RestoreKey}."
        );

    private void Examine(KnownAddresses? former)
    {
        if (FindOriginal(former) is not { } original)
            return;
        if (source == NodeId.None)
        {
            throw new InvalidDataException(
                $"{settings.DataDirectory} looks like a copy: it belongs to a cluster whose controllers are at "
                    + $"{string.Join(", ", AddressesOf(original))}, but this node has neither its former address nor any of those "
                    + $"controllers. It would replace a node of that cluster. To restore it as a separate cluster, set {RestoreKey}="
                    + $"{original.Keys.First().Id} on all copies (with the Helm chart, persistence.restoreBackup=true). If only this "
                    + "node has moved, list one of those controllers in controller.quorum.bootstrap.servers."
            );
        }

        if (original.Find(source) is null || (source == settings.Self && !settings.IsController))
            throw new InvalidDataException(
                $"{RestoreKey} is {source}, but that node is not a controller of the cluster in {settings.DataDirectory}."
            );
        if (source == settings.Self)
            StartAgain();
        else
            QuorumRecovery.SetLogAside(_disk, settings.DataDirectory, runtime.Random);
        LogCopyRestored(settings.DataDirectory, source);
    }

    /// <summary>Returns the voters of the original cluster, or null if this node is not treated as a copy.</summary>
    private VoterSet? FindOriginal(KnownAddresses? former)
    {
        try
        {
            using var log = OpenLog();
            var records = new QuorumRecords();
            var snapshots = SnapshotStore.Open(_disk, _directory, records);
            var voters = QuorumBatches.ReadVoters(log, VoterSet.Empty, snapshots.Newest?.Voters, records).Latest;
            // Without the file only a voter knows its former address.
            var own = former?.Own ?? voters.Find(settings.Self)?.Endpoints.Select(one => KnownAddresses.Name(one.Host, one.Port)).ToList();
            if (
                voters.KRaftVersion == 0
                || own is null
                || !new KnownAddresses(own, AddressesOf(voters)).HasNothingInCommonWith(_configured)
            )
                return null;
            // A single-node cluster has no peers, so its copy can cause harm only in the object store.
            var image = StoppedMetadata.Read(log, snapshots);
            var isOnlyNode = voters.Keys.Select(voter => voter.Id).Concat(image.Brokers.Keys).All(node => node == settings.Self);
            return isOnlyNode && (HasCopyId || !image.Configs.Values.Any(TopicConfigs.IsTiered)) ? null : voters;
        }
        catch (InvalidDataException) when (former is null)
        {
            // Nothing indicates a copy, and the quorum's own recovery handles a corrupt log.
            return null;
        }
    }

    private static List<string> AddressesOf(VoterSet voters) =>
        [.. voters.Voters.SelectMany(voter => voter.Endpoints).Select(endpoint => KnownAddresses.Name(endpoint.Host, endpoint.Port))];

    /// <summary>Opens the metadata log in a mode that throws on corruption instead of truncating.</summary>
    private PartitionLog OpenLog() =>
        PartitionLog.Open(
            _disk,
            _directory,
            MetadataPartition,
            LogConfig.Default,
            new LogOpenOptions { IsOnlyCopy = true, WallClockMs = runtime.WallClockMs }
        );

    private void StartAgain()
    {
        using var log = OpenLog();
        var records = new QuorumRecords();
        var snapshots = SnapshotStore.Open(_disk, _directory, records);
        var remains = SurvivingReplica.Read(log, snapshots, _disk, records, runtime.WallClockMs);
        var state = MetadataImageRecords
            .OfRestored(StoppedMetadata.Read(log, snapshots), Uuid.Random(runtime.Random))
            .Select(MetadataRecordCodec.Write);
        remains.StartAgain(
            new Voter(new ReplicaKey(settings.Self, meta.DirectoryId), [.. settings.ControllerEndpoints]),
            snapshots,
            state,
            runtime.WallClockMs
        );
        log.Close();
    }

    [LoggerMessage(
        EventId = EventIds.CopyRestored,
        Level = LogLevel.Warning,
        Message = "{Directory} was copied from another cluster's node. "
            + "Restoring it into a separate cluster, with the metadata of controller {Leader}"
    )]
    private partial void LogCopyRestored(string directory, NodeId leader);
}
