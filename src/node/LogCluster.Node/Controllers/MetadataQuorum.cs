using System.Runtime.ExceptionServices;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Authentication;
using LogCluster.Node.Logging;
using LogCluster.Node.Quorum;
using LogCluster.Node.Rpc;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.StateMachines;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// The node stage that runs the local metadata log replica, the controller if the node has that role, and the metadata loader. The loader
/// delivers committed records to the rest of the node. Opened, started and stopped once.
/// </summary>
public sealed partial class MetadataQuorum : IDisposable
{
    private const string LoaderName = "metadata loader";

    private static readonly TimeSpan LookUpInterval = TimeSpan.FromSeconds(30);

    private readonly NodeRuntime _runtime;
    private readonly NodeSettings _settings;
    private readonly ILogger _logger;
    private readonly QuorumPeers _peers;
    private readonly RaftTransport _transport;
    private readonly StateMachineHost<ClusterController>? _controllerHost;
    private readonly StateMachineHost<MetadataCache> _metadataLoader;
    private readonly MetadataCache _cache;
    private readonly QuorumEvents _events;
    private ClusterEvents? _clusterEvents;
    private Task _resignation = Task.CompletedTask;
    private VoterMembership? _membership;
    private readonly VoterIdentity? _identity;
    private readonly Uuid _incarnation;
    private readonly Func<SortedDictionary<string, short>> _storedLevels;
    private readonly string _clusterId;
    private readonly List<ControllerClient> _clients = [];

    private MetadataQuorum(
        NodeRuntime runtime,
        NodeSettings settings,
        NodeConfig config,
        PartitionLog log,
        MetaProperties meta,
        MetadataCache cache,
        DuplicateNodeGuard duplicates,
        HostRules rules
    )
    {
        (_runtime, _settings, _cache, _clusterId) = (runtime, settings, cache, meta.ClusterId);
        _logger = runtime.Logging.Of(LogArea.Controller);
        var self = new ReplicaKey(meta.NodeId, meta.DirectoryId);
        _peers = new QuorumPeers(settings.Quorum, self.Id, runtime.OwnRandom());
        var records = new QuorumRecords();
        var wire = new RaftWire(meta.ClusterId, self, settings.ControllerEndpoints, records);
        _transport = new RaftTransport(wire, _peers, settings.Quorum, runtime.ToControllers, runtime.Time);
        var snapshots = SnapshotStore.Open(runtime.Disk, log.Directory, records);
        foreach (var fault in snapshots.SetAside)
            LogSnapshotSetAside(fault);
        Raft = new RaftDriver(
            log,
            snapshots,
            runtime.Disk,
            self,
            InitialVoters(settings, snapshots, self),
            settings.Quorum.Timers,
            MetadataLogSettings.Snapshots(config),
            _transport,
            records,
            runtime.Time,
            runtime.OwnRandom()
        );
        _storedLevels = () => StoppedMetadata.ReadLevels(log, snapshots);
        _peers.Voters = () => Raft.Voters;
        Endpoint = new RaftEndpoint(Raft, wire, _peers) { Abstains = () => _identity?.IsMoving == true };
        _events = new QuorumEvents(Raft, _transport.IsSilent, settings.Quorum.Timers, runtime.Time, _logger);
        _metadataLoader = new StateMachineHost<MetadataCache>(new CommittedView(Raft), cache, runtime.Time)
        {
            SnapshotPolicy = MetadataLogSettings.SnapshotPolicy(config),
            SnapshotFailureReport = fault => LogSnapshotFailed(fault.Message),
            FailureReport = OnLoaderFailure,
        };
        if (!settings.IsController)
            return;
        if (settings.ControllerListeners.Count > 0)
        {
            _incarnation = Uuid.Random(runtime.OwnRandom());
            var process = new ControllerProcess
            {
                ClusterId = meta.ClusterId,
                NodeId = self.Id.Value,
                DirectoryId = self.DirectoryId,
                IncarnationId = _incarnation,
            };
            _identity = new VoterIdentity(Raft, _peers, OwnVoter(settings, self), process, duplicates, runtime, _logger);
            _transport.MayVote = () => _identity.MayVote;
        }

        var voters = new VoterAdministration(Raft, wire, OwnVoter(settings, self), runtime.Time);
        var defaults = new ControllerDefaults(config, meta.ClusterId)
        {
            Failpoints = runtime.Failpoints.Controller,
            InitialUsers = InitialUsers.Parse(config.InitialScramUsers, InitialUsers.Key),
            BootstrapRecords =
                Raft.LogEndOffset == 0
                    ? BootstrapFile.Read(runtime.Disk, settings.DataDirectory, records)
                    : BootstrapFile.TryRead(runtime.Disk, settings.DataDirectory, records),
        };
        _controllerHost = new StateMachineHost<ClusterController>(
            Raft,
            new ClusterController(defaults, runtime.OwnRandom(), runtime.Limits.Report) { CorrectTime = runtime.Clock.Correct },
            runtime.Time
        )
        {
            Rules = rules,
            FailureReport = OnControllerFailure,
        };
        LocalController = new LocalController(
            _controllerHost,
            Raft,
            new QuorumDescription(Raft, settings.ControllerEndpoints, runtime.Time),
            voters
        );
    }

