using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Records;
using LogCluster.Replication.Snapshots;
using LogCluster.Replication.Voters;
using LogCluster.Storage;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// Runs a <see cref="RaftNode"/> on a real log: executes its outputs in order, wakes it at its deadlines, and exposes the log as an
/// <see cref="IReplicatedLog"/>. Thread-safe: one lock serializes everything, including disk I/O. Only a leader's flushes run outside the
/// lock, concurrently with follower fetches. If the disk fails, this replica leaves the quorum (<see cref="Failed"/>).
/// </summary>
public sealed class RaftDriver : IReplicatedLog, IDisposable
{
    /// <summary>
    /// The largest epoch increase that a request may cause, so that a bad request cannot exhaust the epoch range. No cluster holds this
    /// many elections while a node is offline.
    /// </summary>
    private const int EpochLeapMax = 1 << 24;

    private readonly Lock _sync = new();
    private readonly Lock _flushing = new();
    private readonly PartitionLog _log;
    private readonly ElectionStateFile _election;
    private readonly LogEndFile _logEnd;
    private readonly IRaftTransport _transport;
    private readonly IQuorumRecordFormat _format;
    private readonly TimeProvider _time;
    private readonly SnapshotStore _snapshots;
    private readonly RaftNode _node;
    private readonly ITimer _timer;
    private readonly TaskCompletionSource _failed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Wakes waiting fetches when the log end offset, the high watermark or the leader changes.</summary>
    private readonly AsyncSignal _changes;
    private readonly long _startedAt;
    private readonly List<RaftRequest> _toSend = [];
    private RaftOutput.LeadershipChanged? _newLeadership;
    private RaftReply? _answer;
    private int _answerBytesMax;
    private long _requestId;
    private (long EndOffset, long HighWatermark, NodeId Leader, LeaderEpoch Epoch) _announced;
    private bool _hasUnflushed;
    private volatile bool _isLeader;
    private volatile bool _isStopped;
    private volatile Exception? _failure;

