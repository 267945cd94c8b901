using LogCluster.Core;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Messaging.Queues;

/// <summary>
/// Writes the dead letters of one share partition (KIP-1191), exactly once: it stores a shipment in the state, sends it, and then archives
/// its records. While the topic is missing or refuses them, the records wait. One call at a time.
/// </summary>
/// <param name="pending">The shipment that the last leader may or may not have sent.</param>
internal sealed class DeadLetterWriter(SharePartition queue, QueueNotes.StoredShipment? pending, QueueServices services)
{
    private const string HeaderPrefix = "__dlq.errors.";
    private const string EnableKey = "errors.deadletterqueue.group.enable";
    private const int ShipmentBytesMax = 1 << 20;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan StuckPause = TimeSpan.FromSeconds(2);

    private static int LettersPerShipmentMax => Knob.Of(1_000);

    private QueueNotes.StoredShipment? _pending = pending;
    private ProducerTicket? _next;

    /// <summary>Completes when no record is dying, or the share partition is closed.</summary>
    public async Task ShipAllAsync()
    {
        while (!queue.IsClosed)
        {
            if (_pending is not null)
                await SendAsync(_pending);
            else if (queue.NextLetters(LettersPerShipmentMax) is { Count: > 0 } letters)
                await PlanAsync(letters, queue.Group.Settings.DeadLetterTopic);
            else
                return;
        }
    }

    private async Task PlanAsync(List<QueueNotes.DeadLetter> letters, string topicName)
    {
        if (topicName.Length == 0)
        {
            queue.SetPending(null, letters, haveDeadLetters: false);
            return;
        }
        var (topic, obstacle) = await FindTopicAsync(topicName);
        if (topic is null)
        {
            await WaitAsync($"its dead-letter topic {topicName} {obstacle}");
            return;
        }
        var target = new TopicIdPartition(topic.Id, queue.Key.Partition.Partition % topic.Partitions.Count);
        if (_next?.Target != target)
            _next = await services.Producer.TryBeginAsync() is { } id ? new(target, id, 0) : null;
        if (_next is null)
            return;
        var (room, count) = (Math.Min(RoomIn(topic), ShipmentBytesMax), 0);
        foreach (var record in Compose(letters, RoomIn(topic)))
        {
            room -= record.SizeBytesMax;
            if (room < 0 && count > 0)
                break;
            count++;
        }
        _pending = new()
        {
            TopicId = topic.Id,
            Partition = target.Partition,
            ProducerId = _next.ProducerId,
            Sequence = _next.Sequence,
            DeadLetters = letters[..count],
        };
        queue.SetPending(_pending, []);
    }

    private async Task SendAsync(QueueNotes.StoredShipment shipment)
    {
        var error = await queue.StoreAsync();
        if (error != ErrorCode.None)
            return;
        var ticket = new ProducerTicket(new(shipment.TopicId, shipment.Partition), shipment.ProducerId, shipment.Sequence);
        if (services.Image.FindTopic(shipment.TopicId) is not { } topic)
        {
            End(null, []);
            return;
        }
        error = await services.Producer.SendAsync(ticket, Compose(shipment.DeadLetters, RoomIn(topic)));
        if (services.Rules.IsShipped(error))
        {
            queue.WaitReason = "";
            End(ticket.After(shipment.DeadLetters.Count), shipment.DeadLetters);
        }
        else if (error.IsRetriable() || error == ErrorCode.InvalidTimestamp)
        {
            await queue.PauseAsync(RetryPause);
        }
        else
        {
            // Without the permission an earlier attempt may still have succeeded, so its ticket stays.
            if (error != ErrorCode.TopicAuthorizationFailed || topic.Name != queue.Group.Settings.DeadLetterTopic)
                End(null, []);
            await WaitAsync($"its dead-letter topic {topic.Name} refuses records with {error}");
        }
    }

