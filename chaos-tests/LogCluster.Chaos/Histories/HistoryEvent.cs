using System.Text.Json;
using System.Text.Json.Serialization;
using Fates = LogCluster.Simulation.Amqp.Fates;

namespace LogCluster.Chaos.Histories;

/// <summary>
/// One line of a history, as JSON. Times are milliseconds of the machine's clock since 1970. Partitions have Kafka's names, such as
/// <c>ordered-0</c>, and each record has a value of its own: see <see cref="RecordId"/>.
/// </summary>
[JsonPolymorphic(TypeDiscriminatorPropertyName = "event")]
[JsonDerivedType(typeof(Trial), "trial")]
[JsonDerivedType(typeof(ProducerStarted), "producer")]
[JsonDerivedType(typeof(Produced), "produce")]
[JsonDerivedType(typeof(TransactionEnded), "transaction")]
[JsonDerivedType(typeof(ReaderStarted), "reader")]
[JsonDerivedType(typeof(RecordRead), "read")]
[JsonDerivedType(typeof(OffsetCommit), "commit")]
[JsonDerivedType(typeof(CommittedOffset), "committed")]
[JsonDerivedType(typeof(Delivered), "delivered")]
[JsonDerivedType(typeof(QueueDrained), "drained")]
[JsonDerivedType(typeof(Scheduled), "scheduled")]
[JsonDerivedType(typeof(ExchangeDrained), "arrived")]
[JsonDerivedType(typeof(AmqpConfirmed), "confirmed")]
[JsonDerivedType(typeof(AmqpReceived), "received")]
[JsonDerivedType(typeof(AmqpDisconnected), "disconnected")]
[JsonDerivedType(typeof(AmqpDeclared), "declared")]
[JsonDerivedType(typeof(AmqpPublished), "published")]
[JsonDerivedType(typeof(AmqpConsumed), "consumed")]
[JsonDerivedType(typeof(AmqpForwarded), "forwarded")]
[JsonDerivedType(typeof(FaultInjected), "fault")]
[JsonDerivedType(typeof(SwitchedOver), "switchover")]
[JsonDerivedType(typeof(ReplicasInSync), "inSync")]
[JsonDerivedType(typeof(ClientEnded), "clientEnded")]
[JsonDerivedType(typeof(ClientReplaced), "clientReplaced")]
[JsonDerivedType(typeof(ClientsStopped), "clientsStopped")]
[JsonDerivedType(typeof(RecordStored), "stored")]
[JsonDerivedType(typeof(LogEnd), "logEnd")]
[JsonDerivedType(typeof(ReplicaContent), "replica")]
[JsonDerivedType(typeof(DirectoryVerified), "verified")]
[JsonDerivedType(typeof(NodeEnded), "nodeEnded")]
[JsonDerivedType(typeof(FailureReported), "failure")]
[JsonDerivedType(typeof(Interrupted), "interrupted")]
internal abstract record HistoryEvent
{
    private static readonly JsonSerializerOptions Format = new(JsonSerializerDefaults.Web)
    {
        Converters = { new JsonStringEnumConverter(JsonNamingPolicy.CamelCase) },
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    };

    public static HistoryEvent Parse(string line) =>
        JsonSerializer.Deserialize<HistoryEvent>(line, Format) ?? throw new JsonException("an event is null");

    public string ToLine() => JsonSerializer.Serialize(this, Format);
}

internal enum Outcome
{
    Ok,

    /// <summary>The operation certainly had no effect.</summary>
    Failed,

    /// <summary>The operation may have had its effect, or may still have it later.</summary>
    Unknown,
}

/// <summary>The first line: what ran, and the limits that its scenario allows.</summary>
internal sealed record Trial(string Scenario, string Product, int Seed, long StartMs, long SilenceMsMax, long ConvergenceMsMax)
    : HistoryEvent;

/// <param name="Acks">As in Kafka: 0, 1, or -1 for all.</param>
internal sealed record ProducerStarted(string Client, int Acks, bool IsIdempotent) : HistoryEvent;

/// <param name="Offset">Null if the client does not know it.</param>
/// <param name="Source">For a copy: the value of its original.</param>
/// <param name="Key">Only in compacted topics, which need not keep a record after a later one with its key.</param>
internal sealed record Produced(
    string Client,
    string Partition,
    string Value,
    long StartMs,
    long EndMs,
    Outcome Outcome,
    long? Offset = null,
    string? Transaction = null,
    string? Source = null,
    string? Key = null
) : HistoryEvent;

/// <param name="Outcome">Ok after a commit, Failed after an abort.</param>
internal sealed record TransactionEnded(string Client, string Transaction, long StartMs, long EndMs, Outcome Outcome) : HistoryEvent;

/// <summary>From now on a consumer, or a group, reads these partitions from their start.</summary>
internal sealed record ReaderStarted(string Reader, string[] Partitions) : HistoryEvent;

/// <param name="AssignedMs">Only on the first record after the group assigned the partition to this client: when that was.</param>
internal sealed record RecordRead(
    string Client,
    string Partition,
    long Offset,
    string Value,
    long AtMs,
    string? Group = null,
    long? AssignedMs = null
) : HistoryEvent
{
    /// <summary>The group, or a consumer without one.</summary>
    [JsonIgnore]
    public string Reader => Group ?? Client;
}