    public RaftDriver Raft { get; }

    public RaftEndpoint Endpoint { get; }

    /// <inheritdoc cref="QuorumPeers.AddressOf(NodeId)"/>
    public PeerAddress? AddressOf(NodeId controller) => _peers.AddressOf(controller);

    /// <summary>The offset up to which the rest of this node has applied the metadata.</summary>
    public OffsetMonitor Applied => _metadataLoader.Applied;

    /// <summary>The quorum fetch timeout in milliseconds (<c>controller.quorum.fetch.timeout.ms</c>).</summary>
    public int FetchTimeoutMs => _settings.Quorum.Timers.FetchTimeoutMs;

    /// <summary>The controller on this node; null on a node without one.</summary>
    public LocalController? LocalController { get; }

    /// <summary>Registers the calls that this controller serves to other controllers.</summary>
    public void AddTo(RpcTable controllerCalls) => _identity?.AddTo(controllerCalls);

    /// <summary>Returns whether the image contains this process's controller registration.</summary>
    public bool IsRegisteredIn(MetadataImage image) => image.Controllers.GetValueOrDefault(Raft.Self.Id)?.IncarnationId == _incarnation;

    /// <summary>
    /// Opens the metadata log. On failure, throws <see cref="IOException"/> or <see cref="InvalidDataException"/> with a message for the
    /// operator.
    /// </summary>
    /// <param name="rules">The rules for the local controller's state machine host.</param>
    public static MetadataQuorum Open(
        NodeRuntime runtime,
        NodeSettings settings,
        NodeConfig config,
        LogDirectorySet directories,
        MetadataCache cache,
        DuplicateNodeGuard duplicates,
        HostRules rules
    )
    {
        var directory = directories.Metadata;
        var log = directory.OpenMetadataLog(MetadataLogSettings.Log(config), runtime.WallClockMs, settings.MakesItsOwnCluster);
        var quorum = new MetadataQuorum(runtime, settings, config, log, directory.Meta!, cache, duplicates, rules);
        if (settings.MakesItsOwnCluster && quorum.Raft.LogEndOffset == 0 && directories.Logs.FirstOrDefault() is { } orphan)
        {
            quorum.Dispose();
            throw new InvalidDataException(
                $"{directory.Path} has no metadata log, but the log of {orphan.Partition} is there. Restore "
                    + $"{LogDirectory.MetadataTopic}-0 from a backup: without it the node would lose all topic metadata."
            );
        }

        if (!quorum.Raft.HasLostRecords)
            return quorum;
        if (!quorum.Raft.Voters.Keys.All(voter => voter.Matches(quorum.Raft.Self)))
        {
            quorum.LogMetadataRecordsLost(log.Directory, log.LogEndOffset);
            return quorum;
        }

        quorum.Dispose();
        throw new InvalidDataException(
            $"The metadata log in {log.Directory} has lost records: it ends at offset {log.LogEndOffset}. Restore the directory "
                + "from a backup. If this is the only controller, deleting its log-end file lets it continue without them."
        );
    }