    private void End(ProducerTicket? next, List<QueueNotes.DeadLetter> shipped)
    {
        (_pending, _next) = (null, next);
        queue.SetPending(null, shipped);
    }

    private Task WaitAsync(string reason)
    {
        queue.WaitReason = Excerpt.Of(reason);
        queue.Group.OnStuck(queue.Source.TopicPartition, reason);
        return queue.PauseAsync(StuckPause);
    }

    /// <summary>The broker writes with its own permissions, so a topic has to agree to it.</summary>
    private async Task<(TopicImage? Topic, string? Obstacle)> FindTopicAsync(string name)
    {
        var prefix = services.Config.Text("errors.deadletterqueue.topic.name.prefix") ?? "";
        if (!name.StartsWith(prefix, StringComparison.Ordinal) || TopicImage.IsNameOfInternal(name))
            return (null, $"does not begin with {prefix} (errors.deadletterqueue.topic.name.prefix)");
        if (name == queue.Source.TopicPartition.Topic)
            return (null, "is the topic that it reads");
        if (
            services.Image.FindTopic(name) is null
            && services.Config.Flag("errors.deadletterqueue.auto.create.topics.enable")
            && services.Topics is { } topics
        )
            await topics.TryCreateAsync(
                new()
                {
                    Name = name,
                    NumPartitions = -1,
                    ReplicationFactor = -1,
                    Configs = [new() { Name = EnableKey, Value = "true" }],
                }
            );
        if (services.Image.FindTopic(name) is not { } topic)
            return (null, $"does not exist; create it with {EnableKey}=true");
        return ConfigsOf(topic).Flag(EnableKey) ? (topic, null) : (null, $"needs {EnableKey}=true");
    }

    private TopicConfigs ConfigsOf(TopicImage topic) => new(services.Config, services.Image.ConfigsOf(ConfigResource.Topic(topic.Name)));

    private int RoomIn(TopicImage topic) =>
        new DeliveryTarget(topic, TopicSettings.From(topic, services.Image, services.Config, services.Self, InstructionReader.For)).BatchBytesMax;

    /// <summary>One record for each letter. It only points to its origin if that is gone, too large, or not to be copied.</summary>
    private IEnumerable<OutgoingRecord> Compose(List<QueueNotes.DeadLetter> letters, int bytesMax)
    {
        var copies = queue.Group.Settings.CopiesRecords
            ? queue.Log.Copy(letters.ConvertAll(letter => letter.Offset), bytesMax)
            : new OutgoingRecord?[letters.Count];
        foreach (var (letter, copy) in letters.Zip(copies))
        {
            var pointer = new OutgoingRecord(null, null, HeadersOf(letter));
            var own = copy?.Headers.Where(header => !header.Key.StartsWith(HeaderPrefix, StringComparison.Ordinal)) ?? [];
            var whole = (copy ?? pointer) with { Headers = [.. own, .. pointer.Headers] };
            yield return whole.SizeBytesMax <= bytesMax ? whole : pointer;
        }
    }

    private RecordHeader[] HeadersOf(QueueNotes.DeadLetter letter)
    {
        var message = (DeathReason)letter.Reason switch
        {
            DeathReason.Rejected => "Offset rejected by client.",
            DeathReason.DeliveryLimit => "Offset delivery count exceeded the threshold.",
            _ => "Offset expired.",
        };
        var origin = queue.Source.TopicPartition;
        return
        [
            Of("topic", origin.Topic),
            Of("partition", $"{origin.Partition}"),
            Of("offset", $"{letter.Offset}"),
            Of("group", queue.Key.GroupId),
            Of("delivery.count", $"{letter.DeliveryCount}"),
            Of("message", message),
            // Our own. A redrive must not take a record from a later topic of the same name.
            Of("topic.id", $"{queue.Source.TopicId}"),
        ];

        static RecordHeader Of(string name, string value) => RecordHeader.OfText(HeaderPrefix + name, value);
    }
}
