using System.Buffers.Binary;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Store;
using LogCluster.Protocol;
using LogCluster.Storage.Compaction;

namespace LogCluster.Messaging.Exchanges;

/// <summary>The delayed and prepared messages of one partition of an exchange, by their time and by their id. Not thread-safe.</summary>
internal sealed class MessageSchedule
{
    /// <summary>Marks a prepared message that has used all its check-backs.</summary>
    public const int Abandoned = int.MaxValue;

    private readonly ExchangeState _state;

    /// <summary>(time, offset) to the message.</summary>
    private readonly SortedTree _byTime;

    /// <summary>(hash of the id, offset) to the time.</summary>
    private readonly SortedTree _byId;

    public MessageSchedule(LogStore store, ExchangeState state)
    {
        (_state, _byTime, _byId) = (state, store["time"], store["id"]);
        _byId.IsHashed = true;
    }

    public long NextMs => _byTime.All().Select(entry => entry.Key.High).FirstOrDefault(long.MaxValue);

    /// <summary>By time, with null for each cancelled message.</summary>
    public IEnumerable<Scheduled?> All =>
        _byTime
            .All()
            .Select(entry =>
                entry.Value is null ? null : new Scheduled(entry.Key.High, ExchangeMessages.Decode(entry.Value), entry.SizeBytes)
            );

    /// <param name="atMs">The time of its delivery, or of its next check-back.</param>
    public void Add(ExchangeMessage message, long atMs)
    {
        _byTime.Put(new(atMs, message.Offset), VersionPrefix.Encode(message));
        if (message.Id is { } id)
            _byId.Put(new(MessageIds.KeyOf(id.Span).High, message.Offset), MessageIds.EncodeTime(atMs));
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
        _state.RemovedBytes += scheduled.SizeBytes;
        Forget(scheduled.Message);
    }

    /// <summary>Removes and returns the first messages whose time has come: about so many bytes, or one message.</summary>
    public List<ExchangeMessage> TakeDue(long nowMs, int bytesMax)
    {
        var due = StoreEntry.Split(_byTime.All().TakeWhile(entry => entry.Key.High <= nowMs), bytesMax).FirstOrDefault([]);
        if (due.Count > 0)
            _byTime.TrimThrough(due[^1].Key);
        var messages = due.Where(entry => entry.Value is not null).Select(entry => ExchangeMessages.Decode(entry.Value)).ToList();
        messages.ForEach(Forget);
        return messages;
    }

    public void Recount()
    {
        (_state.Delayed, _state.Prepared, _state.InDoubt, _state.Abandoned) = (0, 0, 0, 0);
        foreach (var scheduled in All.OfType<Scheduled>())
            Count(scheduled.Message, 1);
    }

    private void Forget(ExchangeMessage message)
    {
        if (message.Id is { } id)
            _byId.Delete(new(MessageIds.KeyOf(id.Span).High, message.Offset));
        Count(message, -1);
    }

    private void Count(ExchangeMessage message, int change)
    {
        _state.Delayed += message.Checks < 0 ? change : 0;
        _state.Prepared += message.Checks >= 0 ? change : 0;
        _state.InDoubt += message.Checks > 0 ? change : 0;
        _state.Abandoned += message.Checks == Abandoned ? change : 0;
    }
}

internal sealed record Scheduled(long AtMs, ExchangeMessage Message, int SizeBytes);

/// <summary>The keys and values of the trees that hold message ids.</summary>
internal static class MessageIds
{
    /// <summary>The seeds are part of the format.</summary>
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
