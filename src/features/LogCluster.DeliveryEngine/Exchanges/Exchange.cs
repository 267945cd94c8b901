using System.Text;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// One loaded exchange partition. It works in turns, and a turn ends with one commit of its <see cref="LogStore"/>:
/// <code>
/// 1. read       new records of the log go to the Dispatcher
/// 2. fire       due messages leave the schedule, but only up to the time of the last record read: an unread one may cancel them
/// 3. plan       the Shipper of each Outbox takes a step: it removes the messages that have arrived, and plans the next shipment
/// 4. commit     the read position, the trees and the planned shipments are stored together
/// </code>
/// No message is sent before that commit is replicated, so a new leader repeats a turn either wholly or not at all. After an
/// <see cref="IOException"/> the exchange must be loaded again. Not thread-safe.
/// <para>Invariants: the read position only advances, and stays within the log. A shipment has only messages that are in its outbox.</para>
/// </summary>
internal sealed class Exchange
{
    /// <summary>The maximum number of schedule entries, including cancelled entries, scanned to list pending messages.</summary>
    private const int ListedEntriesMax = 200_000;

    /// <summary>
    /// The table or log read size in bytes at which a turn must hold the <c>LargeTurns</c> lock. Small messages never reach this size.
    /// </summary>
    private const int LargeBytesMin = 4 << 20;

    private static int PendingPageBytes => Knob.Of(128 << 10);

    /// <summary>The partition whose log contains the producers' records, interleaved with the store.</summary>
    private readonly Partition _partition;

    /// <summary>The node services that all exchanges share.</summary>
    private readonly ExchangeServices _services;

    /// <summary>The store, counters and settings that this exchange's components share.</summary>
    private readonly ExchangeContext _context;

    /// <summary>The delayed messages, and the prepared messages awaiting commit or rollback.</summary>
    private readonly MessageSchedule _schedule;

    /// <summary>The shipper operations queued for the next turn.</summary>
    private readonly TurnSteps _steps;

    /// <summary>The messages that are due, by target.</summary>
    private readonly Outboxes _outboxes;

    /// <summary>Moves messages from the log to the schedule and the outboxes.</summary>
    private readonly Dispatcher _dispatcher;

    /// <summary>The reader that copies the offset ranges in <c>exchange.source</c>; null if that setting is absent.</summary>
    private readonly SourceReader? _source;

    /// <summary>The exchange's charge against the node's memory budget, excluding shipments.</summary>
    private readonly MemoryCharge _memory;

    /// <summary>The timestamp of the last batch that was read.</summary>
    private long _readUpToMs;

    /// <summary>Whether the last turn left due messages unprocessed.</summary>
    private bool _isBehind;

    /// <summary>When due messages last left the schedule, on the monotonic clock.</summary>
    private long _firedAt;

    /// <summary>Whether the last log read of this turn returned a large batch.</summary>
    private bool _isAtLargeBatch;

    /// <summary>Creates the exchange from a loaded store.</summary>
    /// <param name="wake">Requests another turn. Must be thread-safe.</param>
    public Exchange(Partition partition, LogStore store, InstructionReader instructions, ExchangeServices services, Action wake)
    {
        _partition = partition;
        _services = services;
        var memory = services.Memory.ShareOf(Tenants.UserOf(partition.TopicPartition.Topic));
        _context = new(partition.TopicPartition, store, instructions, memory, services.Runtime.Clock)
        {
            Rules = services.Rules,
            Metrics = services.Metrics,
            Owners = services.Producer.Owners,
            CheckBacks = services.CheckBacks.Current,
        };
        _memory = new(_context.Memory);
        Retention = new(partition, store, State, services);
        _schedule = new(store, State);
        _steps = new(services.Time, wake);
        _outboxes = new(_context, _steps, services) { RelayRefused = message => _dispatcher!.Route(message) };
        _dispatcher = new(_context, _schedule, _outboxes);
        _source = _context.Source is null ? null : new(_context, _dispatcher, _steps, services);
        _source?.Begin();
        State.Position = Math.Max(State.Position, partition.Log.LogStartOffset);
        if (Store.IsIncomplete)
            Recount();
        _outboxes.Busy.ForEach(outbox => outbox.StartShipping());
        NeedsLargeTurn = Store.LargestTableBytes >= LargeBytesMin;
    }

    public ExchangeRetention Retention { get; }

    public LogStore Store => _context.Store;

