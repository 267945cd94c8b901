using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authentication;
using LogCluster.Node.Quorum;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Broker;

/// <summary>
/// Formats a node's log directories as <c>kafka-storage format</c> does. It writes the initial feature levels, a snapshot with any initial
/// voters, and finally <c>meta.properties</c>, which makes formatting atomic. Existing files are preserved. As in Kafka, a directory that
/// lost its <c>meta.properties</c> is assigned to the node together with its data.
/// </summary>
public static class DirectoryFormatter
{
    /// <summary>
    /// Formats the directories, and returns one status line for each. Throws <see cref="BrokerConfigurationException"/> or
    /// <see cref="IOException"/> with a one-sentence message.
    /// </summary>
    public static string Format(NodeConfig config, IDisk disk, Random random, string baseDirectory, FormatRequest request)
    {
        var settings = NodeSettings.From(config, baseDirectory, NodeModules.Default.Listeners);
        _ = (LevelsOf(settings, request), UsersOf(request));
        var locks = new List<IDisposable>();
        try
        {
            var skipped = new List<string>();
            foreach (var directory in settings.LogDirectories)
            {
                try
                {
                    disk.CreateDirectoryDurably(directory);
                    locks.Add(
                        disk.TryLock(Path.Combine(directory, LogDirectory.LockFile))
                            ?? throw new IOException($"{directory} is locked: another process uses it.", LogDirectory.LockedCode)
                    );
                    MetaProperties.Read(disk, directory);
                }
                catch (Exception e)
                    when (request.IgnoresFormatted && directory != settings.DataDirectory && LogDirectorySet.CostsOnlyItsDirectory(e))
                {
                    // Scripts run this before every start, and the node starts without such a directory.
                    settings = settings with { LogDirectories = [.. settings.LogDirectories.Where(other => other != directory)] };
                    skipped.Add($"Skipped {directory}: {e.Message}");
                }
            }

            return string.Join('\n', Format(settings, disk, random, request).Concat(skipped));
        }
        finally
        {
            locks.ForEach(one => one.Dispose());
        }
    }

    private static List<string> Format(NodeSettings settings, IDisk disk, Random random, FormatRequest request)
    {
        var formatted = settings.LogDirectories.Where(directory => MetaProperties.Read(disk, directory) is not null).ToList();
        var named = request.InitialControllers is { } controllers
            ? Parse(settings, controllers).Find(settings.Self)?.Key.DirectoryId
            : null;
        var sentences = formatted
            .Select(directory =>
                Keep(
                    directory,
                    MetaProperties.Read(disk, directory)!,
                    settings.Self,
                    directory == settings.DataDirectory ? named : null,
                    request
                )
            )
            .ToList();
        // The directory with the metadata log comes last: it completes the node.
        var voters = formatted.Contains(settings.DataDirectory) ? null : FirstVoters(settings, request, random);
        foreach (var directory in settings.LogDirectories.Reverse().Except(formatted, StringComparer.Ordinal))
            sentences.Add(Format(directory, directory == settings.DataDirectory ? voters : null, settings, disk, random, request));
        return sentences;
    }

    private static string Format(
        string directory,
        VoterSet? voters,
        NodeSettings settings,
        IDisk disk,
        Random random,
        FormatRequest request
    )
    {
        var records = new QuorumRecords();
        var metadata = Path.Combine(directory, LogDirectory.MetadataTopic + "-0");
        // An existing log keeps its voters, which name this directory by its id.
        if (LogDirectory.HasMetadataLog(disk, directory))
            voters = VotersOf(disk, metadata, records);
        else if (directory == settings.DataDirectory)
            WriteVoters(disk, metadata, voters, records);
        var directoryId = voters?.Find(settings.Self)?.Key.DirectoryId is { IsZero: false } known ? known : Uuid.Random(random);
        BootstrapFile.Write(disk, directory, records, LevelsOf(settings, request), UsersOf(request));
        new MetaProperties(request.ClusterId, settings.Self, directoryId).Write(disk, directory);
        return $"Formatted {directory} for node {settings.Self} of cluster {request.ClusterId}, directory {directoryId}{Describe(voters)}.";
    }

    private static IReadOnlyList<(string Name, short Level)> LevelsOf(NodeSettings settings, FormatRequest request)
    {
        var hasVotersInLog =
            settings.Quorum.StaticVoters.Count == 0
            && (!settings.Quorum.IsAlone || request.IsStandalone || request.InitialControllers is not null);
        return InitialFeatureLevels.Of(request.ReleaseVersion, request.Features, kraftVersion: (short)(hasVotersInLog ? 1 : 0));
    }