    /// <summary>
    /// Returns the voters to use until the log contains a voter set: those from formatting, from the configuration, or this node alone. An
    /// empty set makes this node an observer until it is added to an existing quorum.
    /// </summary>
    private static VoterSet InitialVoters(NodeSettings settings, SnapshotStore snapshots, ReplicaKey self)
    {
        if (snapshots.All is [{ Id.Offset: 0, Voters: { } formatted }, ..])
            return formatted;
        if (settings.Quorum.StaticVoters.Count > 0)
            return settings.Quorum.StaticVoterSet();
        return settings.Quorum.IsAlone
            ? VoterSet.Of(new Voter(self, settings.ControllerListeners.Count > 0 ? [.. settings.ControllerEndpoints] : []))
            : VoterSet.Empty;
    }

    /// <summary>
    /// Handles a metadata loader failure. The node terminates if it cannot load its first image, the log is corrupt, or a feature level is
    /// unsupported. Otherwise it retains its current metadata, and the loader rereads the log.
    /// </summary>
    private void OnLoaderFailure(Exception reason)
    {
        if (!_cache.Registered.IsCompleted || reason is InvalidDataException or FeatureLevelException)
            ExceptionDispatchInfo.Throw(reason);
        _runtime.Failures.Report(FailureDomain.BackgroundLoop, LoaderName, reason);
    }

    private void OnControllerFailure(Exception reason)
    {
        if (reason is FeatureLevelException)
            ExceptionDispatchInfo.Throw(reason);
        _runtime.Failures.Report(FailureDomain.Controller, _settings.Self.ToString(), reason);
    }

    /// <summary>
    /// Describes this node as a voter. Its addresses come from its listeners or, if those name no host, from the configured voters.
    /// </summary>
    private static Voter OwnVoter(NodeSettings settings, ReplicaKey self) =>
        new(
            self,
            settings.NamesControllerHosts || settings.Quorum.StaticVoterSet().Find(self.Id) is not { } configured
                ? [.. settings.ControllerEndpoints]
                : configured.Endpoints
        );

    /// <summary>
    /// Starts participating in the quorum. A sole voter is the leader when this returns. Later fatal failures are passed to
    /// <paramref name="fail"/>.
    /// </summary>
    public void Start(Action<Exception> fail)
    {
        _transport.Answered = new ClusterIdCheck(_clusterId, _settings.OtherControllerCount, fail).OnAnswer;
        CheckStoredLevels();
        Raft.Start();
        if (Raft.Failed.IsFaulted)
            Raft.Failed.GetAwaiter().GetResult();
        if (_settings.Quorum.IsAlone && !Raft.IsLeader)
        {
            throw new InvalidDataException(
                $"Node {Raft.Self.Id} is not the only voter of the metadata log; controller.quorum.voters or "
                    + "controller.quorum.bootstrap.servers must list the other voters."
            );
        }

        Raft.Failed.OnFailure(fail);
        _runtime.Failures.Expect(FailureDomain.BackgroundLoop, LoaderName);
        _metadataLoader.Start().OnFailure(fail);
        _ = _runtime.Loops.RunAsync("quorum events", _events.RunAsync);
        if (!_settings.Quorum.IsAlone)
            _ = _runtime.Loops.RunAsync("names of controllers", LookUpVotersAsync);
        var timeout = TimeSpan.FromMilliseconds(_settings.Quorum.Timers.RequestTimeoutMs);
        var client = OpenClient("features", timeout, timeout, waitsUntilApplied: false);
        var guard = new FeatureGuard(_cache, Applied, client, image => IsRegisteredIn(image) || _cache.HasOwnBroker(image));
        _ = _runtime.Loops.RunAsync("feature levels", () => guard.RunAsync(fail));
        if (_controllerHost is null)
            return;
        _controllerHost.Start().OnFailure(fail);
        var events = _clusterEvents = new ClusterEvents(_controllerHost, Raft, _metadataLoader.Applied, _runtime.Time, _logger);
        _ = _runtime.Loops.RunAsync("cluster events", events.RunAsync);
        var probe = new BrokerProbe(_peers, _transport, _runtime, _settings);
        _ = _runtime.Loops.RunAsync("broker probe", () => probe.RunAsync(_cache, Applied));
        _ = _runtime.Loops.RunAsync("log end survey", new LogEndSurvey(_controllerHost, Raft, Applied, _runtime, probe.AddressOf).RunAsync);
        var migration = new MigrationMonitor(_controllerHost, Raft, new ControllerSoftware(this, _runtime));
        _ = _runtime.Loops.RunAsync(
            "controller takeover",
            new ControllerTakeover(_controllerHost, Raft, _cache, events, _runtime, probe, migration).RunAsync
        );
        if (_identity is not null)
            StartAmongOthers(_identity, guard, fail);
    }

