using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>The channel-side state of a consumer.</summary>
/// <param name="prefetch">The maximum number of unacknowledged deliveries; 0 for no limit.</param>
internal sealed class ChannelConsumer(int id, AmqpQueue queue, ConsumeRequest request, int prefetch)
{
    public const string PriorityArgument = "x-priority";
    private const string TimeoutArgument = $"x-{QueueOptions.ConsumerTimeoutKey}";

    public int Id => id;

    public string Tag { get; } = request.Tag;

    public AmqpQueue Queue => queue;

    public bool NoAck { get; } = request.NoAck;

    public int Prefetch => prefetch;

    /// <inheritdoc cref="ConsumeRequest.Selector"/>
    public string Selector { get; } = request.Selector;

    /// <inheritdoc cref="ConsumeRequest.Browses"/>
    public bool Browses { get; } = request.Browses;

    /// <summary>The lifecycle status. A new consumer gets no credit, so no delivery overtakes basic.consume-ok.</summary>
    public ConsumerStatus Status { get; set; } = ConsumerStatus.New;

    public int UnsettledCount { get; set; }

    /// <summary>The consumer's feeds, one per queue partition.</summary>
    public List<Feed> Feeds { get; } = [];

    /// <summary>The consumer's acknowledgement timeout; null to use the queue's.</summary>
    public long? TimeoutMs { get; } = request.Arguments.Find(TimeoutArgument)?.Integer;

    /// <summary>Describes the consumer for the management API.</summary>
    /// <param name="oldestDeliveryAgeMs">The age of its oldest unacknowledged delivery; -1 without one.</param>
    public SurveyResult.ConsumerFacts FactsWith(long oldestDeliveryAgeMs) =>
        new()
        {
            Tag = Tag,
            Id = id,
            LeaderSession = Feeds is [var first, ..] ? first.LeaderSession.Id : default,
            Queue = queue.Id,
            Prefetch = prefetch,
            Unacknowledged = UnsettledCount,
            OldestDeliveryAgeMs = oldestDeliveryAgeMs,
            NoAck = NoAck,
            Arguments = (
                Selector.Length == 0 ? Arguments : FieldTable.Of([.. Arguments.Fields, Field.Of("selector", Excerpt.Of(Selector))])
            ).Bytes,
            IsExclusive = IsExclusive,
            IsActive = Status == ConsumerStatus.Active || !new QueueArguments(queue.Arguments).HasSingleActiveConsumer,
        };

    /// <summary>The recognized consumer arguments. Others are dropped, because they could be large.</summary>
    private FieldTable Arguments { get; } =
        FieldTable.Of(new[] { PriorityArgument, TimeoutArgument }.Select(request.Arguments.Find).OfType<Field>());

    private long Priority { get; } = request.Arguments.Find(PriorityArgument)?.Integer ?? 0;

    private bool IsExclusive { get; } = request.Exclusive;

    /// <summary>Validates a consume request for a queue. Throws <see cref="AmqpException"/> if it is invalid.</summary>
    public static void Check(AmqpQueue queue, ConsumeRequest request, int partitionCount)
    {
        foreach (var argument in request.Arguments.Fields)
        {
            if (FaultOf(argument) is { } fault)
                throw AmqpException.Precondition($"invalid arg '{argument.Name}' for {queue}: {fault}");
        }

        if (request.Exclusive && partitionCount > 1)
            throw AmqpException.Precondition($"{queue} has several partitions, so it cannot have an exclusive consumer");
    }

    /// <summary>Returns why a consumer argument is invalid, or null.</summary>
    private static string? FaultOf(Field argument) =>
        argument.Name switch
        {
            PriorityArgument when argument.Integer is null => "it must be a number",
            TimeoutArgument => QueueOptions.FaultOf(QueueOptions.ConsumerTimeoutKey, argument),
            "x-stream-offset" => "the queue is not a stream",
            _ => null,
        };

    public QueueUpdate.ConsumerState Describe(Feed feed, string user) =>
        new()
        {
            Id = id,
            IsExclusive = IsExclusive,
            Priority = Priority,
            Status = (sbyte)Status,
            Selector = Selector,
            User = Selector.Length > 0 ? user : "",
            Browses = Browses,
            NoAck = NoAck,
            Bookmark = feed.Bookmark,
        };
}

/// <summary>
/// Tracks the deliveries and credit between one leader and one consumer, counted from the start of the leader session's epoch.
/// </summary>
internal sealed class Feed(ChannelConsumer consumer, LeaderSession leaderSession)
{
    public ChannelConsumer Consumer => consumer;

    public LeaderSession LeaderSession => leaderSession;

    /// <summary>The deliveries forwarded to the client.</summary>
    public (long Count, long Bytes) Forwarded { get; set; }

    public (long Count, long Bytes) Granted { get; set; }

    /// <summary>The position at which a queue browser resumes in the leader session's next epoch.</summary>
    public List<long> Bookmark { get; set; } = [];
}
