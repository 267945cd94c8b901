using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Stores the delayed and prepared messages of one exchange partition in two trees, and maintains their counts in the exchange state. Due
/// messages are removed by trimming, and cancelled messages by tombstones. Not thread-safe.
/// <code>
/// tree   key                        value     finds
/// time   (time, offset)             message   the messages that are due, in order
/// id     (hash of the id, offset)   time      the messages that a cancel, replace, commit or rollback names
/// </code>
/// Invariants: each message with an id has an entry in both trees, and each count is that of the messages in its state.
/// </summary>
internal sealed class MessageSchedule(LogStore store, ExchangeState state)
{
    /// <summary>
    /// The sentinel due time of abandoned messages, which never become due. It is around the year 9000, so tools can still format it.
    /// </summary>
    public const long NeverMs = 222_222_222_222_222;

    /// <summary>The messages, keyed by due time and offset. The offset makes keys unique, and orders messages with equal times.</summary>
    private readonly SortedTree _byTime = store.Tree("time");

    /// <summary>Indexes the scheduled messages by id hash. Two ids may have one hash, so a search compares the ids, too.</summary>
    private readonly SortedTree _byId = store.Tree("id", isHashed: true);

    /// <summary>The offset at which <see cref="TakeAbandoned"/> resumes, so that it scans each tombstone only once.</summary>
    private long _abandonedFromOffset;

    /// <summary>The earliest due time in the schedule. It may belong to a cancelled message.</summary>
    public long NextMs => _byTime.FirstKey?.High ?? long.MaxValue;

    /// <summary>All scheduled messages in due time order. Cancelled messages appear as null.</summary>
    public IEnumerable<Scheduled?> All => _byTime.All().Select(entry => entry.Value is null ? null : ScheduledOf(entry));

    /// <inheritdoc cref="SortedTree.PagesBelow"/>
    public IEnumerable<List<StoreEntry>> Pages(int pageBytes) => _byTime.PagesBelow(StoreKey.Max, pageBytes);

    /// <summary>Adds a message to the schedule.</summary>
    /// <param name="atMs">The wall-clock time of the message's delivery or next check-back.</param>
    public void Add(ExchangeMessage message, long atMs)
    {
        // The offset of a relay or a copy is from another log, and could be that of another message.
        Invariant.Check(!message.IsRelayed() && !message.IsCopy);
        _byTime.Put(new(atMs, message.Offset), store.Encode(message));
        if (message.Id is { } id)
            _byId.Put(new(MessageIds.KeyOf(id.Span).High, message.Offset), MessageIds.EncodeTime(atMs));
        if (atMs == NeverMs)
            _abandonedFromOffset = 0;
        Count(message, 1);
    }

    public IEnumerable<Scheduled> Find(ReadOnlyMemory<byte> id) =>
        from entry in _byId.WithHigh(MessageIds.KeyOf(id.Span).High)
        let atMs = MessageIds.DecodeTime(entry.Value)
        let stored = _byTime.Find(new(atMs, entry.Key.Low))
        where stored is not null
        let message = ExchangeMessages.Decode(stored)
        where message.Id!.Value.Span.SequenceEqual(id.Span)
        select new Scheduled(atMs, message, stored.Value.Length);

    public void Remove(Scheduled scheduled)
    {
        _byTime.Delete(new(scheduled.AtMs, scheduled.Message.Offset));
        state.RemovedBytes += scheduled.SizeBytes;
        Forget(scheduled.Message);
    }

    /// <summary>
    /// Removes and returns the earliest due messages, up to about <c>bytesMax</c>. A single message may exceed that limit.
    /// </summary>
    public List<ExchangeMessage> TakeDue(long wallClockMs, int countMax, int bytesMax)
    {
        var due = StoreEntry.Split(_byTime.Through(new(wallClockMs, long.MaxValue)).Take(countMax), bytesMax).FirstOrDefault([]);
        if (due.Count > 0)
            _byTime.TrimThrough(due[^1].Key);
        var messages = due.Where(entry => entry.Value is not null).Select(entry => ExchangeMessages.Decode(entry.Value)).ToList();
        messages.ForEach(Forget);
        return messages;
    }

    /// <summary>Removes and returns abandoned messages, up to about <c>bytesMax</c>. A single message may exceed that limit.</summary>
    public List<ExchangeMessage> TakeAbandoned(int bytesMax)
    {
        var abandoned = _byTime
            .Range(new(NeverMs, _abandonedFromOffset), new(NeverMs, long.MaxValue))
            .Where(entry => entry.Value is not null && ExchangeMessages.Decode(entry.Value).State() == MessageState.Abandoned);
        var some = StoreEntry.Split(abandoned, bytesMax).FirstOrDefault([]).ConvertAll(ScheduledOf);
        some.ForEach(Remove);
        _abandonedFromOffset = some is [.., var last] ? last.Message.Offset : long.MaxValue;
        return some.ConvertAll(scheduled => scheduled.Message);
    }

    /// <summary>Recalculates the message counts after the store has lost messages.</summary>
    public void Recount()
    {
        state.Delayed = state.Prepared = state.InDoubt = state.Abandoned = 0;
        state.SuspendedCrons = state.OwnerlessCrons = 0;
        foreach (var scheduled in All.OfType<Scheduled>())
            Count(scheduled.Message, 1);
    }

    private static Scheduled ScheduledOf(StoreEntry entry) => new(entry.Key.High, ExchangeMessages.Decode(entry.Value), entry.SizeBytes);

    private void Forget(ExchangeMessage message)
    {
        if (message.Id is { } id)
            _byId.Delete(new(MessageIds.KeyOf(id.Span).High, message.Offset));
        Count(message, -1);
    }

    private void Count(ExchangeMessage message, int change)
    {
        // Each of the last three counts includes the next one.
        var counted = message.State();
        state.Delayed += counted == MessageState.Deliverable ? change : 0;
        state.Prepared += counted >= MessageState.Prepared ? change : 0;
        state.InDoubt += counted >= MessageState.InDoubt ? change : 0;
        state.Abandoned += counted == MessageState.Abandoned ? change : 0;
        // A state from an older release lacks these two counts, but has the messages.
        if (message.Standing == (sbyte)CronAuthorization.Suspended)
            state.SuspendedCrons = Math.Max(0, state.SuspendedCrons + change);
        if (message.Standing == (sbyte)CronAuthorization.Ownerless)
            state.OwnerlessCrons = Math.Max(0, state.OwnerlessCrons + change);
        Invariant.Check(state.Delayed >= 0 && state.Prepared >= state.InDoubt && state.InDoubt >= state.Abandoned && state.Abandoned >= 0);
    }
}

/// <summary>A message in the schedule, with the time of its delivery or of its next check-back.</summary>
internal sealed record Scheduled(long AtMs, ExchangeMessage Message, int SizeBytes);

/// <summary>Encodes the keys and values of the trees that index message ids.</summary>
internal static class MessageIds
{
    /// <summary>Hashes an id to a key. The seeds of the hash are part of the stored format.</summary>
    public static StoreKey KeyOf(ReadOnlySpan<byte> id)
    {
        var hash = new KeyHash(0, 0).Compute(id);
        return unchecked(new((long)(hash >> 64), (long)hash >> 1));
    }

    public static byte[] EncodeTime(long timeMs)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, timeMs);
        return bytes;
    }

    public static long DecodeTime(ReadOnlyMemory<byte>? value) => BinaryPrimitives.ReadInt64BigEndian(value!.Value.Span);
}