    /// <summary>Creates the driver for one replica of a quorum. Call <c>Start</c> to join the quorum.</summary>
    /// <param name="self">This replica, with the id of its log directory.</param>
    /// <param name="initialVoters">The voters until the log or a snapshot has a set: the configured ones, or this node alone.</param>
    public RaftDriver(
        PartitionLog log,
        SnapshotStore snapshots,
        IDisk disk,
        ReplicaKey self,
        VoterSet initialVoters,
        RaftOptions options,
        SnapshotOptions snapshotOptions,
        IRaftTransport transport,
        IQuorumRecordFormat format,
        TimeProvider time,
        Random random
    )
    {
        (_log, _snapshots, _transport, _format, _time) = (log, snapshots, transport, format, time);
        (_election, _logEnd) = (new ElectionStateFile(disk, log.Directory), new LogEndFile(disk, log.Directory));

        _startedAt = time.GetTimestamp();
        _changes = new AsyncSignal(time);
        HighWatermark = new OffsetMonitor(time);
        LeadershipChanges = new AsyncSignal(time);
        Snapshots = new DriverSnapshots(this, log, snapshots, snapshotOptions);
        SnapshotTransfers = new SnapshotTransfers(
            this,
            log,
            snapshots,
            _logEnd,
            new SnapshotDownload(snapshots, transport, snapshotOptions.FetchBytesMax)
        );
        // Retention must not delete records that no snapshot covers.
        log.Config = log.Config with { DeletesByRetention = false, FileDeleteDelayMs = 0 };
        var start = SnapshotStart.Reconcile(log, snapshots, WallClockMs);
        var voters = QuorumBatches.ReadVoters(log, initialVoters, VotersOf(start), format);
        _node = new RaftNode(self, options, _election.Read(), QuorumBatches.Outline(log, start, _logEnd.Read()), voters, random);
        _timer = time.CreateTimer(_ => Run(node => node.Tick(MonotonicMs)), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    public TopicPartition TopicPartition => _log.Partition;

    /// <summary>True once this replica has left the quorum.</summary>
    public bool IsStopped => _isStopped;

    /// <summary>Whether this replica has lost previously stored records, and has not yet refetched them.</summary>
    public bool HasLostRecords
    {
        get
        {
            lock (_sync)
                return _node.LostEnd is not null;
        }
    }

    /// <summary>The node id and the directory id of this replica.</summary>
    public ReplicaKey Self => _node.Self;

    /// <summary>The latest voter set, which applies even before it is committed.</summary>
    public VoterSet Voters
    {
        get
        {
            lock (_sync)
                return _node.Voters;
        }
    }

    public LeaderEpoch LeaderEpoch { get; private set; } = LeaderEpoch.None;

    public bool IsLeader => _isLeader && !_isStopped && !_log.IsFailed;

    /// <summary>The leader of the epoch; <see cref="NodeId.None"/> when it is not known.</summary>
    public NodeId Leader { get; private set; } = NodeId.None;

    public long LogStartOffset => _log.LogStartOffset;

    public long LogEndOffset => _log.LogEndOffset;

    public OffsetMonitor HighWatermark { get; }

    public ILogSnapshots Snapshots { get; }

    public SnapshotTransfers SnapshotTransfers { get; }

    /// <summary>Signals each change of leader, role or epoch.</summary>
    public AsyncSignal LeadershipChanges { get; }

    /// <summary>A task that faults when a disk failure makes this replica leave the quorum. It never completes otherwise.</summary>
    public Task Failed => _failed.Task;

    internal long MonotonicMs => (long)_time.GetElapsedTime(_startedAt).TotalMilliseconds;

    internal long WallClockMs => _time.WallClockMs();

    /// <summary>Joins the quorum. A single voter leads when this returns.</summary>
    public void Start() =>
        Run(node =>
        {
            // After a crash of the process some records may be in the page cache alone, and the first fetch acknowledges them.
            _log.Flush();
            node.Start(MonotonicMs, _snapshots.Newest?.Id.Offset ?? 0);
            _logEnd.OnFlushed(node.FlushedEnd);
            // No output announces a leader that is the same as before the restart.
            (LeaderEpoch, Leader) = (node.Epoch, node.Leader);
        });

    /// <summary>
    /// Handles a request from another replica. A fetch waits up to <paramref name="wait"/> for new data, and returns about
    /// <paramref name="bytesMax"/> of records. Returns null if this replica has stopped, or the request's epoch is implausibly high.
    /// </summary>
    public async ValueTask<RaftReply?> HandleAsync(RaftRequest request, TimeSpan wait, int bytesMax)
    {
        if (request.Epoch.Value - Math.Max(LeaderEpoch.Value, 0) > EpochLeapMax)
            return null;
        var deadline = _time.GetTimestamp() + (long)(wait.TotalSeconds * _time.TimestampFrequency);
        while (true)
        {
            var changes = _changes.Version;
            if (Answer(request, bytesMax) is not { } answer)
                return null;
            var left = TimeSpan.FromSeconds((deadline - _time.GetTimestamp()) / (double)_time.TimestampFrequency);
            if (left <= TimeSpan.Zero || !IsEmpty(answer, request))
                return answer with { Response = WithIdOf(answer.Response, request) };
            await _changes.WaitAsync(changes, left);
        }
    }

    /// <summary>The state of the quorum as this replica knows it.</summary>
    public QuorumView View()
    {
        lock (_sync)
        {
            var (monotonicMs, wallClockMs) = (MonotonicMs, WallClockMs);
            long Wall(long atMs) => atMs < 0 ? -1 : wallClockMs - (monotonicMs - atMs);
            return new QuorumView(
                Leader,
                LeaderEpoch,
                _node.HighWatermark,
                _log.LogEndOffset,
                _node.Voters,
                [
                    .. _node
                        .Replicas()
                        .Select(replica => new QuorumView.Replica(
                            replica.Replica,
                            replica.EndOffset,
                            Wall(replica.LastFetchMs),
                            Wall(replica.LastCaughtUpMs)
                        )),
                ]
            )
            {
                HasLeaderContact = _node.HasLeaderContact,
            };
        }
    }

    /// <inheritdoc cref="VoterChanges.TryAdd"/>
    public ErrorCode TryAddVoter(Voter voter) => Change(node => node.TryAddVoter(voter, MonotonicMs));

    /// <inheritdoc cref="VoterChanges.TryRemove"/>
    public ErrorCode TryRemoveVoter(ReplicaKey voter) => Change(node => node.TryRemoveVoter(voter));

    /// <inheritdoc cref="VoterChanges.TryUpdate"/>
    public ErrorCode TryUpdateVoter(Voter voter) => Change(node => node.TryUpdateVoter(voter));

    /// <inheritdoc cref="VoterChanges.TryUpgrade"/>
    public ErrorCode TryUpgradeVoters(Voter self, bool isDryRun = false) => Change(node => node.TryUpgradeVoters(self, isDryRun));

    private ErrorCode Change(Func<RaftNode, ErrorCode> change)
    {
        var error = ErrorCode.NotLeaderOrFollower;
        Run(node => error = change(node));
        return error;
    }

    private static RaftResponse WithIdOf(RaftResponse response, RaftRequest request) => response with { RequestId = request.RequestId };

    private static bool IsEmpty(RaftReply answer, RaftRequest request) =>
        answer is { Records: null, Response: RaftFetchResponse { Error: ErrorCode.None, Diverging: null, Snapshot: null } response }
        && response.HighWatermark <= ((RaftFetchRequest)request).HighWatermark;

    private RaftReply? Answer(RaftRequest request, int bytesMax)
    {
        RaftReply? answer = null;
        Run(node =>
        {
            // Requests of different connections may have the same id.
            (_answer, _answerBytesMax) = (null, bytesMax);
            node.Step(request with { RequestId = ++_requestId }, MonotonicMs);
            CarryOut();
            answer = _answer;
        });
        return answer;
    }

    public int BatchBytesMax => _log.Config.SegmentBytes;

    public long? TryAppend(Memory<byte> batch)
    {
        long? baseOffset = null;
        IOException? refused = null;
        Run(node =>
        {
            // The quorum may have appended a record of its own since the caller built its batch, such as a new voter set.
            if (
                !IsLeader
                || (RecordBatchView.TryRead(batch.Span, out var view) == BatchReadStatus.Complete && view.BaseOffset != _log.LogEndOffset)
            )
                return;
            try
            {
                var appended = _log.AppendAsLeader(batch, node.Epoch, AppendOrigin.Coordinator, WallClockMs);
                Invariant.Check(appended.Succeeded);
                var isAccepted = node.TryAppend((int)(appended.LastOffset - appended.BaseOffset + 1));
                Invariant.Check(isAccepted);
                baseOffset = appended.BaseOffset;
            }
            catch (IOException e)
            {
                // Nothing was appended.
                refused = e;
            }
        });
        if ((refused ?? _failure) is { } failure)
            throw new IOException(failure.Message, failure);
        return baseOffset;
    }

    public IByteRegion? Read(long offset, int bytesMax)
    {
        var read = _log.Read(offset, bytesMax);
        if (read.Error == ErrorCode.CorruptMessage)
            throw new InvalidDataException($"The log of {TopicPartition} is damaged at offset {offset}.");
        // A snapshot may have replaced the records meanwhile.
        Invariant.Check(read.Error == ErrorCode.None || (read.Error == ErrorCode.OffsetOutOfRange && offset < _log.LogStartOffset));
        return read.Slice;
    }

    /// <summary>
    /// Runs one step of the Raft state machine, and executes all resulting outputs. After a failure this replica leaves the quorum.
    /// </summary>
    internal void Run(Action<RaftNode> step)
    {
        try
        {
            RaftRequest[] messages;
            lock (_sync)
            {
                if (_isStopped)
                    return;
                step(_node);
                CarryOut();
                messages = TakeMessages();
            }

            FlushAsLeader();
            Send(messages);
        }
        catch (Exception e)
        {
            Fail(e);
        }
    }

    private void Send(RaftRequest[] messages)
    {
        foreach (var message in messages)
            _ = SendAsync(message);
    }

    private RaftRequest[] TakeMessages()
    {
        RaftRequest[] messages = [.. _toSend];
        _toSend.Clear();
        return messages;
    }

    /// <summary>
    /// Flushes outside the lock, so that followers can fetch the same records meanwhile. Several appends may share a flush.
    /// </summary>
    private void FlushAsLeader()
    {
        while (_hasUnflushed)
        {
            RaftRequest[] messages;
            lock (_flushing)
            {
                long endOffset;
                lock (_sync)
                {
                    if (!_hasUnflushed || _isStopped)
                        return;
                    _hasUnflushed = false;
                    endOffset = _log.LogEndOffset;
                }

                _log.Flush();
                lock (_sync)
                {
                    OnFlushed(endOffset);
                    CarryOut();
                    messages = TakeMessages();
                }
            }

            Send(messages);
        }
    }

    private void OnFlushed(long endOffset)
    {
        _node.OnFlushed(endOffset, MonotonicMs);
        _logEnd.OnFlushed(_node.FlushedEnd);
    }

    private void CarryOut()
    {
        while (_node.TryTakeOutput(out var output))
            CarryOut(output);
        if (_newLeadership is { } lead)
            Publish(lead);
        // Compared with the last announcement, not with the start of this method: the caller may have appended.
        var now = (_log.LogEndOffset, HighWatermark.Current, Leader, LeaderEpoch);
        if (now != _announced)
            _changes.Set();
        _announced = now;
        var due = _node.NextDeadlineMs - MonotonicMs;
        _timer.Change(
            due == long.MaxValue - MonotonicMs ? Timeout.InfiniteTimeSpan : TimeSpan.FromMilliseconds(Math.Clamp(due, 0, int.MaxValue)),
            Timeout.InfiniteTimeSpan
        );
    }

    private void CarryOut(RaftOutput output)
    {
        switch (output)
        {
            case RaftOutput.PersistElectionState persist:
                _election.Write(persist.State);
                break;
            case RaftOutput.TruncateLog truncate:
                if (_node.LostEnd is null)
                    _logEnd.OnTruncating(new OffsetAndEpoch(truncate.EndOffset, truncate.Epoch));
                var endOffset = _log.TruncateTo(truncate.EndOffset, WallClockMs);
                Invariant.Check(endOffset == truncate.EndOffset);
                break;
            case RaftOutput.AppendBatches append:
                foreach (var batch in append.Batches)
                {
                    var appended = _log.AppendAsFollower(QuorumBatches.BytesOf(batch), WallClockMs);
                    Invariant.Check(appended.Succeeded);
                }
                break;
            case RaftOutput.AppendLeaderChange change:
                AppendLeaderChange(change);
                break;
            case RaftOutput.AppendVoters voters:
                AppendControl(voters.Epoch, (batch, wallClockMs) =>
                {
                    if (voters.IsUpgrade)
                        _format.AppendVersion(batch, wallClockMs);
                    _format.AppendVoters(batch, wallClockMs, voters.Voters);
                });
                break;
            case RaftOutput.FlushLog when _node.IsLeader:
                _hasUnflushed = true;
                break;
            case RaftOutput.FlushLog:
                _log.Flush();
                OnFlushed(_log.LogEndOffset);
                break;
            case RaftOutput.InstallSnapshot install:
                SnapshotTransfers.BeginInstall(install, _node.Epoch);
                break;
            case RaftOutput.LeadershipChanged changed:
                // A new leader is announced only after its first record is in the log.
                _newLeadership = changed.IsLeader ? changed : null;
                if (!changed.IsLeader)
                    Publish(changed);
                break;
            case RaftOutput.HighWatermarkAdvanced advanced:
                HighWatermark.Advance(advanced.Offset);
                break;
            case RaftOutput.Send { Message: RaftResponse response }:
                _answer = new RaftReply(
                    response,
                    response is RaftFetchResponse { ReadFrom: { } offset } ? Read(offset, _answerBytesMax) : null
                );
                break;
            case RaftOutput.Send send:
                _toSend.Add((RaftRequest)send.Message);
                break;
            default:
                Invariant.Fail($"an output of type {output.GetType().Name}");
                break;
        }
    }

    private void Publish(RaftOutput.LeadershipChanged changed)
    {
        _newLeadership = null;
        (LeaderEpoch, Leader, _isLeader) = (changed.Epoch, changed.Leader, changed.IsLeader);
        LeadershipChanges.Set();
    }

    private void AppendLeaderChange(RaftOutput.AppendLeaderChange change) => AppendControl(change.Epoch, (batch, wallClockMs) =>
        {
            _format.AppendLeaderChange(batch, wallClockMs, _node.Self.Id, change.Voters, change.Granting);
            if (change.FirstVoters is not { } voters)
                return;
            _format.AppendVersion(batch, wallClockMs);
            _format.AppendVoters(batch, wallClockMs, voters);
        });

    /// <summary>
    /// Appends a control batch. All its records share one timestamp, because Kafka controllers fail on a metadata batch whose timestamps
    /// differ.
    /// </summary>
    private void AppendControl(LeaderEpoch epoch, Action<RecordBatchBuilder, long> fill)
    {
        var wallClockMs = WallClockMs;
        using var batch = new RecordBatchBuilder { IsControl = true, BaseOffset = _log.LogEndOffset };
        fill(batch, wallClockMs);
        var appended = _log.AppendAsLeader(batch.Build(), epoch, AppendOrigin.Coordinator, wallClockMs);
        Invariant.Check(appended.Succeeded);
    }

    private async Task SendAsync(RaftRequest request)
    {
        try
        {
            var response = await _transport.SendAsync(request);
            Run(node => node.Step(response, MonotonicMs));
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            Run(node => node.OnUnreachable(request.To.Id, MonotonicMs));
        }
        catch (Exception e)
        {
            Fail(e);
        }
    }

    private VoterSet? VotersOf(OffsetAndEpoch start) => start.Offset == 0 ? null : _snapshots.Find(start)?.Voters;

    /// <summary>
    /// Returns the epoch and voter set as of the last record below an offset; null if the log no longer contains that record.
    /// </summary>
    internal (LeaderEpoch Epoch, VoterSet? Voters)? DescribeEnd(long endOffset)
    {
        lock (_sync)
        {
            Invariant.Check(endOffset <= HighWatermark.Current);
            return endOffset > _log.LogStartOffset ? (_log.LeaderEpochs.EpochAt(endOffset - 1), _node.RecordedVotersAt(endOffset)) : null;
        }
    }

    internal void Fail(Exception reason)
    {
        _failure ??= reason;
        Stop();
        _failed.TrySetException(reason);
    }

    /// <summary>Resigns if this replica is the leader, so that another voter can take over before shutdown.</summary>
    public void Resign() => Run(node => node.Resign(MonotonicMs));

    /// <summary>Leaves the quorum. After this the replica writes nothing and sends nothing.</summary>
    public void Stop()
    {
        lock (_sync)
        {
            _isStopped = true;
            _isLeader = false;
            _timer.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        _changes.Close();
    }

    public void Dispose()
    {
        Stop();
        _timer.Dispose();
    }
}
