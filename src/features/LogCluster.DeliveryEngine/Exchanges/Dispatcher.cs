using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Decides whether to schedule, route, dead-letter or discard each message of one exchange partition. All its state is in the store, so
/// each step commits atomically. Not thread-safe.
/// <code>
/// input               what happens
/// send                a duplicate is dropped; a message with a delay enters the schedule; any other is routed
/// prepare             it enters the schedule until its first check-back, in place of prepared messages with its id
/// commit              the prepared messages with its id continue like a send
/// rollback            the prepared messages with its id leave the schedule
/// cancel, replace     all messages with its id leave the schedule; a replace then continues like a send, but is never a duplicate
/// due, deliverable    it is routed; a cron message also enters the schedule again, and waits there while its author lacks WRITE
/// due, prepared       a copy goes to the check topic or a producer; after the last check-back it is a dead letter, or else abandoned
/// abandoned           it stays in the schedule, untouched, until a status comes or there is a dead-letter topic
/// routed              it enters the outbox of each target; without a target it is a dead letter, or else unroutable
/// </code>
/// Another client library may have put the same key into another partition. <see cref="CrossPartitionRecords"/> says how the two work
/// together.
/// </summary>
internal sealed class Dispatcher
{
    /// <summary>The maximum interval between permission checks for the author of a suspended cron message.</summary>
    private const long SuspensionMsMax = 3_600_000;
    private const long SuspensionMsMin = 1_000;

    private readonly ExchangeContext _exchange;
    private readonly MessageSchedule _schedule;
    private readonly IOutboxes _outboxes;

    /// <summary>Maps the hash of each identity in the deduplication window to its <see cref="Sighting"/>.</summary>
    private readonly SortedTree _seen;

    /// <summary>The unroutable messages, which wait for the bindings to change. Keyed by (serial, 0).</summary>
    private readonly SortedTree _unroutable;

    private long _lastAppendMs;

    public Dispatcher(ExchangeContext exchange, MessageSchedule schedule, IOutboxes outboxes)
    {
        _exchange = exchange;
        _schedule = schedule;
        _outboxes = outboxes;
        _unroutable = exchange.Store.Tree("unroutable");
        _seen = exchange.Store.Tree("seen", isHashed: true);
        _seen.IsObsolete = entry => _lastAppendMs - Sighting.Decode(entry.Value).DueMs >= Settings.DeduplicationWindowMs;
    }

    public IEnumerable<ExchangeMessage> Unroutable => _unroutable.All().Select(entry => ExchangeMessages.Decode(entry.Value));

    private ExchangeSettings Settings => _exchange.Instructions.Settings;

    private ExchangeState State => _exchange.State;

    /// <summary>
    /// Processes the next record of the exchange's log. Returns false if the turn is full, and the caller must retry the record.
    /// </summary>
    public bool TryAccept(ExchangeMessage message, long appendedMs)
    {
        _lastAppendMs = appendedMs;
        CrossPartitionRecords.Unwrap(message, _exchange.Id.Topic);
        if (ActionOf(message, appendedMs) is not { } action)
            return true;
        if (message.IsRelayed())
            return TryAcceptRelayed(message, action, appendedMs);
        if (MayHaveOtherPartition(message))
            message.AppendedMs = appendedMs;
        if (action != ExchangeAction.Send)
        {
            var (isDone, hasMatched) = ApplyToPending(message, action, appendedMs);
            if (!isDone)
                return false;
            if (!hasMatched && action is not (ExchangeAction.Replace or ExchangeAction.Prepare))
                _exchange.Count(ExchangeOutcome.Unmatched);
            // An id names one prepared message, but any number of delayed ones.
            if (action is ExchangeAction.Cancel or ExchangeAction.Replace || (!hasMatched && action != ExchangeAction.Prepare))
                RelayInstruction(message, action);
        }

        _exchange.ReceivedCount++;
        switch (action)
        {
            case ExchangeAction.Send:
                AcceptUnlessDuplicate(message, appendedMs);
                break;
            case ExchangeAction.Replace:
                Remember(message, appendedMs);
                ScheduleOrRoute(message, appendedMs);
                break;
            case ExchangeAction.Prepare:
                message.MoveTo(MessageState.Prepared);
                var firstCheckMs = Settings.IsManaged ? message.Number(QueueHeaders.FirstCheckMs) : null;
                _schedule.Add(message, appendedMs + (firstCheckMs ?? Settings.CheckIntervalMs));
                break;
        }

        return true;
    }

    /// <summary>Removes up to <c>countMax</c> due messages from the schedule, and processes them.</summary>
    public void FireDue(long horizonMs, int countMax)
    {
        if (State.Abandoned > 0 && Settings.DeadLetterTopic is not null)
            _schedule.TakeAbandoned(_exchange.StepBytes).ForEach(CheckBack);
        foreach (var message in _schedule.TakeDue(horizonMs, countMax, _exchange.StepBytes))
        {
            if (message.State() != MessageState.Deliverable)
                CheckBack(message);
            else if (message.Cron is { } cron)
                Repeat(message, cron);
            else
                RouteOrRelay(message);
        }
    }