    /// <summary>Periodically resolves the other controllers' host names, so that a failover does not wait for a slow DNS server.</summary>
    private async Task LookUpVotersAsync()
    {
        long changes;
        do
        {
            changes = Raft.LeadershipChanges.Version;
            foreach (var address in _peers.OtherControllers())
                _ = _runtime.Network.AddressesOfAsync(address.Host, CancellationToken.None);
        } while (await Raft.LeadershipChanges.WaitAsync(changes, LookUpInterval) != WaitOutcome.Closed);
    }

    /// <summary>
    /// Rejects unsupported feature levels in the stored log, because an elected voter appends before it has applied anything. Only a sole
    /// voter knows that its log is current, so other voters reject only a level that cannot be downgraded.
    /// </summary>
    private void CheckStoredLevels()
    {
        if (!_settings.IsController)
            return;
        var isSoleVoter = Raft.Voters.Count == 1 && Raft.Voters.Find(_settings.Self) is not null;
        var levels = _storedLevels();
        var isFinal = isSoleVoter || levels.GetValueOrDefault(FeatureLevels.MetadataVersionName) > MetadataVersions.Newest;
        if (isFinal && FeatureLevels.FaultOf(levels) is { } fault)
            throw fault;
    }

    /// <summary>
    /// Waits until the controllers of a new cluster have become voters, so that the cluster tolerates the loss of any one.
    /// </summary>
    public Task WaitForVotersAsync(CancellationToken stop) =>
        _membership?.WaitForVotersAsync(_settings.Quorum.BootstrapServers.Count, stop) ?? Task.CompletedTask;

    /// <summary>Starts the registration and voter membership loops of a controller that other nodes can reach.</summary>
    private void StartAmongOthers(VoterIdentity identity, FeatureGuard guard, Action<Exception> fail)
    {
        var timers = _settings.Quorum.Timers;
        var timeout = TimeSpan.FromMilliseconds(timers.RequestTimeoutMs);
        var client = OpenClient("registration", timeout, timeout, waitsUntilApplied: false);
        _ = _runtime.Loops.RunAsync("voter identity", () => identity.RunAsync(fail));
        var registration = new ControllerRegistration(Raft, _cache, _metadataLoader.Applied, client, _settings, _incarnation);
        _ = _runtime.Loops.RunAsync("controller registration", async () =>
        {
            // A clone must not replace its original's registration.
            await identity.Confirmed;
            await registration.RunAsync();
        });
        var membership = _membership = new VoterMembership(
            Raft,
            client,
            OwnVoter(_settings, Raft.Self),
            identity,
            _clusterId,
            _settings,
            guard,
            _runtime.Time,
            _logger,
            fail
        );
        _ = _runtime.Loops.RunAsync("voter membership", membership.RunAsync);
    }

    /// <summary>
    /// Creates a controller client with its own connection, so that a slow request does not delay other clients. With
    /// <paramref name="waitsUntilApplied"/>, responses from the local controller wait until this broker has applied the change.
    /// </summary>
    public ControllerClient OpenClient(string name, TimeSpan attemptTimeout, TimeSpan timeout, bool waitsUntilApplied)
    {
        var channel = new ControllerChannel(_peers, _runtime.ToControllers, $"{name}-{Raft.Self.Id}", _runtime.Time, attemptTimeout);
        return OpenClient(channel, timeout, waitsUntilApplied ? _metadataLoader.Applied : null);
    }

    /// <summary>Creates a client that calls only the local controller, for requests addressed to that controller.</summary>
    public ControllerClient LocalClient() => OpenClient(null, TimeSpan.Zero, null);