    private static List<IMetadataRecord> UsersOf(FormatRequest request) =>
        InitialUsers.Parse(string.Join(';', request.ScramUsers), "--add-scram");

    private static VoterSet VotersOf(IDisk disk, string directory, QuorumRecords records)
    {
        var partition = new TopicPartition(LogDirectory.MetadataTopic, 0);
        using var log = PartitionLog.Open(disk, directory, partition, LogConfig.Default, new LogOpenOptions { IsOnlyCopy = true });
        return QuorumBatches.ReadVoters(log, VoterSet.Empty, SnapshotStore.Open(disk, directory, records).Newest?.Voters, records).Latest;
    }

    private static string Describe(VoterSet? voters) =>
        voters is null or { Count: 0 } ? "" : $", first voters {string.Join(", ", voters.Keys.Select(key => key.Id))}";

    /// <summary>Checks that an already formatted directory matches this node and the request, and returns its status line.</summary>
    /// <param name="named">The id of this directory among the initial controllers; null if it has none.</param>
    private static string Keep(string directory, MetaProperties formatted, NodeId self, Uuid? named, FormatRequest request)
    {
        if (formatted.NodeId != self)
            throw new BrokerConfigurationException($"{directory} belongs to node {formatted.NodeId}, but node.id is {self}.");
        if (formatted.ClusterId != request.ClusterId)
            throw new BrokerConfigurationException($"{directory} belongs to cluster {formatted.ClusterId}, not to {request.ClusterId}.");
        if (named is { } id && !formatted.DirectoryId.IsZero && formatted.DirectoryId != id)
            throw new BrokerConfigurationException(
                $"{directory} has the directory id {formatted.DirectoryId}, but --initial-controllers gives it {id}."
            );
        return request.IgnoresFormatted
            ? $"{directory} is already formatted."
            : throw new BrokerConfigurationException($"{directory} is already formatted; add --ignore-formatted to skip it.");
    }

    /// <summary>
    /// Returns the initial voter set to write. Null for a static quorum, a controller that joins later, and a broker or single node that
    /// was given no voters.
    /// </summary>
    private static VoterSet? FirstVoters(NodeSettings settings, FormatRequest request, Random random)
    {
        var choices =
            (request.IsStandalone ? 1 : 0) + (request.InitialControllers is null ? 0 : 1) + (request.HasNoInitialControllers ? 1 : 0);
        if (choices > 1)
            throw new BrokerConfigurationException(
                "Only one of --standalone, --initial-controllers and --no-initial-controllers can be given."
            );
        if (settings.Quorum.StaticVoters.Count > 0)
        {
            return choices == 0 || request.HasNoInitialControllers
                ? null
                : throw new BrokerConfigurationException(
                    "controller.quorum.voters already lists the voters: omit --standalone and --initial-controllers."
                );
        }

        // A single node is its own voter, and needs no controller listener.
        if (settings.Quorum.IsAlone && choices == 0)
            return null;
        if (!settings.IsController)
        {
            return request.IsStandalone
                    ? throw new BrokerConfigurationException("--standalone requires the controller role in process.roles.")
                : request.InitialControllers is null ? null
                : Parse(settings, request.InitialControllers);
        }

        if (choices == 0)
            throw new BrokerConfigurationException(
                "controller.quorum.voters is not set, so a controller requires one of --standalone, --initial-controllers or "
                    + "--no-initial-controllers."
            );
        if (request.HasNoInitialControllers)
            return null;
        if (settings.ControllerListeners.Count == 0)
            throw new BrokerConfigurationException(
                "A voting controller requires an entry in listeners that matches controller.listener.names."
            );
        return request.InitialControllers is { } named ? Parse(settings, named) : OnlyVoter(settings, Uuid.Random(random));
    }

    private static VoterSet OnlyVoter(NodeSettings settings, Uuid directoryId) =>
        VoterSet.Of(new Voter(new ReplicaKey(settings.Self, directoryId), [.. settings.ControllerEndpoints]));

    /// <summary>
    /// Makes this node the first voter of a new quorum, as <c>--standalone</c> does. Its data directory must have no metadata log.
    /// </summary>
    internal static void WriteOnlyVoter(IDisk disk, NodeSettings settings, Uuid directoryId) =>
        WriteVoters(
            disk,
            Path.Combine(settings.DataDirectory, LogDirectory.MetadataTopic + "-0"),
            OnlyVoter(settings, directoryId),
            new QuorumRecords()
        );

    private static VoterSet Parse(NodeSettings settings, string named) =>
        InitialControllers.Parse(named, settings.Quorum.ListenerNames is [var first, ..] ? first : "CONTROLLER");

