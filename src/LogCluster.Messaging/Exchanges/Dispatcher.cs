using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Store;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Messaging.Exchanges;

/// <summary>
/// Decides the fate of each message of one partition of an exchange: it waits in the <see cref="MessageSchedule"/>, is dropped, or goes to
/// the <see cref="Outboxes"/>. Not thread-safe.
/// </summary>
internal sealed class Dispatcher
{
    private const int NotPrepared = -1;

    private readonly ExchangeContext _exchange;
    private readonly MessageSchedule _schedule;
    private readonly Outboxes _outboxes;

    /// <summary>The hash of an identity to the time of its append.</summary>
    private readonly SortedTree _seen;

    /// <summary>(serial, 0) to the message.</summary>
    private readonly SortedTree _unroutable;

    private long _lastAppendMs;

    public Dispatcher(ExchangeContext exchange, MessageSchedule schedule, Outboxes outboxes)
    {
        (_exchange, _schedule, _outboxes, _seen, _unroutable) = (
            exchange,
            schedule,
            outboxes,
            exchange.Store["seen"],
            exchange.Store["unroutable"]
        );
        _seen.IsHashed = true;
        _seen.IsObsolete = entry => _lastAppendMs - MessageIds.DecodeTime(entry.Value) >= Settings.DeduplicationWindowMs;
    }

    public IEnumerable<ExchangeMessage> Unroutable => _unroutable.All().Select(entry => ExchangeMessages.Decode(entry.Value));

    private ExchangeSettings Settings => _exchange.Instructions.Settings;

    private ExchangeState State => _exchange.State;

    /// <summary>False if the turn is full, and the record has to be offered again.</summary>
    public bool TryAccept(ExchangeMessage message, long appendedMs)
    {
        _lastAppendMs = appendedMs;
        if (ActionOf(message, appendedMs) is not { } action)
            return true;
        if (action != ExchangeAction.Send && message.Id is { } id)
        {
            var isDone = TryApplyToPending(id, action, appendedMs);
            if (!isDone)
                return false;
        }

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
                message.Checks = 0;
                _schedule.Add(message, appendedMs + Settings.CheckIntervalMs);
                break;
        }