    private ControllerClient OpenClient(ControllerChannel? channel, TimeSpan timeout, OffsetMonitor? applied)
    {
        var client = new ControllerClient(Raft, LocalController, channel, applied, _runtime.Time, timeout);
        _clients.Add(client);
        return client;
    }

    /// <summary>
    /// Resigns as quorum leader if another voter exists. Returns immediately, because a stalled disk may block the resignation. In that
    /// case, the other voters elect a leader when their fetches time out.
    /// </summary>
    public void ResignInBackground()
    {
        if (!Raft.IsLeader || !_resignation.IsCompleted)
            return;
        _resignation = _runtime.Loops.RunAsync("resignation", async () =>
        {
            await Task.Yield();
            if (Raft.IsLeader && Raft.Voters.Count > 1)
                Raft.Resign();
        });
    }

    /// <summary>
    /// Stops the controller, the metadata loader and the Raft driver. A quorum leader first resigns if another voter exists.
    /// </summary>
    public async Task StopAsync()
    {
        _events.IsStopping = true;
        if (Raft.IsLeader && Raft.Voters.Count > 1)
        {
            if (_clusterEvents is not null)
                await _clusterEvents.CompareAsync();
            var changes = Raft.LeadershipChanges.Version;
            Raft.Resign();
            // The first change is the resignation, the second the new leader.
            await Raft.LeadershipChanges.WaitAsync(changes + 1, TimeSpan.FromMilliseconds(_settings.Quorum.Timers.ElectionTimeoutMs));
        }

        foreach (var client in _clients)
            client.Dispose();
        if (_controllerHost is not null)
            await _controllerHost.StopAsync();
        await _metadataLoader.StopAsync();
        Dispose();
    }

    public void Dispose()
    {
        Raft.Dispose();
        _transport.Dispose();
    }

    [LoggerMessage(EventId = EventIds.SnapshotSetAside, Level = LogLevel.Warning, Message = "{Reason} It was set aside.")]
    private partial void LogSnapshotSetAside(string reason);

    [LoggerMessage(
        EventId = EventIds.MetadataRecordsLost,
        Level = LogLevel.Warning,
        Message = "The metadata log in {Directory} has lost records: it ends at offset {Offset}. It is copied again from the other "
            + "controllers, and until then this one cannot lead. If they are lost permanently, delete its log-end file."
    )]
    private partial void LogMetadataRecordsLost(string directory, long offset);

    [LoggerMessage(EventId = EventIds.SnapshotFailed, Level = LogLevel.Warning, Message = "Could not write a metadata snapshot: {Reason}")]
    private partial void LogSnapshotFailed(string reason);
}

/// <summary>The configuration of the metadata log's segments and snapshots (KIP-630).</summary>
internal static class MetadataLogSettings
{
    public static LogConfig Log(NodeConfig config) =>
        new() { SegmentBytes = config.MetadataLogSegmentBytes, SegmentMs = config.MetadataLogSegmentMs };

    public static SnapshotOptions Snapshots(NodeConfig config) =>
        new() { RetentionBytes = config.MetadataMaxRetentionBytes, RetentionMs = config.MetadataMaxRetentionMs };

    public static SnapshotPolicy SnapshotPolicy(NodeConfig config) =>
        new(config.MetadataLogMaxRecordBytesBetweenSnapshots, config.MetadataLogMaxSnapshotIntervalMs);
}

/// <summary>A read-only view of the metadata log. It never reports leadership, so its reader applies only committed records.</summary>
internal sealed class CommittedView(IReplicatedLog log) : IReplicatedLog
{
    public TopicPartition TopicPartition => log.TopicPartition;

    public LeaderEpoch LeaderEpoch => log.LeaderEpoch;

    public bool IsLeader => false;

    public long LogStartOffset => log.LogStartOffset;

    public long LogEndOffset => log.LogEndOffset;

    public OffsetMonitor HighWatermark => log.HighWatermark;

    public long? TryAppend(Memory<byte> batch) => null;

    public IByteRegion? Read(long offset, int bytesMax) => log.Read(offset, bytesMax);

    public ILogSnapshots? Snapshots => log.Snapshots;
}