    /// <summary>Whether the caller must hold <see cref="ExchangeServices.LargeTurns"/> during the next turn.</summary>
    public bool NeedsLargeTurn { get; private set; }

    /// <summary>
    /// The wall-clock time when the next message is due; <see cref="long.MaxValue"/> if the exchange is waiting only for log records.
    /// </summary>
    public long NextDueMs => State.Position < _partition.HighWatermark.Current ? long.MaxValue : _schedule.NextMs;

    /// <summary>Whether messages are in flight to their targets, or remain to be copied from the source.</summary>
    public bool IsShipping => State.Outboxes.Count > 0 || _source?.LeftCount > 0;

    /// <summary>The number of readable offsets that the exchange has not read yet.</summary>
    public long UnreadCount => Math.Max(0, _partition.LastStableOffset - State.Position);

    /// <summary>The next offset to read.</summary>
    public long Position => State.Position;

    private ExchangeState State => _context.State;

    /// <summary>The number of offsets that this store instance did not append. It grows only with other writers' appends.</summary>
    private long ForeignCount => _partition.Log.LogEndOffset - Store.Blobs.AppendedCount;

    /// <summary>Runs one turn with the given settings. Returns false if there was no work.</summary>
    /// <param name="hasSpace">
    /// False if the disk is full. The turn then does only the work that retention requires, which must fit the disk reserve.
    /// </param>
    public bool RunTurn(InstructionReader instructions, bool hasSpace)
    {
        var foreignCount = ForeignCount;
        var logEndOffset = foreignCount + Store.Blobs.AppendedCount;
        _context.Instructions = instructions;
        var wallClockMs = _context.WallClockMs;
        var endOffset = _partition.HighWatermark.Current;
        var position = State.Position;
        _context.MustCommit = false;
        _isAtLargeBatch = false;
        if (!hasSpace && Retention.WaitsForReading)
            _context.MustCommit |= ReadSome();
        // Messages that were unroutable come before later ones.
        if (hasSpace && !_dispatcher.Reroute())
        {
            _context.MustCommit |= ReadSome();
            var horizonMs = _context.Rules.HorizonMs(wallClockMs, State.Position >= endOffset ? wallClockMs : _readUpToMs);
            FireDue(horizonMs, readCount: State.Position - position);
        }

        // A backlog waits in its source, not in the outboxes.
        var isAllInFlight = _outboxes.Busy.TrueForAll(outbox => outbox.IsSiding || outbox.Stored.Count == outbox.Stored.InFlight?.Count);
        if (hasSpace && _source is not null && State.Unroutable == 0 && isAllInFlight)
            _context.MustCommit |= _source.Advance();
        var hasStepped = _steps.RunAll();
        Invariant.Check(State.Position >= position);
        var mustCommit = _context.MustCommit || Store.HasWork;
        if (mustCommit)
            Commit();
        // It need not read what it has just written.
        if (State.Position == logEndOffset && ForeignCount == foreignCount)
            State.Position = foreignCount + Store.Blobs.AppendedCount;
        _memory.Set(Store.MemoryBytes + (_source?.MemoryBytes ?? 0));
        var hasDeferredRead = _isAtLargeBatch && !NeedsLargeTurn;
        NeedsLargeTurn = _isAtLargeBatch || Store.LargestTableBytes >= LargeBytesMin;
        return mustCommit || hasStepped || hasDeferredRead || State.Position > position;
    }

    /// <summary>
    /// Charges the expensive routing work since the last call to the throttle, and returns the required pause. A tenant's exchanges share
    /// one quota.
    /// </summary>
    public TimeSpan ChargeRouting()
    {
        var (steps, topic) = (_context.ChargedSteps, _context.Id.Topic);
        _context.ChargedSteps = 0;
        return TimeSpan.FromMilliseconds(steps == 0 ? 0 : _services.Throttle.Charge(Tenants.Of(topic) ?? topic, steps));
    }

    /// <summary>
    /// Processes due messages. During a burst, it waits briefly for the previous step's shipments, but always keeps up with producers.
    /// </summary>
    private void FireDue(long horizonMs, long readCount)
    {
        var awaitsShippers = _isBehind && readCount == 0 && State.Outboxes.Count > 0 && _steps.IsEmpty;
        if (awaitsShippers && _services.Time.GetElapsedTime(_firedAt) < BurstLimiter.PauseMax)
            return;
        _dispatcher.FireDue(horizonMs, int.CreateSaturating(_services.Pace.MessagesPerTurn + readCount));
        _firedAt = _services.Time.GetTimestamp();
        _services.Pace.Note(ref _isBehind, _schedule.NextMs <= horizonMs);
    }