    private static void WriteVoters(IDisk disk, string directory, VoterSet? voters, QuorumRecords records)
    {
        // An earlier call that was interrupted may have left files of offset 0. A later snapshot may be all that is left of the metadata.
        var firstOffset = new string('0', SegmentFile.OffsetDigits) + "-";
        if (
            disk.DirectoryExists(directory)
            && disk.ListFiles(directory)
                .Concat(disk.ListDirectories(directory))
                .FirstOrDefault(name => !name.StartsWith(firstOffset, StringComparison.Ordinal))
                is { } unknown
        )
            throw new InvalidDataException($"{directory} has no log, but it has {unknown}. Restore that directory, or move it away.");
        disk.DeleteDirectory(directory);

        if (voters is null)
            return;
        disk.CreateDirectoryDurably(directory);
        using var first = SnapshotStore.Open(disk, directory, records).Create(new OffsetAndEpoch(0, new LeaderEpoch(0)), 0, voters);
        first.Complete();
    }
}

/// <summary>The options for formatting log directories, as in <c>kafka-storage format</c>.</summary>
/// <param name="ClusterId">The cluster id, which must be the same on every node.</param>
/// <param name="InitialControllers">The initial voters as <c>ID@HOST:PORT:DIRECTORY-ID,...</c>; null if not given.</param>
/// <param name="IsStandalone">True if this controller is the only initial voter.</param>
/// <param name="HasNoInitialControllers">True if this controller is not an initial voter, and joins the quorum later.</param>
/// <param name="IgnoresFormatted">Accepts directories that are already formatted for this node and cluster.</param>
public sealed record FormatRequest(
    string ClusterId,
    string? InitialControllers = null,
    bool IsStandalone = false,
    bool HasNoInitialControllers = false,
    bool IgnoresFormatted = false
)
{
    /// <summary>The Kafka release whose feature levels the new cluster uses; null if not given.</summary>
    public string? ReleaseVersion { get; init; }

    /// <summary>The feature level overrides, each as <c>NAME=LEVEL</c>.</summary>
    public IReadOnlyList<string> Features { get; init; } = [];

    /// <summary>The initial SCRAM users, each as <c>SCRAM-SHA-256=[name=NAME,password=PASSWORD]</c>.</summary>
    public IReadOnlyList<string> ScramUsers { get; init; } = [];
}

/// <summary>Parses the initial voters of a dynamic quorum (KIP-853): a comma-separated list of <c>ID@HOST:PORT:DIRECTORY-ID</c>.</summary>
internal static class InitialControllers
{
    /// <summary>
    /// Reads a list of voters from the command line. Each voter gets one endpoint, for <paramref name="listener"/>. Throws
    /// <see cref="BrokerConfigurationException"/> with a one-sentence message.
    /// </summary>
    public static VoterSet Parse(string text, string listener)
    {
        var voters = new SortedDictionary<NodeId, Voter>();
        foreach (var entry in text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
        {
            var voter = TryParse(entry, listener)
                ?? throw new BrokerConfigurationException($"Invalid initial controller {entry}: expected ID@HOST:PORT:DIRECTORY-ID.");
            if (DirectoryIds.IsReserved(voter.Key.DirectoryId))
                throw new BrokerConfigurationException(
                    $"The directory id {voter.Key.DirectoryId} of controller {voter.Key.Id} is reserved: controllers reject a node "
                        + "that uses it. Use random ids."
                );
            if (!voters.TryAdd(voter.Key.Id, voter))
                throw new BrokerConfigurationException($"Controller {voter.Key.Id} is listed twice among the initial controllers.");
        }

        return voters.Count > 0 ? VoterSet.Of(voters.Values) : throw new BrokerConfigurationException("There is no initial controller.");
    }

    private static Voter? TryParse(string entry, string listener)
    {
        var at = entry.IndexOf('@', StringComparison.Ordinal);
        var beforeDirectory = entry.LastIndexOf(':');
        if (at <= 0 || beforeDirectory <= at)
            return null;
        var address = entry[(at + 1)..beforeDirectory];
        var beforePort = address.LastIndexOf(':');
        if (
            beforePort <= 0
            || !int.TryParse(entry.AsSpan(0, at), NumberStyles.None, CultureInfo.InvariantCulture, out var id)
            || !ushort.TryParse(address.AsSpan(beforePort + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            || port == 0
            || !Uuid.TryParse(entry[(beforeDirectory + 1)..], out var directory)
            || directory.IsZero
        )
        {
            return null;
        }

        return new Voter(
            new ReplicaKey(new NodeId(id), directory),
            [new VoterEndpoint(listener, address[..beforePort].Trim('[', ']'), port)]
        );
    }
}
