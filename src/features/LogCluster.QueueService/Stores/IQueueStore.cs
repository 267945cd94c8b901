using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// Keeps the messages of one partition of a queue, in a log or in memory, and drives the <see cref="DeliveryWindow"/> that knows their
/// states. It decides nothing about them. Only the queue's leader calls it, one call at a time.
/// </summary>
internal interface IQueueStore
{
    /// <summary>A closed store is never repaired: a new leader opens another.</summary>
    bool IsClosed { get; }

    /// <summary>Channels may hold messages that a former leader has delivered.</summary>
    bool HadLeader { get; }

    /// <summary>
    /// The messages that a former leader may have confirmed, and that this one cannot read before its followers have fetched.
    /// </summary>
    long UncertainCount => 0;

    /// <summary>Its log is on a disk that is short of space.</summary>
    bool IsShortOfSpace => false;

    /// <summary>Its first messages are only in the bucket. A read of them may fail although the log is sound.</summary>
    bool HasRemotePart => false;

    /// <summary>A fill or a read has missed messages that are on their way from the bucket. It wakes the leader when that ends.</summary>
    bool IsLoading => false;

    /// <summary>Together with an offset it names a message, even after a log was truncated.</summary>
    int LeaderEpoch { get; }

    /// <summary>The offset of the next message. From any thread.</summary>
    long EndOffset { get; }

    /// <summary>False if the store has closed before it was ready.</summary>
    /// <param name="wake">Called, on any thread, when there may be more messages than the last fill has found, or the store closes.</param>
    Task<bool> OpenAsync(Action wake);

    /// <summary>Runs commands on the window, at the current time. No other thread changes it meanwhile.</summary>
    T Drive<T>(Func<DeliveryWindow, T> commands);

    /// <summary>Brings more messages into the window, within <see cref="Drive"/>. True if another call would bring more.</summary>
    bool Fill(DeliveryWindow window, FillRequest request);

    /// <summary>Reads ascending records. Null for a lost one. The list is shorter if the log cannot be read from some record on.</summary>
    List<AmqpMessage?> Read(List<OpenRecord> records);

    /// <summary>
    /// Reads open messages in any order, as far as the caller goes. Null for a lost one. Throws <see cref="IOException"/>.
    /// </summary>
    IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets);

    /// <summary>Adds messages to a store in memory, and returns how many it had room for. A log gets its messages from producers.</summary>
    int Append(List<ReadOnlyMemory<byte>> contents);

    /// <summary>Whether the offset still names the message that it named in that epoch.</summary>
    bool IsSame(long offset, int leaderEpoch);

    /// <summary>Completes with true when all changes so far would survive a fail-over. Other calls go on meanwhile.</summary>
    Task<bool> StoreAsync();

    /// <summary>Does its periodic work. Returns when it has more, on the monotonic clock.</summary>
    long Maintain();

    /// <inheritdoc cref="SharePartition.ApplyHandover"/>
    void ApplyHandover(MarksHandover handover);

    /// <summary>Returns what the next leader should know, and cannot read in the stored state; null if there is nothing.</summary>
    MarksHandover? Close();
}
