using LogCluster.Amqp.Owners;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Channels;

/// <summary>A consumer, as its channel knows it.</summary>
/// <param name="prefetch">0 for no limit.</param>
internal sealed class ChannelConsumer(int id, string tag, AmqpQueue queue, ClientMethod.Consume method, int prefetch)
{
    private const string PriorityArgument = "x-priority";
    private const string TimeoutArgument = $"x-{QueueTerms.ConsumerTimeoutKey}";

    public int Id => id;

    public string Tag => tag;

    public AmqpQueue Queue => queue;

    public bool NoAck { get; } = method.NoAck;

    public int Prefetch => prefetch;

    /// <summary>It gets credit only once it is not new, so no delivery overtakes basic.consume-ok.</summary>
    public ConsumerStanding Standing { get; set; } = ConsumerStanding.New;

    public int UnsettledCount { get; set; }

    /// <summary>One for each partition of its queue.</summary>
    public List<Feed> Feeds { get; } = [];

    /// <summary>Its own limit for an acknowledgement; null if that of its queue counts.</summary>
    public long? TimeoutMs { get; } = method.Arguments.Find(TimeoutArgument)?.Integer;

    public SurveyResult.ConsumerFacts Facts =>
        new()
        {
            Tag = tag,
            Queue = queue.Id,
            Prefetch = prefetch,
            NoAck = NoAck,
            Arguments = Arguments.Bytes,
            IsExclusive = IsExclusive,
            IsActive = Standing == ConsumerStanding.Active || !new QueueArguments(queue.Arguments).HasSingleActiveConsumer,
        };

    /// <summary>Only those with a meaning, since others could be large.</summary>
    private FieldTable Arguments { get; } =
        FieldTable.Of(new[] { PriorityArgument, TimeoutArgument }.Select(method.Arguments.Find).OfType<Field>());

    private long Priority { get; } = method.Arguments.Find(PriorityArgument)?.Integer ?? 0;

    private bool IsExclusive { get; } = method.Exclusive;

    /// <summary>Why a consumer cannot have this argument; null if it can.</summary>
    public static string? FaultOf(Field argument) =>
        argument.Name switch
        {
            PriorityArgument when argument.Integer is null => "it must be a number",
            TimeoutArgument => QueueTerms.FaultOf(QueueTerms.ConsumerTimeoutKey, argument),
            "x-stream-offset" => "the queue is not a stream",
            _ => null,
        };

    public QueueUpdate.ConsumerState Describe() =>
        new()
        {
            Id = id,
            IsExclusive = IsExclusive,
            Priority = Priority,
            Standing = (sbyte)Standing,
        };
}

/// <summary>The deliveries of one owner to one consumer. Both figures count from the start of the attachment's epoch.</summary>
internal sealed class Feed(ChannelConsumer consumer, Attachment attachment)
{
    public ChannelConsumer Consumer => consumer;

    public Attachment Attachment => attachment;

    /// <summary>The deliveries that have gone on to the client.</summary>
    public (long Count, long Bytes) Forwarded { get; set; }

    public (long Count, long Bytes) Granted { get; set; }
}