/// <summary>A worker of the queue got a record, and sent its verdict.</summary>
internal sealed record Delivered(QueuedRecord Record, bool IsConfirmed) : HistoryEvent;

/// <summary>The acknowledged records of the queue, and its dead letters at the end.</summary>
internal sealed record QueueDrained(string[] Values, string[] DeadLetters) : HistoryEvent;

/// <summary>A message for the exchange. One that is neither owed nor cancelled in time may arrive.</summary>
internal sealed record Scheduled(string Value, long DueMs, bool IsOwed, bool IsCancelled) : HistoryEvent;

/// <summary>The records in the target of the exchange at the end.</summary>
internal sealed record ExchangeDrained(Arrival[] Arrivals) : HistoryEvent;

internal sealed record Arrival(string Value, long AtMs);

/// <summary>An AMQP publisher got the confirms for a run of numbered messages.</summary>
internal sealed record AmqpConfirmed(string Queue, int First, int Count, long WaitMs) : HistoryEvent;

/// <summary>An AMQP consumer got a run of messages. Connections count from 1.</summary>
/// <param name="IsSettled">It acknowledged or rejected them. Otherwise it held them until its connection ended.</param>
internal sealed record AmqpReceived(string Queue, int Connection, int First, int Count, bool IsRedelivered, bool IsSettled) : HistoryEvent;

/// <param name="Reason">Null if the node confirmed the client's close.</param>
internal sealed record AmqpDisconnected(int Connection, string? Reason) : HistoryEvent;

/// <summary>An AMQP queue with limits, or a delayed exchange. This event and the next make a <see cref="Fates.QueueHistory"/>.</summary>
internal sealed record AmqpDeclared(Fates.QueueDeclaration Queue) : HistoryEvent;

internal sealed record AmqpPublished(
    string Queue,
    int Number,
    long SentMs,
    int Priority,
    int? TtlMs = null,
    int DelayMs = 0,
    long? ConfirmedMs = null,
    long? NackedMs = null
) : HistoryEvent;

/// <summary>A channel of the consumer of such a queue has ended.</summary>
/// <param name="ClosedMs">Null unless the node confirmed its close.</param>
internal sealed record AmqpConsumed(string Queue, long OpenedMs, List<AmqpSettled> Deliveries, long? ClosedMs = null) : HistoryEvent;

internal sealed record AmqpSettled(int Number, long AskedMs, bool IsRedelivered, int ReturnCount, Fates.Outcome Outcome, long? SettledMs);

/// <summary>A message of such a queue came as a dead letter, or one of the delayed exchange after its delay.</summary>
internal sealed record AmqpForwarded(string Queue, Fates.Arrival Arrival, bool IsArchived) : HistoryEvent;

/// <summary>A consumer committed an offset.</summary>
internal sealed record OffsetCommit(string Group, string Partition, long Offset, long StartMs, long EndMs, Outcome Outcome) : HistoryEvent;

/// <summary>The group's coordinator returned a committed offset; -1 if there is none.</summary>
internal sealed record CommittedOffset(string Group, string Partition, long Offset, long StartMs, long EndMs) : HistoryEvent;

/// <param name="StopsService">Clients cannot make progress while it lasts, so that time does not count as unavailability.</param>
internal sealed record FaultInjected(string Name, string Target, long StartMs, long EndMs, bool StopsService = false) : HistoryEvent;

/// <summary>A successful switchover, from its command until the clients lost their connections to the fenced source.</summary>
internal sealed record SwitchedOver(long StartMs, long EndMs) : HistoryEvent;

/// <summary>All replicas are in sync. It is noted once after each fault.</summary>
internal sealed record ReplicasInSync(long AtMs) : HistoryEvent;

/// <summary>A client ended although nothing asked it to.</summary>
internal sealed record ClientEnded(string Client, long AtMs, string Reason) : HistoryEvent;

/// <summary>
/// A client hung in a call, longer than each of its requests may take, so another one took its place. That is no fault of the cluster.
/// </summary>
internal sealed record ClientReplaced(string Client, long AtMs) : HistoryEvent;

internal sealed record ClientsStopped(long AtMs) : HistoryEvent;

/// <summary>A record that the partition has at the end.</summary>
internal sealed record RecordStored(string Partition, long Offset, string Value) : HistoryEvent;

/// <summary>The high watermark of a partition at the end.</summary>
internal sealed record LogEnd(string Partition, long Offset) : HistoryEvent;

/// <summary>A checksum of a replica's segments at the end.</summary>
internal sealed record ReplicaContent(int Node, string Partition, string Checksum) : HistoryEvent;

/// <summary>
/// What <c>logctl log verify</c> said about a log directory after the last stop of its node. Exit code 0 means that it is sound.
/// </summary>
internal sealed record DirectoryVerified(int Node, int ExitCode, string Output) : HistoryEvent;

/// <summary>The process of a node ended although no fault ended it.</summary>
internal sealed record NodeEnded(int Node, long AtMs, int ExitCode) : HistoryEvent;

/// <summary>A node logged that a part of it failed unexpectedly, although no fault of its disk explains it.</summary>
internal sealed record FailureReported(int Node, long AtMs, string Line) : HistoryEvent;

/// <summary>The trial could not continue.</summary>
internal sealed record Interrupted(long AtMs, string Reason) : HistoryEvent;