    /// <summary>
    /// Routes and reschedules a cron message. Each occurrence counts as its author's write to the exchange, for permissions and quotas.
    /// </summary>
    private void Repeat(ExchangeMessage message, string cron)
    {
        var author = _exchange.SenderOf(message.Author());
        var wallClockMs = Math.Max(message.DueMs, _exchange.WallClockMs);
        if (_exchange.Owners?.FindDenial(author, new TopicPermission(AclOperation.Write, _exchange.Id.Topic)) is not null)
        {
            message.Standing = (sbyte)CronAuthorization.Suspended;
            // Each check stores the message again, so the pauses double.
            _schedule.Add(message, wallClockMs + Math.Clamp(wallClockMs - message.DueMs, SuspensionMsMin, SuspensionMsMax));
            return;
        }

        message.Standing = (sbyte)(
            author is null && _exchange.Owners?.HasAuthorizer == true ? CronAuthorization.Ownerless : CronAuthorization.Allowed
        );
        RouteOrRelay(message.With(message.DueMs, (QueueHeaders.CronTime, $"{message.DueMs}")));
        var pauseMs = _exchange.Owners?.ChargeProduced(author, message.ContentBytes()) ?? 0;
        // The times that were missed during an outage, a suspension or a pause count as one.
        if (InstructionReader.NextOccurrenceMs(cron, wallClockMs) is { } nextMs)
        {
            message.DueMs = nextMs;
            _schedule.Add(message, Math.Max(nextMs, wallClockMs + pauseMs));
        }
    }

    /// <summary>Retries unroutable messages after the routes have changed. Returns false when none is left to retry.</summary>
    public bool Reroute()
    {
        if (State.RoutesHash != _exchange.Instructions.Router.Hash)
        {
            State.RoutesHash = _exchange.Instructions.Router.Hash;
            State.RerouteBelowSerial = State.NextSerial;
        }

        var untried = _unroutable.Through(new(State.RerouteBelowSerial - 1, 0));
        if (StoreEntry.Split(untried, _exchange.StepBytes).FirstOrDefault() is not { } some)
            return false;
        _unroutable.TrimThrough(some[^1].Key);
        State.Unroutable -= some.Count;
        some.ForEach(entry => Route(ExchangeMessages.Decode(entry.Value)));
        return true;
    }

    /// <summary>
    /// Parses a record's headers into an action. If a header is invalid, dead-letters the record and returns null. Only Apache Kafka
    /// appends such records.
    /// </summary>
    private ExchangeAction? ActionOf(ExchangeMessage message, long appendedMs)
    {
        try
        {
            return _exchange.Instructions.Read(message, appendedMs);
        }
        catch (FormatException e)
        {
            if (!_outboxes.TryDeadLetter(message, _exchange.Id.Topic, e.Message))
                throw new IOException($"the record at offset {message.Offset} requires exchange.deadletter.topic: {e.Message}", e);
            return null;
        }
    }

    private bool MayHaveOtherPartition(ExchangeMessage message) =>
        _exchange.Instructions.PartitionCount > 1 && message is { Id: not null, Key.Length: > 0 };

    private void RelayInstruction(ExchangeMessage instruction, ExchangeAction action)
    {
        if (!MayHaveOtherPartition(instruction))
            return;
        var (own, replaces) = (_exchange.Id.Partition, action == ExchangeAction.Replace);
        foreach (var partition in UsualPartitions.Of(instruction.Key!.Value.Span, _exchange.Instructions.PartitionCount).Except([own]))
        {
            // Two replacements of the same millisecond must not cancel each other, so that of the higher partition wins.
            var upToMs = instruction.AppendedMs - (replaces && partition > own ? 1 : 0);
            var relay = CrossPartitionRecords.Instruction(
                instruction,
                replaces ? ExchangeAction.Cancel : action,
                upToMs,
                partition,
                _exchange.Instructions
            );
            _outboxes.Add(relay, _exchange.Id.Topic);
        }
    }

    /// <summary>Processes a record relayed from another partition. A relay never enters the schedule, and is never relayed again.</summary>
    private bool TryAcceptRelayed(ExchangeMessage relay, ExchangeAction action, long appendedMs)
    {
        if (action is ExchangeAction.Cancel or ExchangeAction.Commit or ExchangeAction.Rollback)
            return ApplyToPending(relay, action, appendedMs).IsDone;
        // Its own partition has judged it against the earlier messages from there, and knows which of them were cancelled.
        if (
            action != ExchangeAction.Replace
            && FindSighting(relay) is { } seen
            && seen.RelayedFrom != relay.RelayedFrom
            && _exchange.Rules.IsDuplicate(Math.Abs(relay.AppendedMs - seen.AppendedMs), Settings.DeduplicationWindowMs)
        )
        {
            _exchange.Count(ExchangeOutcome.Duplicate);
            return true;
        }

        Remember(relay, Math.Min(relay.AppendedMs, appendedMs));
        Route(relay);
        return true;
    }

