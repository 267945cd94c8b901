using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Quorum;
using LogCluster.Node.Settings;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker;

/// <summary>
/// Implements <c>logcluster recover-quorum</c>, which makes a stopped controller the sole voter after a majority of the controllers is
/// permanently lost.
/// </summary>
public static class QuorumRecovery
{
    /// <summary>
    /// Recovers the quorum from this controller, and returns instructions for the operator. If a check fails, it changes nothing and throws
    /// <see cref="BrokerConfigurationException"/>, <see cref="IOException"/> or <see cref="InvalidDataException"/> with a one-sentence
    /// message.
    /// </summary>
    /// <param name="isExecuted">False for a dry run, which only describes this controller's metadata log.</param>
    public static string Run(NodeConfig config, IDisk disk, string baseDirectory, long wallClockMs, bool isExecuted)
    {
        var settings = SettingsOf(config, baseDirectory);
        var metadata = Path.Combine(settings.DataDirectory, LogDirectory.MetadataTopic + "-0");
        if (!settings.IsController || settings.ControllerListeners.Count == 0)
            throw new BrokerConfigurationException(
                "Quorum recovery requires a controller that other nodes can reach. Check process.roles and controller.listener.names."
            );
        if (!LogDirectory.HasMetadataLog(disk, settings.DataDirectory) || MetaProperties.Read(disk, settings.DataDirectory) is not { } meta)
            throw new InvalidDataException($"{settings.DataDirectory} has no metadata log.");
        using var processLock = LockOwnDirectory(disk, settings, meta);
        using var log = PartitionLog.Open(
            disk,
            metadata,
            new TopicPartition(LogDirectory.MetadataTopic, 0),
            LogConfig.Default,
            new LogOpenOptions { IsOnlyCopy = true, WallClockMs = wallClockMs }
        );
        var records = new QuorumRecords();
        var snapshots = SnapshotStore.Open(disk, metadata, records);
        var remains = SurvivingReplica.Read(log, snapshots, disk, records, wallClockMs);
        if (remains.Voters.KRaftVersion == 0)
            throw new InvalidDataException(
                $"The metadata log in {metadata} belongs to a static quorum, which requires manual recovery. Set "
                    + "controller.quorum.voters to this controller alone on every node, and process.roles to broker on the others."
            );
        var found =
            $"Node {settings.Self} has the metadata up to offset {remains.End.Offset} of epoch {remains.End.Epoch}. "
            + $"The controllers are {string.Join(", ", remains.Voters.Keys.Select(voter => voter.Id))}.";
        if (!isExecuted)
        {
            return $"{found}\nRun this on each surviving controller, and continue on the one with the highest epoch, then offset. With "
                + "--execute it becomes the only controller.\nTopic, configuration and leader changes that only the lost controllers had "
                + "are then lost. Nothing was changed.";
        }

        var endpoints = remains.Voters.Find(settings.Self)?.Endpoints ?? [.. settings.ControllerEndpoints];
        var leap = MetadataImageRecords.AfterMetadataLoss(StoppedMetadata.Read(log, snapshots));
        remains.KeepOnly(
            new Voter(new ReplicaKey(settings.Self, meta.DirectoryId), endpoints),
            leap.Select(MetadataRecordCodec.Write),
            wallClockMs
        );
        log.Close();
        return $"{found}\nNode {settings.Self} is the only controller now. Start it.\nBefore you start any other node, run this there "
            + $"with --follow --execute: it then copies the metadata from node {settings.Self}.\nStart all surviving brokers: a "
            + "partition waits for its replicas, and the one with the most records leads.\nIf brokers are lost permanently, \"logctl "
            + "partitions elect-leader --all --unclean --execute\" continues without them.\nRetention settings revert to this "
            + "controller's copy. If retention was extended later, start the brokers with a long log.initial.task.delay.ms, and extend "
            + "it again.";
    }

    /// <summary>
    /// Implements <c>--follow</c>: prepares another stopped node to fetch the recovered metadata. Its partition data is preserved. Returns
    /// and throws as <see cref="Run"/> does.
    /// </summary>
    public static string Follow(NodeConfig config, IDisk disk, string baseDirectory, Random random, bool isExecuted)
    {
        var settings = SettingsOf(config, baseDirectory);
        if (!LogDirectory.HasMetadataLog(disk, settings.DataDirectory) || MetaProperties.Read(disk, settings.DataDirectory) is not { } meta)
            return $"{settings.DataDirectory} has no metadata log. Nothing was changed.";
        using var processLock = LockOwnDirectory(disk, settings, meta);
        if (!isExecuted)
            return $"With --execute node {settings.Self} sets its metadata aside. Make another node the only controller first. "
                + "Nothing was changed.";
        var aside = SetLogAside(disk, settings.DataDirectory, random);
        return $"Node {settings.Self} copies the metadata when it starts. Its previous metadata is now in {aside}.";
    }

    /// <summary>
    /// Renames the metadata log to a stray directory, and returns its new path. The node then fetches the metadata from a controller, like
    /// a new node.
    /// </summary>
    internal static string SetLogAside(IDisk disk, string dataDirectory, Random random)
    {
        var partition = new TopicPartition(LogDirectory.MetadataTopic, 0);
        var aside = Path.Combine(dataDirectory, PartitionDirectoryName.Make(partition, PartitionDirectoryKind.Stray, random));
        disk.Rename(Path.Combine(dataDirectory, partition.ToString()), aside);
        disk.FlushDirectory(dataDirectory);
        return aside;
    }

    private static NodeSettings SettingsOf(NodeConfig config, string baseDirectory) =>
        config.Given.Any()
            ? NodeSettings.From(config, baseDirectory, NodeModules.Default.Listeners)
            : throw new BrokerConfigurationException("Specify the node's configuration file: logcluster recover-quorum server.properties.");

    private static IDisposable LockOwnDirectory(IDisk disk, NodeSettings settings, MetaProperties meta)
    {
        if (meta.NodeId != settings.Self)
            throw new InvalidDataException($"{settings.DataDirectory} belongs to node {meta.NodeId}, but node.id is {settings.Self}.");
        return disk.TryLock(Path.Combine(settings.DataDirectory, LogDirectory.LockFile))
            ?? throw new IOException($"{settings.DataDirectory} is locked: stop the node first.");
    }
}
