using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Records;
using LogCluster.Replication;

namespace LogCluster.StateMachines;

/// <summary>
/// Runs a state machine on a replicated log. A leader applies the whole log and then accepts commands. A follower, which only the metadata
/// log has, applies committed records so that it can take over immediately. One loop does all the work, so the state machine needs no
/// locks.
/// Each loop iteration, called a turn, runs the queued commands and due timers, applies their records, and appends them as one batch. Only
/// transactional writes get a separate batch. A reply is sent when everything that it depends on is committed. <see cref="ExecuteAsync"/>
/// and <see cref="Wake"/> may be called from any thread.
/// </summary>
#pragma warning disable CA1001 // The loop disposes batch builder and timers when it ends.
public sealed class StateMachineHost<TMachine> : ICommandHost
#pragma warning restore CA1001
    where TMachine : class, IStateMachine
{
    /// <summary>The maximum number of commands in one batch, which bounds the latency of the first command.</summary>
    private static int CommandsPerTurnMax => Knob.Of(512);

    /// <summary>How long due timers wait before the next attempt while the log rejects appends.</summary>
    private const int RejectedAppendPauseMs = 200;

    /// <summary>The maximum number of timers that run in one turn, in addition to the commands.</summary>
    private static int TimersPerTurnMax => Knob.Of(512);

    /// <summary>How long a timer whose command failed waits before it runs again.</summary>
    private const int FailedTimerPauseMs = 1_000;

    /// <summary>The batch size at which the host stops adding commands, so that batches stay far below the segment size.</summary>
    private static int TurnBytesMax => Knob.Of(1 << 20, min: 128);

    private readonly IReplicatedLog _log;
    private readonly TMachine _machine;
    private readonly TimeProvider _time;
    private readonly Mailbox<PendingCommand<TMachine>?> _mailbox = new();
    private readonly PendingReplies _replies = new();
    private readonly RecordBatchBuilder _batch = new();

    /// <summary>The commands whose records are in the batch, with their decisions.</summary>
    private readonly List<PendingCommand<TMachine>> _turn = [];
    private readonly List<(Decision Decision, long ReplyAfter)> _decisions = [];

    /// <summary>The command that requires its own batch, and is waiting for the preceding commands to be appended.</summary>
    private PendingCommand<TMachine>? _next;
    private long _baseOffset;
    private readonly HostTimers _timers;
    private readonly LogApplier _applier;
    private readonly SnapshotTaker? _snapshots;
    private readonly ReloadBackoff _backoff = new();
    private LeaderEpoch? _leadingEpoch;

    /// <summary>The epoch in which this host last led. Parked replies belong to it, even while the host reads its log again.</summary>
    private LeaderEpoch? _parkedEpoch;
    private Decision<NoReply>? _firstDecision;
    private long _committedOffset;
    private volatile bool _isReady;
    private volatile bool _hasFailed;
    private volatile bool _isStopping;
    private bool _rejectsAppends;
    private bool _hasMore;
    private bool _isApplying;
    private IDisposable? _commitWaiter;
    private Task? _loop;

    public StateMachineHost(IReplicatedLog log, TMachine machine, TimeProvider time)
    {
        _log = log;
        _machine = machine;
        _time = time;
        Applied = new OffsetMonitor(time);
        _timers = new HostTimers(time, Wake);
        _applier = new LogApplier(log, machine, Applied);
        machine.Attach(this);
    }

    /// <summary>The offset of the first record that the machine has not applied.</summary>
    public OffsetMonitor Applied { get; }

    /// <summary>
    /// The hosted state machine. Outside a command, use only its thread-safe members. The simulator may inspect all of it between turns.
    /// </summary>
    public TMachine Machine => _machine;

    /// <summary>
    /// The base sequence in the header of every batch. Kafka's coordinators write 0 there, although they have no producer id.
    /// </summary>
    public int BaseSequence { get; init; } = -1;

    public HostRules Rules { get; init; } = HostRules.Default;

    /// <summary>
    /// Receives unexpected failures. If set, a command that throws fails alone, and any other failure makes the host back off and reload
    /// its log. If it is null or throws, the failure terminates the host.
    /// </summary>
    public Action<Exception>? FailureReport { get; init; }

    /// <summary>Whether the host reports and skips corrupt batches instead of failing.</summary>
    public bool SkipsDamage
    {
        init => _applier.DamageReport = value ? failure => FailureReport?.Invoke(failure) : null;
    }

    /// <summary>
    /// Enables snapshots. The host takes them only as a follower, because a leader may have applied records that are never committed.
    /// </summary>
    public SnapshotPolicy? SnapshotPolicy
    {
        init =>
            _snapshots =
                value is not null && _log.Snapshots is { } snapshots
                    ? new SnapshotTaker(snapshots, _machine, _applier, value, _time, Wake, fault => SnapshotFailureReport?.Invoke(fault))
                    : null;
    }

    /// <summary>Receives the reason why a snapshot could not be written. The host continues without it.</summary>
    public Action<IOException>? SnapshotFailureReport { get; init; }

    /// <summary>True while this node leads and has applied the whole log. Until then commands wait.</summary>
    public bool IsReady => _isReady;

    /// <summary>True from an unexpected failure until the host has read its log again.</summary>
    public bool HasFailed => _hasFailed;

    /// <summary>Starts the loop. The task completes when the host stops or its log closes, and fails when the host does.</summary>
    public Task Start() => _loop ??= RunAsync();

    /// <summary>
    /// Runs a command on the state and the offset of the next record. The task completes when the decision is committed. Failures: <see
    /// cref="LeaderUnavailableException"/> when this node does not lead the log; <see cref="IOException"/> when the log cannot be written;
    /// <see cref="CommandFailedException"/> when the command throws; <see cref="TimeoutException"/> after <paramref name="timeout"/>.
    /// </summary>
    /// <param name="mayWrite">False for a command that only reads: the host runs it even while the log rejects appends.</param>
    /// <param name="hasOwnBatch">
    /// True for a command that may write a part of a transaction. Nothing else is appended while it decides.
    /// </param>
    public Task<TReply> ExecuteAsync<TReply>(
        Func<TMachine, long, Decision<TReply>> decide,
        TimeSpan? timeout = null,
        bool mayWrite = true,
        bool hasOwnBatch = false
    )
    {
        var command = new PendingCommand<TMachine, TReply>(decide) { MayWrite = mayWrite, HasOwnBatch = hasOwnBatch };
        if (timeout is { } limit)
            command.ExpireAfter(limit, _time);
        if (!_mailbox.TryPost(command))
            command.Complete(Stopping());
        return command.Task;
    }

    /// <summary>Wakes the host loop, so that it checks its log for a leadership change.</summary>
    public void Wake() => _mailbox.TryPost(null);

    public async Task StopAsync()
    {
        _isStopping = true;
        _mailbox.Close();
        if (_loop is not null)
            await _loop;
    }

    void ICommandHost.ApplyStep(IReadOnlyList<StateRecord> records)
    {
        if (_rejectsAppends)
            throw TooFewInSync();
        CheckSize(records);
        _isApplying = true;
        Apply(records);
        _isApplying = false;
    }

    void ICommandHost.Offload<T>(Func<T> compute, Func<T?, Decision<NoReply>> onComputed)
        where T : class =>
        _ = OffloadedWork.RunAsync(compute, onComputed, _timers, back =>
            _mailbox.TryPost(new OwnCommand<TMachine>(back) { MayWrite = false })
        );

    private async Task RunAsync()
    {
        try
        {
            do
            {
                // Yields, so that Start returns at once and a long log does not block other work on this thread.
                await Task.Yield();
                // The log has left this node, and its files may be gone.
                if (_log.HighWatermark.IsClosed)
                    break;
                TryRunTurn();
            } while ((_hasMore && !_isStopping) || await _mailbox.WaitAsync());
        }
        finally
        {
            End();
        }
    }

    private void End()
    {
        _isReady = false;
        _commitWaiter?.Dispose();
        _mailbox.Close();
        var stopping = Stopping();
        // When a turn fails half-way, some of its commands are in no other list.
        foreach (var command in _turn)
            command.Complete(stopping);
        _next?.Complete(stopping);
        while (_mailbox.TryTake(out var command))
            command?.Complete(stopping);
        _replies.FailAll(stopping);
        Applied.Close();
        _applier.Dispose();
        _snapshots?.Dispose();
        _timers.CancelAll();
        _timers.Dispose();
        _batch.Dispose();
    }

    private void TryRunTurn()
    {
        try
        {
            RunTurn();
        }
        catch (Exception e) when (_log.HighWatermark.IsClosed)
        {
            // The log closed in the middle of the turn: clients have to find the new leader.
            FailTurn(new LeaderUnavailableException($"{_log.TopicPartition} was closed: {e.Message}"));
        }
        catch (Exception e) when (FailureReport is not null)
        {
            FailureReport(e);
            _hasFailed = true;
            _backoff.Begin(_timers.ElapsedMs);
            FailTurn(Recovering());
        }
    }

    private void RunTurn()
    {
        _turn.Clear();
        _hasMore = false;
        _rejectsAppends = false;
        _timers.BeginTurn();
        if (_backoff.RemainingMs(_timers.ElapsedMs) is var remainingMs and > 0)
        {
            while (_mailbox.TryTake(out var command))
                command?.Complete(Recovering());
            _timers.SetAlarm(remainingMs, hasOtherWork: true);
            return;
        }

        if (HasLostLeadership)
            StopLeading();
        if (_log.IsLeader)
            Lead();
        else
            Follow();
        ReleaseReplies();
        _timers.SetAlarm(_rejectsAppends ? RejectedAppendPauseMs : 0, hasOtherWork: _firstDecision is not null);
        WakeWhenCommitted(_committedOffset);
        _turn.Clear();
    }

    private bool HasLostLeadership => _parkedEpoch is { } epoch && (!_log.IsLeader || _log.LeaderEpoch != epoch);

    /// <summary>
    /// Sends the committed replies, but only while this node is the leader. Later, those offsets may contain another leader's records.
    /// </summary>
    private void ReleaseReplies()
    {
        var committed = _log.HighWatermark.Current;
        if (HasLostLeadership)
        {
            _hasMore = true;
            return;
        }

        _committedOffset = committed;
        _replies.Release(committed);
    }

    private void Lead()
    {
        _snapshots?.Abandon();
        if (Rules.MustApply(_applier.NextOffset, _log.LogEndOffset))
        {
            var hasCaughtUp = _applier.CatchUp(_log.LogEndOffset);
            if (!hasCaughtUp)
            {
                _hasMore = true;
                return;
            }
        }

        if (_leadingEpoch is null)
        {
            _leadingEpoch = _parkedEpoch = _log.LeaderEpoch;
            (_isReady, _hasFailed) = (true, false);
            var first = _machine.OnLeading(_timers);
            _firstDecision = first.Records.Count > 0 || first.Committed is not null ? first : null;
        }

        RunCommands();
    }

    private void RunCommands()
    {
        BeginBatch();
        // Commands do not decide what the log would reject: each rejected batch costs a reload of the state.
        _rejectsAppends = !_log.TakesAppends;
        if (!_rejectsAppends && _firstDecision is { } first)
        {
            _firstDecision = null;
            TryDecide(new OwnCommand<TMachine>(() => first));
        }

        // Half of what the log accepts, so that no command fails because of the records of earlier ones.
        var bytesMax = Math.Min(TurnBytesMax, _log.BatchBytesMax / 2);
        var commandCount = 0;
        for (; commandCount < CommandsPerTurnMax && _batch.PlainSizeBytes < bytesMax && NextCommand() is { } command; commandCount++)
        {
            if (_rejectsAppends && command.MayWrite)
                command.Complete(TooFewInSync());
            else if (!command.HasOwnBatch)
                TryDecide(command);
            else if (!TryRunAlone(command))
                return;
        }

        // Timers run last, so that a waiting heartbeat comes before the end of its session.
        for (
            var i = 0;
            !_rejectsAppends && i < TimersPerTurnMax && _batch.PlainSizeBytes < bytesMax && _timers.TryDequeueDue(out var timer);
            i++
        )
        {
            if (!TryDecide(new OwnCommand<TMachine>(timer.OnDue)))
                _timers.Rearm(timer, FailedTimerPauseMs);
        }

        _hasMore = commandCount >= CommandsPerTurnMax || _batch.PlainSizeBytes >= bytesMax;
        TryAppendBatch();
    }

    /// <summary>Runs a command with a batch of its own, after the commands before it. False when an append failed.</summary>
    private bool TryRunAlone(PendingCommand<TMachine> command)
    {
        _next = command;
        if (!TryAppendBatch())
            return false;
        _next = null;
        return !TryDecide(command) || TryAppendBatch();
    }

    private void BeginBatch()
    {
        _turn.Clear();
        _decisions.Clear();
        _batch.Clear();
        _baseOffset = _log.LogEndOffset;
        (_batch.BaseOffset, _batch.BaseSequence) = (_baseOffset, BaseSequence);
        (_batch.ProducerId, _batch.ProducerEpoch, _batch.IsTransactional, _batch.IsControl) = (-1, -1, false, false);
    }

    /// <summary>
    /// Appends the current batch and parks its replies until the commit. If the append fails, all its commands fail and the host reloads
    /// the state.
    /// </summary>
    private bool TryAppendBatch()
    {
        var failure = _batch.IsEmpty ? null : AppendBatch();
        if (failure is not null)
        {
            FailTurn(failure);
            return false;
        }

        _applier.Advance(_baseOffset + _batch.RecordCount);
        for (var i = 0; i < _turn.Count; i++)
            _replies.Park(_turn[i], _decisions[i].Decision, _decisions[i].ReplyAfter);
        BeginBatch();
        return true;
    }

    private PendingCommand<TMachine>? NextCommand()
    {
        while (_mailbox.TryTake(out var command))
        {
            if (command is not null)
                return command;
        }

        return null;
    }

    /// <summary>Runs one command against the state. Returns false if the command threw; other commands are unaffected.</summary>
    private bool TryDecide(PendingCommand<TMachine> command)
    {
        Decision decision;
        var from = _batch.RecordCount;
        _isApplying = false;
        try
        {
            decision = command.Decide(_machine, _baseOffset + _batch.RecordCount);
            CheckSize(decision.Records);
        }
        catch (Exception e)
        {
            var isRejected = _rejectsAppends && e is IOException;
            var failure = isRejected ? e : new CommandFailedException(e);
            command.Complete(failure);
            // A step that failed half-way has left the state unlike the batch, so the whole turn fails.
            if (FailureReport is null || _isApplying)
                throw;
            if (!isRejected && e is not DecisionTooLargeException)
                FailureReport(e);
            _replies.FailLost(_decisions.SelectMany(decided => decided.Decision.Resolved ?? []).ToHashSet(), failure);
            return false;
        }

        _turn.Add(command);
        CarryOut(decision, from);
        return true;
    }

    private void CheckSize(IReadOnlyList<StateRecord> records)
    {
        long bytes = RecordBatchLayout.HeaderSizeBytes + _batch.PlainSizeBytes;
        foreach (var record in records)
            bytes += record.SizeBytesMax;
        if (records.Count > 0 && bytes > _log.BatchBytesMax)
            throw new DecisionTooLargeException(bytes, _log.BatchBytesMax);
    }

    private void Apply(IReadOnlyList<StateRecord> records)
    {
        foreach (var decided in records)
        {
            var record = _machine.InCurrentFormat(decided);
            var offset = _baseOffset + _batch.RecordCount;
            _batch.Append(_timers.WallClockMs, record.Key, record.Value);
            _machine.Apply(
                new AppliedRecord(offset, _timers.WallClockMs, record.Key, record.Value) { TransactionalProducerId = _batch.ProducerId }
            );
        }
    }

    /// <summary>
    /// Adds a decision's records to the current batch, applies them, and records the offset that its reply must wait for.
    /// </summary>
    /// <param name="from">The number of records that the batch had before the command.</param>
    private void CarryOut(in Decision decision, int from)
    {
        if (decision.Transaction is { } part)
            Begin(part);
        Apply(decision.Records);
        if (decision.Transaction is { Marker: { } marker } ended)
        {
            _machine.ApplyMarker(new AppliedMarker(_baseOffset, ended.ProducerId, marker.IsCommit));
            marker.AppendTo(_batch, ended.ProducerId, ended.ProducerEpoch, _timers.WallClockMs);
        }

        if (decision.Deferred is { } deferred)
            _replies.Defer(deferred);
        var endOffset = _baseOffset + _batch.RecordCount;
        _decisions.Add((decision, Rules.ReplyAfter(_batch.RecordCount > from ? endOffset : decision.DependsOnOffset ?? endOffset)));
    }

    private void Begin(in TransactionPart part)
    {
        Invariant.Check(_batch.IsEmpty && _turn is [{ HasOwnBatch: true }]);
        (_batch.ProducerId, _batch.ProducerEpoch, _batch.IsTransactional) = (part.ProducerId, part.ProducerEpoch, true);
        if (part.Marker is not null)
            _batch.BaseSequence = -1;
    }

    private Exception? AppendBatch()
    {
        try
        {
            var appended = _log.TryAppend(_batch.Build());
            Invariant.Check(appended is null || appended == _baseOffset);
            return appended is null ? NotLeading() : null;
        }
        catch (IOException e)
        {
            return e;
        }
    }

    private void Follow()
    {
        while (_mailbox.TryTake(out var command))
            command?.Complete(NotLeading());
        _hasMore = !_applier.CatchUp(_log.HighWatermark.Current);
        if (!_hasMore && _snapshots is not null)
            _hasMore = _snapshots.Continue();
    }

    /// <summary>Drops uncommitted records and derived state.</summary>
    private void StopLeading()
    {
        _isReady = false;
        _leadingEpoch = _parkedEpoch = null;
        _firstDecision = null;
        _timers.CancelAll();
        _replies.FailAll(NotLeading());
        // Only the offset committed during its own leadership is safe: since then another leader may have written the log.
        if (Rules.MustForget(_machine.HasDerivedState, _applier.NextOffset, _committedOffset))
            _applier.Reset();
    }

    private void FailTurn(Exception reason)
    {
        Reload(reason);
        foreach (var command in _turn)
            command.Complete(reason);
        _next?.Complete(reason);
        _next = null;
    }

    /// <summary>Discards the state, which is ahead of the log after a failed append. The following turns replay the log.</summary>
    private void Reload(Exception reason)
    {
        _isReady = false;
        _leadingEpoch = null;
        _firstDecision = null;
        _timers.CancelAll();
        _replies.FailDeferred(reason);
        _applier.Reset();
        _hasMore = true;
    }

    private IOException TooFewInSync() => new($"{_log.TopicPartition} has too few in-sync replicas to accept writes");

    private IOException Recovering() => new($"{_log.TopicPartition} failed and is being read again");

    private LeaderUnavailableException Stopping() => new($"{_log.TopicPartition} is stopping");

    private LeaderUnavailableException NotLeading() => new($"this node does not lead {_log.TopicPartition}");

    /// <summary>
    /// Wakes the loop when the high watermark advances, if the host is a follower or has parked replies. A follower waits from its applied
    /// offset, because the high watermark may already have advanced.
    /// </summary>
    private void WakeWhenCommitted(long highWatermark)
    {
        _commitWaiter?.Dispose();
        _commitWaiter = null;
        if (_leadingEpoch is null && !_hasMore)
            _commitWaiter = _log.HighWatermark.Register(Math.Min(_applier.NextOffset, highWatermark) + 1, new Waker(_mailbox));
        else if (_replies.HasParked)
            _commitWaiter = _log.HighWatermark.Register(highWatermark + 1, new Waker(_mailbox));
    }

    private sealed class Waker(Mailbox<PendingCommand<TMachine>?> mailbox) : IOffsetWaiter
    {
        /// <summary>Wakes the host, or stops it if the log was closed on this node.</summary>
        public void Signal(WaitOutcome outcome)
        {
            if (outcome == WaitOutcome.Closed)
                mailbox.Close();
            else
                mailbox.TryPost(null);
        }
    }
}