    private void RouteOrRelay(ExchangeMessage message)
    {
        if (
            Settings.DeduplicationWindowMs > 0
            && MayHaveOtherPartition(message)
            && Partitioner.ForKey(message.Key!.Value.Span, _exchange.Instructions.PartitionCount) != _exchange.Id.Partition
        )
            _outboxes.Add(CrossPartitionRecords.Delivery(message), _exchange.Id.Topic);
        else
            Route(message);
    }

    /// <summary>
    /// Commits or removes the pending messages with the instruction's id. <c>IsDone</c> is false if the turn filled up before all were
    /// processed.
    /// </summary>
    private (bool IsDone, bool HasMatched) ApplyToPending(ExchangeMessage instruction, ExchangeAction action, long appendedMs)
    {
        if (instruction.Id is not { } id)
            return (true, false);
        var named = _schedule
            .Find(id)
            .Where(found => !instruction.IsRelayed() || CrossPartitionRecords.Concerns(instruction, found.Message));
        var takesAll = action is ExchangeAction.Cancel or ExchangeAction.Replace;
        var (earlier, resends) = (new List<Scheduled>(), new List<ExchangeMessage>());
        long room = ExchangeContext.TurnBytes;
        var isDone = true;
        foreach (var found in named.Where(found => takesAll || found.Message.State() != MessageState.Deliverable))
        {
            isDone = room > 0;
            if (!isDone)
                break;
            earlier.Add(found);
            room -= found.SizeBytes;
        }

        foreach (var found in earlier)
        {
            _schedule.Remove(found);
            if (action == ExchangeAction.Commit)
            {
                found.Message.MoveTo(MessageState.Deliverable);
                found.Message.DueMs = Math.Max(found.Message.DueMs, appendedMs);
                found.Message.AppendedMs = Math.Max(found.Message.AppendedMs, instruction.AppendedMs);
                AcceptUnlessDuplicate(found.Message, appendedMs);
                continue;
            }

            // Forget the id of a cancelled message, so that a resend is no duplicate.
            if (found.Message.State() == MessageState.Deliverable && IdentityOf(found.Message) is { } identity)
                _seen.Delete(identity);
            _exchange.Count(ExchangeOutcome.Cancelled);
            if (
                instruction.IsRelayed()
                && found.Message.Resent is { IsEmpty: false } encoded
                && ExchangeMessages.Decode(encoded) is var resent
                && resent.AppendedMs >= instruction.AppendedMs
            )
                resends.Add(resent);
        }

        resends.ForEach(resent => AcceptUnlessDuplicate(resent, resent.AppendedMs));

        return (isDone, earlier.Count > 0);
    }

    private void AcceptUnlessDuplicate(ExchangeMessage message, long appendedMs)
    {
        if (FindSighting(message) is { } seen && _exchange.Rules.IsDuplicate(appendedMs - seen.AppendedMs, Settings.DeduplicationWindowMs))
        {
            _exchange.Count(ExchangeOutcome.Duplicate);
            if (seen.DueMs > appendedMs)
                KeepWithOriginal(message, seen);
            return;
        }

        Remember(message, appendedMs);
        ScheduleOrRoute(message, appendedMs);
    }

    /// <summary>
    /// Stores a duplicate with its pending original. If another partition is relaying the original's cancellation, the duplicate is really
    /// a resend.
    /// </summary>
    private void KeepWithOriginal(ExchangeMessage duplicate, Sighting seen)
    {
        var original = _schedule
            .Find(duplicate.Id!.Value)
            .FirstOrDefault(found => found.Message.AppendedMs == seen.AppendedMs && found.Message.State() == MessageState.Deliverable);
        if (original is null)
            return;
        _schedule.Remove(original);
        original.Message.Resent = VersionPrefix.Encode(duplicate);
        _schedule.Add(original.Message, original.AtMs);
    }

    private void Remember(ExchangeMessage message, long appendedMs)
    {
        if (IdentityOf(message) is { } identity)
        {
            var dueMs = MayHaveOtherPartition(message) ? Math.Max(appendedMs, message.DueMs) : appendedMs;
            _seen.Put(identity, new Sighting(appendedMs, dueMs, message.RelayedFrom).Encode());
        }
    }

    private Sighting? FindSighting(ExchangeMessage message) =>
        IdentityOf(message) is { } identity && _seen.Find(identity) is { } seen ? Sighting.Decode(seen) : null;