    private void Commit()
    {
        // Only work for messages counts, or the copies themselves could roll segments without end.
        if (_context.MustCommit)
            Retention.FollowRoll();
        _outboxes.Busy.ForEach(outbox => outbox.NoteOwner());
        State.Outboxes = _outboxes.Busy.ConvertAll(outbox => outbox.Stored);
        // A wrong state must not be stored: the next load then begins at the last sound one.
        Invariant.Check(State.Position <= _partition.Log.LogEndOffset && State.Unroutable >= 0);
        Invariant.Check(State.Outboxes.TrueForAll(outbox => outbox.Count >= (outbox.InFlight?.Count ?? 1)));
        Store.Commit(VersionPrefix.Encode(State), _services.StoreBytesMaxIn(_context.Memory));
    }

    /// <summary>Allows the planned shipments to be sent. Call only after the last turn is replicated.</summary>
    public void OnReplicated() => _steps.OnReplicated(_steps.RunCount);

    /// <summary>Stops the exchange's shippers, and releases its memory. Call it in a turn.</summary>
    public void Close()
    {
        _steps.Close();
        _memory.Set(0);
        _services.Pace.Note(ref _isBehind, isBehind: false);
        _outboxes.Close();
        Store.Close();
    }

    /// <summary>Builds a report with pending message counts, the first pending messages, and their wait reasons.</summary>
    /// <param name="id">Lists only the delayed and prepared messages with this id; empty for all.</param>
    public ExchangeReport Report(int pendingMax, string id)
    {
        var outboxes = _outboxes.Busy;
        var oldestMs = outboxes
            .Select(outbox => outbox.FirstDueMs)
            .Concat(_dispatcher.Unroutable.Take(1).Select(first => first.DueMs))
            .Append(_schedule.NextMs)
            .Append(State.Position < _partition.LastStableOffset ? UnreadSinceMs() : long.MaxValue)
            .Min();
        var report = new ExchangeReport
        {
            Position = State.Position,
            SourceLeft = _source?.LeftCount ?? 0,
            SourceLost = State.SourceLost,
            SourceId = State.SourceId,
            SourceCopied = State.SourceCopied,
            OwnerlessCrons = State.OwnerlessCrons,
            Received = _context.ReceivedCount,
            Delivered = _context.DeliveredCount,
            Delayed = State.Delayed,
            Prepared = State.Prepared,
            InDoubt = State.InDoubt,
            Undelivered = State.Unroutable + outboxes.Sum(outbox => outbox.Stored.Count),
            LateMs = Math.Max(0, _context.WallClockMs - oldestMs),
        };
        foreach (var outbox in outboxes)
            outbox.WaitReason?.ForTarget(outbox.Topic).AddTo(report);
        _source?.WaitReason?.AddTo(report);
        if (State.Unroutable > 0)
            WaitReasons.Unroutable.AddTo(report);
        if (State.SuspendedCrons > 0)
            WaitReasons.CronsDenied.AddTo(report);
        if (State.Abandoned > 0)
            WaitReasons.Undecided.AddTo(report);
        var due = outboxes
            .SelectMany(outbox => outbox.Messages, (outbox, message) => Describe(message, $"due for {outbox.Topic}", message.DueMs))
            .Concat(_dispatcher.Unroutable.Select(message => Describe(message, "unroutable", message.DueMs)));
        var listed =
            id.Length > 0
                ? _schedule.Find(Encoding.UTF8.GetBytes(id)).Select(Describe)
                : due.Concat(_schedule.All.Take(ListedEntriesMax).OfType<Scheduled>().Select(Describe));
        report.Pending = [.. listed.Take(pendingMax)];
        return report;
    }

    /// <summary>
    /// Lists the scheduled and the due messages in pages, between which turns may run. A message that is pending throughout is listed at
    /// least once.
    /// </summary>
    public IEnumerable<IEnumerable<ExchangeMessage>> ListPending()
    {
        foreach (var page in _schedule.Pages(PendingPageBytes))
            yield return MessagesOf(page);
        Store.WriteShared();
        var end = new StoreKey(State.NextSerial, 0);
        foreach (var page in _outboxes.Busy.SelectMany(outbox => outbox.Queue.PagesBelow(end, PendingPageBytes)))
            yield return MessagesOf(page);

        static IEnumerable<ExchangeMessage> MessagesOf(List<StoreEntry> page) =>
            page.Where(entry => entry.Value is not null).Select(entry => ExchangeMessages.Decode(entry.Value));
    }