        return true;
    }

    /// <summary>Moves on some of the messages whose time has come.</summary>
    public void FireDue(long horizonMs)
    {
        foreach (var message in _schedule.TakeDue(horizonMs, _exchange.RoutedBytesPerTurn))
        {
            if (message.Checks != NotPrepared)
            {
                CheckBack(message);
                continue;
            }

            Route(message.Cron is null ? message : message.With(message.DueMs, (QueueHeaders.CronTime, $"{message.DueMs}")));
            // The times that were missed during an outage count as one.
            if (
                message.Cron is { } cron
                && InstructionReader.NextOccurrenceMs(cron, Math.Max(message.DueMs, _exchange.NowMs)) is { } nextMs
            )
            {
                message.DueMs = nextMs;
                _schedule.Add(message, nextMs);
            }
        }
    }

    /// <summary>Gives unroutable messages another chance after the routes have changed. False when none is left to try.</summary>
    public bool Reroute()
    {
        if (State.RoutesHash != _exchange.Instructions.Router.Hash)
            (State.RoutesHash, State.RerouteBelowSerial) = (_exchange.Instructions.Router.Hash, State.NextSerial);
        if (
            StoreEntry
                .Split(_unroutable.All().TakeWhile(entry => entry.Key.High < State.RerouteBelowSerial), _exchange.RoutedBytesPerTurn)
                .FirstOrDefault()
            is not { } some
        )
            return false;
        _unroutable.TrimThrough(some[^1].Key);
        State.Unroutable -= some.Count;
        some.ForEach(entry => Route(ExchangeMessages.Decode(entry.Value)));
        return true;
    }

    /// <summary>Null for a bad header, which only a leader of Kafka lets into the log.</summary>
    private ExchangeAction? ActionOf(ExchangeMessage message, long appendedMs)
    {
        try
        {
            return _exchange.Instructions.Read(message, appendedMs);
        }
        catch (FormatException e)
        {
            if (!_outboxes.TryDeadLetter(message, _exchange.Id.Topic, e.Message))
                throw new IOException($"the record at offset {message.Offset} needs exchange.deadletter.topic: {e.Message}", e);
            return null;
        }
    }

    /// <summary>Commits or removes the pending messages with this id. False if the turn was too short for all of them.</summary>
    private bool TryApplyToPending(ReadOnlyMemory<byte> id, ExchangeAction action, long appendedMs)
    {
        var (earlier, room, isDone) = (new List<Scheduled>(), (long)ExchangeContext.TurnBytes, true);
        foreach (
            var found in _schedule
                .Find(id)
                .Where(found => action is ExchangeAction.Cancel or ExchangeAction.Replace || found.Message.Checks != NotPrepared)
        )
        {
            isDone = room > 0;
            if (!isDone)
                break;
            earlier.Add(found);
            room -= found.SizeBytes;
        }

        if (earlier.Count == 0 && action is not (ExchangeAction.Replace or ExchangeAction.Prepare))
            _exchange.Count(ExchangeOutcome.Unmatched);
        foreach (var found in earlier)
        {
            _schedule.Remove(found);
            if (action == ExchangeAction.Commit)
            {
                (found.Message.Checks, found.Message.DueMs) = (NotPrepared, Math.Max(found.Message.DueMs, appendedMs));
                AcceptUnlessDuplicate(found.Message, appendedMs);
                continue;
            }

            // Forget the id of a cancelled message, so that a resend is no duplicate.
            if (found.Message.Checks == NotPrepared && IdentityOf(found.Message) is { } identity)
                _seen.Delete(identity);
            _exchange.Count(ExchangeOutcome.Cancelled);
        }

        return isDone;
    }

    private void AcceptUnlessDuplicate(ExchangeMessage message, long appendedMs)
    {
        if (
            IdentityOf(message) is { } identity
            && _seen.Find(identity) is { } seen
            && _exchange.Rules.IsDuplicate(appendedMs - MessageIds.DecodeTime(seen), Settings.DeduplicationWindowMs)
        )
        {
            _exchange.Count(ExchangeOutcome.Duplicate);
            return;
        }

        Remember(message, appendedMs);
        ScheduleOrRoute(message, appendedMs);
    }

    private void Remember(ExchangeMessage message, long appendedMs)
    {
        if (IdentityOf(message) is { } identity)
            _seen.Put(identity, MessageIds.EncodeTime(appendedMs));
    }

    private StoreKey? IdentityOf(ExchangeMessage message) =>
        Settings.DeduplicationWindowMs > 0 && message.Id is not null ? MessageIds.KeyOf(_exchange.Instructions.IdentityOf(message)) : null;

    private void ScheduleOrRoute(ExchangeMessage message, long appendedMs)
    {
        // A time that has passed still waits its turn, behind earlier messages for the same time.
        if (message.DueMs > appendedMs || message.Cron is not null || message.Find(QueueHeaders.DeliverAt) is not null)
        {
            // It is not late before its append, but the clock may have been ahead then.
            message.DueMs = Math.Max(message.DueMs, Math.Min(appendedMs, _exchange.NowMs));
            _schedule.Add(message, message.DueMs);
        }
        else
        {
            Route(message);
        }
    }

    public void Route(ExchangeMessage message)
    {
        // A retry that copies the headers must not prepare, replace or repeat the message again.
        message.Headers.RemoveAll(header => !message.IsCopy && header.Name is QueueHeaders.Action or QueueHeaders.Cron);
        if (_exchange.Instructions.Router.TargetsOf(message) is [_, ..] targets)
        {
            _outboxes.Add(message, targets);
        }
        else if (!_outboxes.TryDeadLetter(message, _exchange.Id.Topic, "it matches no binding"))
        {
            _unroutable.Put(new(State.NextSerial++, 0), VersionPrefix.Encode(message));
            State.Unroutable++;
        }
    }

    /// <summary>Without a dead-letter topic the message stays in doubt, so that a late commit still finds it.</summary>
    private void CheckBack(ExchangeMessage message)
    {
        if (message.Checks < Settings.CheckAttempts && Settings.CheckTopic is { } topic)
        {
            message.Checks++;
            _outboxes.Add(message.With(_exchange.NowMs, (QueueHeaders.CheckAttempt, $"{message.Checks}")), topic);
        }
        else if (_outboxes.TryDeadLetter(message, _exchange.Id.Topic, "it was neither committed nor rolled back"))
        {
            return;
        }
        else
        {
            message.Checks = MessageSchedule.Abandoned;
        }

        _schedule.Add(message, _exchange.NowMs + Settings.CheckIntervalMs);
    }
}
