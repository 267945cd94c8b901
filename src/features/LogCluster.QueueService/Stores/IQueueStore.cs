using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// Stores one queue partition's messages in a log or in memory, and drives its <see cref="DeliveryWindow"/>. The store makes no delivery
/// decisions. Only the queue leader uses the store, one call at a time.
/// </summary>
internal interface IQueueStore
{
    /// <summary>Whether the store is closed. It is never reopened: a new leader opens a new store.</summary>
    bool IsClosed { get; }

    /// <summary>Whether channels may hold messages that a former leader has delivered.</summary>
    bool HadLeader { get; }

    /// <summary>
    /// The number of messages that a former leader may have confirmed, but that are unreadable until the followers have fetched them.
    /// </summary>
    long UncertainCount => 0;

    /// <summary>Whether the stored state says that the queue once had a consumer.</summary>
    bool WasConsumed => false;

    /// <summary>Whether the log ends with records that are not replicated yet, or that an open transaction hides.</summary>
    bool HasUncommitted => false;

    /// <summary>Whether the log's disk is short of space.</summary>
    bool IsShortOfSpace => false;

    /// <summary>Whether an in-memory store rejected the last message for lack of capacity.</summary>
    bool IsFull => false;

    /// <summary>Whether the oldest messages exist only in the object store. Reading them may fail even though the log is intact.</summary>
    bool HasRemotePart => false;

    /// <summary>Whether a fill or read is waiting for a download. The store wakes the leader when it completes.</summary>
    bool IsLoading => false;

    /// <summary>Whether the next read is likely to be too large for the event loop.</summary>
    bool HasBulkMessages => false;

    /// <summary>The leader epoch. With an offset, it identifies a message even after log truncation.</summary>
    int LeaderEpoch { get; }

    /// <summary>The offset that the next appended message will receive. Thread-safe.</summary>
    long EndOffset { get; }

    /// <summary>Counts the ready messages of this store's window, without transaction markers and offset gaps.</summary>
    long CountReady(DeliveryWindow window);

    /// <summary>Estimates the mean stored size of the messages from this backlog offset on, without reading them; 0 if unknown.</summary>
    double MeanBytesFrom(long offset);

    /// <summary>Opens the store. Returns false if it closed before it was ready.</summary>
    /// <param name="wake">Called, on any thread, when there may be more messages than the last fill has found, or the store closes.</param>
    Task<bool> OpenAsync(Action wake);

    /// <summary>Runs commands with exclusive access to the window, after advancing it to the current time.</summary>
    T Drive<T>(Func<DeliveryWindow, T> commands);

    /// <summary>Loads more messages into the window. Call inside <see cref="Drive"/>. Returns true if more remain to be loaded.</summary>
    bool Fill(DeliveryWindow window, FillRequest request);

    /// <summary>
    /// Reads records in ascending order; a lost record yields null. The result ends early at the first unreadable record.
    /// </summary>
    /// <remarks>The caller must release the messages.</remarks>
    List<AmqpMessage?> Read(List<OpenRecord> records);

    /// <summary>Lazily reads open messages in any order; a lost message yields null. Throws <see cref="IOException"/>.</summary>
    /// <remarks>Each message is borrowed until the enumeration continues or ends.</remarks>
    IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets);

    /// <summary>
    /// Visits a bounded number of unfinished messages, starting at an offset. Call inside <see cref="Drive"/>. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    /// <param name="visit">Gets a description of the record and its borrowed properties. Returns false to end the scan.</param>
    /// <returns>The offset at which to continue; the same offset while it cannot be read.</returns>
    long Scan(DeliveryWindow window, long offset, Func<OpenRecord, MessageProperties, bool> visit);

    /// <summary>
    /// Appends messages to an in-memory store, and returns the number accepted. Log-backed stores receive messages through produce requests
    /// instead.
    /// </summary>
    int Append(List<ReadOnlyMemory<byte>> contents);

    /// <summary>Appends the batch of a node's writer. For a retry, only returns the earlier result.</summary>
    int Append(NodeId from, QueueAppend batch) => 0;

    /// <summary>Returns whether the offset still identifies the same message as in that leader epoch.</summary>
    bool IsSame(long offset, int leaderEpoch);

    /// <summary>Persists all changes so far, and returns true once they would survive a failover. Other calls may run meanwhile.</summary>
    Task<bool> StoreAsync();

    /// <summary>Runs a maintenance pass, and returns the monotonic time when the next pass is due.</summary>
    long Maintain();

    /// <inheritdoc cref="SharePartition.ApplyHandover"/>
    void ApplyHandover(MarksHandover handover);

    /// <summary>Closes the store. Returns the delivery marks that the next leader cannot read from stored state, or null.</summary>
    MarksHandover? Close();
}