    private long UnreadSinceMs()
    {
        using var cursor = new LogCursor(_partition.Log, State.Position, bytesMax: 1);
        return cursor.MoveNext() ? cursor.Header.MaxTimestampMs : long.MaxValue;
    }

    private static ExchangeReport.Message Describe(Scheduled scheduled) =>
        Describe(
            scheduled.Message,
            scheduled.Message.State() switch
            {
                MessageState.InDoubt or MessageState.Abandoned => "in doubt",
                MessageState.Prepared => "prepared",
                _ when scheduled.Message.Standing == (sbyte)CronAuthorization.Suspended =>
                    $"suspended for {scheduled.Message.Author()?.Principal}",
                _ => scheduled.Message.Cron is { } cron ? $"repeats at {cron}" : "delayed",
            },
            scheduled.AtMs == MessageSchedule.NeverMs ? scheduled.Message.DueMs : scheduled.AtMs
        );

    private static ExchangeReport.Message Describe(ExchangeMessage message, string state, long dueMs)
    {
        return new()
        {
            Offset = message.Offset,
            State = state,
            DueMs = dueMs,
            Id = Shorten(message.Id),
            Key = Shorten(message.Key),
        };

        static string? Shorten(ReadOnlyMemory<byte>? bytes) => ExchangeMessages.TextOf(bytes) is { } text ? Excerpt.Of(text) : null;
    }

    /// <summary>
    /// Passes new records to the dispatcher. Returns true only if producer records were read, so that the store's own commits trigger no
    /// further commits.
    /// </summary>
    private bool ReadSome()
    {
        var hasRead = false;
        // The limit is larger than a turn, because the reader also skips the store's control records.
        for (var left = 32L * ExchangeContext.TurnBytes; left > 0 && State.Position < _partition.LastStableOffset; )
        {
            var read = _partition.Reading.Read(State.Position, LeaderEpoch.None, ExchangeContext.TurnBytes / 2, minOneBatch: true, true);
            using var slice = read.Slice ?? throw new IOException($"its log cannot be read at offset {State.Position}: {read.Error}");
            _isAtLargeBatch = slice.Length >= LargeBytesMin;
            if (_isAtLargeBatch && !NeedsLargeTurn)
                break;
            using var bytes = new PooledBuffer(slice.Length);
            slice.CopyTo(0, bytes.Span);
            left -= slice.Length;
            foreach (var batch in new RecordBatchEnumerator(bytes.Span))
            {
                if (!batch.IsCrcValid())
                {
                    _partition.Faults.ReportDamage(State.Position);
                    throw new IOException($"its log is damaged at offset {State.Position}");
                }

                _readUpToMs = batch.Header.MaxTimestampMs;
                if (!batch.Header.IsControl && !(read.IsAborted(batch.Header) && _context.Rules.SkipsAborted))
                {
                    hasRead = true;
                    if (!TryAcceptAll(batch))
                        return true;
                }

                State.Position = batch.Header.NextOffset;
            }
        }

        return hasRead;
    }

    /// <summary>
    /// Passes a record to the dispatcher, and returns false if the turn is full. The value uses a temporary buffer, because the dispatcher
    /// stores an encoded copy.
    /// </summary>
    private bool TryAccept(in RecordView record)
    {
        using var value = new PooledBuffer(record.Value.Span.Length);
        record.Value.Span.CopyTo(value.Span);
        var message = ExchangeMessages.CopyOf(record, withValue: false);
        if (record.Value.HasValue)
            message.Value = value.Memory;
        return _dispatcher.TryAccept(message, record.TimestampMs);
    }

    private bool TryAcceptAll(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext())
        {
            if (records.Current.Offset < State.Position)
                continue;
            if (_context.IsTurnFull)
                return false;
            if (!TryAccept(records.Current))
                return false;
            State.Position = records.Current.Offset + 1;
        }

        return records.Fault == RecordFault.None
            ? true
            : throw new IOException($"the record at offset {State.Position} cannot be read: {records.Fault.Describe()}");
    }

    /// <summary>Recalculates the message counts after the store has lost data.</summary>
    private void Recount()
    {
        _schedule.Recount();
        State.Unroutable = _dispatcher.Unroutable.LongCount();
        foreach (var outbox in _outboxes.Busy)
        {
            outbox.Stored.Count = outbox.Messages.LongCount();
            outbox.Stored.InFlight = null;
        }
    }
}
