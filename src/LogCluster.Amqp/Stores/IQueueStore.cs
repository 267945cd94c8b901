using LogCluster.Amqp.Wire;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Stores;

/// <summary>The messages of one partition of a queue. Only its owner calls it, one call at a time.</summary>
internal interface IQueueStore
{
    /// <summary>A closed store is never repaired: a new owner opens another.</summary>
    bool IsClosed { get; }

    /// <summary>Channels may hold messages that a former owner has delivered.</summary>
    bool HadOwner { get; }

    /// <summary>An operator holds the group of the queue, so consumers get nothing.</summary>
    bool IsHeld { get; }

    /// <summary>Together with an offset it names a message, even after a log was truncated.</summary>
    int LeaderEpoch { get; }

    /// <summary>The offset of the next message. From any thread.</summary>
    long EndOffset { get; }

    /// <summary>The notes that were stored last, by this owner or a former one.</summary>
    OwnerNotes ReadNotes();

    /// <summary>False if the store has closed before it was ready.</summary>
    /// <param name="wake">Called, on any thread, when there may be more messages than the last take has found, or the store closes.</param>
    Task<bool> OpenAsync(Action wake);

    /// <summary>Counts the messages that wait for a consumer.</summary>
    long CountReady();

    /// <summary>
    /// Counts them exactly, with the bytes of their bodies, and wakes its owner at the next message. Null while it has more to read.
    /// </summary>
    (long Count, long Bytes)? Measure();

    /// <summary>Reads messages that are out, as far as the caller goes. Null for a lost one. Throws <see cref="IOException"/>.</summary>
    IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets);

    bool IsDone(long offset);

    /// <summary>Adds the first messages that wait. Each is out until it is settled. The last one may exceed the bytes.</summary>
    void Take(int countMax, long bytesMax, List<StoredMessage> taken);

    /// <summary>Whether the offset still names the message that it named in that epoch.</summary>
    bool IsSame(long offset, int leaderEpoch);

    /// <summary>Takes a message that a channel has from an earlier delivery.</summary>
    void Claim(long offset);

    /// <summary>Ends a message or puts it back. It need not be out, and may be done already.</summary>
    void Settle(long offset, Settlement outcome);

    /// <summary>Drops the messages that wait.</summary>
    void Purge();

    /// <summary>Completes with true when all changes so far would survive a fail-over. Other calls go on meanwhile.</summary>
    Task<bool> StoreAsync(OwnerNotes notes);

    /// <summary>Does its periodic work. Returns when it has more, on the monotonic clock.</summary>
    long Maintain();

    void Close();
}

/// <param name="PublishedMs">On the wall clock. A delayed message counts as published when it is due.</param>
/// <param name="ReturnCount">How often it was requeued. Only a queue that counts deliveries knows more than one time.</param>
internal readonly record struct StoredMessage(long Offset, bool IsRedelivered, long PublishedMs, AmqpMessage Message, int ReturnCount = 0);

internal static class Settlements
{
    public static bool GoesBack(this Settlement outcome) => outcome is Settlement.Requeued or Settlement.Unseen;
}
