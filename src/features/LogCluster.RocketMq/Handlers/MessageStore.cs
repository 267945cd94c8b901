using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Stores messages in a queue, or in the exchange that delivers them later. Throws <see cref="RemotingException"/>. Thread-safe.
/// </summary>
internal sealed class MessageStore(RocketMqContext node, TopicDirectory topics, TopicProvisioner provisioner)
{
    /// <summary>Room for the header that an exchange adds on delivery, which contains two topic names.</summary>
    private static readonly (string, string) OriginHeader = (QueueHeaders.Origin, new string('-', 600));

    private readonly PartitionWriters _writers = new(node);

    /// <summary>Returns the exchange header that delays a message by a positive level. Rejects a level that is not configured.</summary>
    public (string, string) TimingOf(long level)
    {
        var levels = node.DelayLevels;
        return level <= levels.LevelMax
            ? (QueueHeaders.DelayMs, $"{levels.DelayMsOf((int)level)}")
            : throw new RemotingException(
                ResponseCode.MessageIllegal,
                $"The delay level {level} does not exist. Use a level from 1 to {levels.LevelMax}, or extend {RocketMqDelayLevels.Key}."
            );
    }

    /// <summary>Sets and returns the delay level of a retry. It grows with each attempt, so it is limited instead of rejected.</summary>
    public long SetRetryLevel(Message message, long level)
    {
        level = Math.Min(level, node.DelayLevels.LevelMax);
        message.Properties[PropertyNames.DelayLevel] = $"{level}";
        return level;
    }

    /// <summary>Appends records with the caller's permissions, and returns the offset of the first.</summary>
    public Task<long> AppendAsync(Request request, TopicImage topic, int partition, List<OutgoingRecord> records) =>
        WriteAsync(request, request.Sender, topic, partition, records);

    /// <summary>
    /// Stores a message in a topic's exchange, and returns its position there. The caller has checked WRITE on the topic.
    /// </summary>
    /// <param name="instructions">The headers that tell the exchange when to deliver the message.</param>
    public async Task<(TopicImage Exchange, long Offset)> DeferAsync(
        Request request,
        TopicImage topic,
        int partition,
        Message message,
        List<(string, string)> instructions
    )
    {
        instructions.Add((QueueHeaders.Partition, $"{partition}"));
        // A message that its topic rejects would never be delivered.
        var target = topics.TargetOf(topic.Name);
        if (target.Settings.Schemas is not null)
            throw RemotingException.Unsupported("delayed and transactional messages for a topic with schema validation");
        if (node.Image.IsHidden(topic.Name))
            throw new RemotingException(ResponseCode.Unavailable, $"The topic {Names.WireTopic(topic.Name)} is being restored.");
        if (target.FindRefusal(MessageRecords.ToRecord(message, [.. instructions, OriginHeader])) is { } refusal)
            throw new RemotingException(
                ResponseCode.MessageIllegal,
                $"Cannot store the message: the topic {Names.WireTopic(topic.Name)} {refusal}."
            );
        var exchange = await provisioner.ExchangeOfAsync(topic);
        return (exchange, await InstructAsync(request, exchange, MessageRecords.ToRecord(message, instructions)));
    }

    /// <summary>Charges a record to the caller's quota, and appends it to an exchange with the node's permissions.</summary>
    public async Task<long> InstructAsync(Request request, TopicImage exchange, OutgoingRecord record)
    {
        await node.Services.Quotas.PayAsync(request.Sender, QuotaKeys.Produce, record.SizeBytesMax, () => node.IsStopped);
        return await WriteAsync(request, sender: null, exchange, partition: 0, [record]);
    }

    private async Task<long> WriteAsync(Request request, Sender? sender, TopicImage topic, int partition, List<OutgoingRecord> records)
    {
        request.Client.Connection.Activity.OnTopic(topic.Name, records.Sum(record => record.SizeBytesMax));
        var (error, offset) = await _writers.WriteAsync(sender, topic, partition, records, request.RetryMs);
        return error == ErrorCode.None ? offset : throw RemotingException.Of(error, $"store the message in {topic.Name}-{partition}");
    }
}