    private StoreKey? IdentityOf(ExchangeMessage message) =>
        Settings.DeduplicationWindowMs > 0 && message.Id is not null && message.Find(Settings.IdHeader) is not null
            ? MessageIds.KeyOf(_exchange.Instructions.IdentityOf(message))
            : null;

    private void ScheduleOrRoute(ExchangeMessage message, long appendedMs)
    {
        // A time that has passed still waits its turn, behind earlier messages for the same time.
        if (message.DueMs > appendedMs || message.Cron is not null || message.Find(QueueHeaders.DeliverAt) is not null)
        {
            // It is not late before its append, but the clock may have been ahead then.
            message.DueMs = Math.Max(message.DueMs, Math.Min(appendedMs, _exchange.WallClockMs));
            _schedule.Add(message, message.DueMs);
        }
        else
        {
            RouteOrRelay(message);
        }
    }

    /// <summary>Puts a message that is due into the outboxes of its targets.</summary>
    public void Route(ExchangeMessage message)
    {
        Invariant.Check(message.State() == MessageState.Deliverable);
        message.Resent = default;
        // A retry that copies the headers must not prepare, replace or repeat the message again.
        message.Headers.RemoveAll(header =>
            !message.IsCopy && header.Name is QueueHeaders.Action or QueueHeaders.Cron or QueueHeaders.CronAuthor
        );
        var work = new RoutingWork(Router.StepsMax);
        var targets = _exchange.Instructions.Router.TargetsOf(message, work);
        _exchange.ChargedSteps += work.ChargedSteps;
        if (targets is [_, ..])
        {
            _outboxes.Add(message, targets);
        }
        else if (
            !_outboxes.TryDeadLetter(message, _exchange.Id.Topic, work.IsExceeded ? "it is too costly to route" : "it matches no binding")
        )
        {
            _unroutable.Put(new(State.NextSerial++, 0), _exchange.Store.Encode(message));
            State.Unroutable++;
        }
    }

    /// <summary>
    /// Sends a check-back, which asks the producer to commit or roll back a prepared message. After the last attempt, the message is
    /// dead-lettered. Without a dead-letter topic, it is retained for a late commit.
    /// </summary>
    private void CheckBack(ExchangeMessage message)
    {
        if (message.State() != MessageState.Abandoned && message.Checks < Settings.CheckAttempts && Settings.HasCheckBacks)
        {
            message.MoveTo(MessageState.InDoubt);
            if (Settings.CheckTopic is { } topic)
                _outboxes.Add(message.With(_exchange.WallClockMs, (QueueHeaders.CheckAttempt, $"{message.Checks}")), topic);
            else
                _exchange.CheckBacks?.Send(_exchange.Id.Topic, message);
            _schedule.Add(message, _exchange.WallClockMs + Settings.CheckIntervalMs);
        }
        else if (!_outboxes.TryDeadLetter(message, _exchange.Id.Topic, "it was neither committed nor rolled back"))
        {
            message.MoveTo(MessageState.Abandoned);
            _schedule.Add(message, MessageSchedule.NeverMs);
        }
    }
}

/// <summary>The deduplication entry for the last message that a partition accepted with a given identity.</summary>
/// <param name="DueMs">
/// The message's due time. The entry is retained for one deduplication window afterwards, because other partitions relay duplicates only
/// when due.
/// </param>
/// <param name="RelayedFrom">The partition to which the message was first appended; -1 for the local partition.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct Sighting(long AppendedMs, long DueMs, int RelayedFrom)
{
    /// <summary>Encodes the entry as three 8-byte numbers, or only the first if the others are redundant.</summary>
    public byte[] Encode() =>
        DueMs == AppendedMs && RelayedFrom < 0
            ? MessageIds.EncodeTime(AppendedMs)
            : [.. MessageIds.EncodeTime(AppendedMs), .. MessageIds.EncodeTime(DueMs), .. MessageIds.EncodeTime(RelayedFrom)];

    public static Sighting Decode(ReadOnlyMemory<byte>? value)
    {
        return value!.Value.Length == sizeof(long) ? new(At(0), At(0), -1) : new(At(0), At(1), (int)At(2));

        long At(int index) => MessageIds.DecodeTime(value.Value[(index * sizeof(long))..]);
    }
}

/// <summary>Receives the messages that a <see cref="Dispatcher"/> routes or dead-letters.</summary>
internal interface IOutboxes
{
    void Add(ExchangeMessage message, params ReadOnlySpan<string> topics);

    /// <summary>Dead-letters a message. Returns false if there is no dead-letter topic for it.</summary>
    /// <param name="topic">The topic to which a redrive will send the message.</param>
    bool TryDeadLetter(ExchangeMessage message, string topic, string reason);
}
