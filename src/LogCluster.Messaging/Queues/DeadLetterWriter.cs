using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Messaging.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.Messaging.Queues;

/// <summary>
/// Turns the dead records of one share partition into dead letters (KIP-1191), as the source of a <see cref="Shipper"/>. The shipment is
/// stored in the share state, and its records are archived when it has arrived. While the topic is missing or refuses them, they wait.
/// </summary>
internal sealed class DeadLetterWriter(SharePartition queue, QueueServices services) : IShipmentSource
{
    private const string EnableKey = "errors.deadletterqueue.group.enable";
    private const int ShipmentBytesMax = 1 << 20;

    private static int LettersPerShipmentMax => Knob.Of(1_000);

    /// <summary>The dead letters of the current shipment.</summary>
    private List<QueueNotes.DeadLetter> _letters = [];

    public bool IsClosed => queue.IsClosed;

    public string Topic => queue.Group.Settings.DeadLetterTopic;

    public bool IsEmpty => queue.NextDeadLetters(1) is [];

    public string? WaitReason => queue.WaitReason;

    /// <summary>Ships whenever records have died, until the share partition closes.</summary>
    public async Task RunAsync()
    {
        var shipper = new Shipper(this, services.Producer, services.Rules.Shipping, services.Time);
        for (var seen = 0L; await queue.DeadLettersPending.WaitForAsync(seen + 1, Timeout.InfiniteTimeSpan) == WaitOutcome.Reached; )
        {
            seen = queue.DeadLettersPending.Current;
            await shipper.ShipAllAsync();
        }
    }

    public async Task<bool> RunAndReplicateAsync(Action step)
    {
        await CreateMissingTopicAsync();
        step();
        while (!IsClosed)
        {
            if (await queue.StoreAsync() == ErrorCode.None)
                return true;
        }
        return false;
    }

    public Shipment? Resume()
    {
        if (queue.InFlight is not { } stored)
            return null;
        _letters = stored.DeadLetters;
        var name = services.Image.FindTopic(stored.TopicId)?.Name;
        var records = Compose(_letters, FindTarget(name ?? "")?.BatchBytesMax ?? 0);
        return new(stored.TopicId, [new(stored.Partition, [.. records], stored.ProducerId, stored.Sequence)]);
    }

    public Shipment? Plan()
    {
        var letters = queue.NextDeadLetters(LettersPerShipmentMax);
        var name = Topic;
        if (name.Length == 0)
        {
            Archive(letters, haveDeadLetters: false);
            return null;
        }
        var target = FindTarget(name);
        if ((FaultOfName(name) ?? FaultOf(target)) is { } fault)
        {
            Wait($"its dead-letter topic {name} {fault}");
            return null;
        }
        var records = new List<OutgoingRecord>();
        var room = Math.Min(target!.BatchBytesMax, ShipmentBytesMax);
        foreach (var record in Compose(letters, target.BatchBytesMax))
        {
            room -= record.SizeBytesMax;
            if (room < 0 && records.Count > 0)
                break;
            records.Add(record);
        }
        _letters = letters[..records.Count];
        return new(target.Topic.Id, [new(queue.Key.Partition.Partition % target.Topic.Partitions.Count, records)]);
    }

    public void Store(Shipment? shipment) =>
        queue.SetInFlight(
            shipment?.Batches.Single() is { } batch
                ? new()
                {
                    TopicId = shipment.TopicId,
                    Partition = batch.Partition,
                    ProducerId = batch.ProducerId,
                    Sequence = batch.Sequence,
                    DeadLetters = _letters,
                }
                : null
        );

    public void OnError(OutgoingBatch batch, ErrorCode error)
    {
        if (!error.IsRetriable())
            Wait($"its dead-letter topic {Topic} refuses records with {error}");
    }

    /// <summary>The records stay dead, and the next plan composes their letters for the settings that the topic has then.</summary>
    public bool TryTakeBack(OutgoingBatch batch)
    {
        _letters = [];
        return true;
    }

    public void Complete() => Archive(_letters, haveDeadLetters: true);

    private void Archive(List<QueueNotes.DeadLetter> letters, bool haveDeadLetters)
    {
        if (letters.Count > 0)
            queue.WaitReason = null;
        queue.Archive(letters, haveDeadLetters);
    }

    private void Wait(string reason)
    {
        if (queue.WaitReason != Excerpt.Of(reason))
            queue.Group.OnStuck(queue.Source.TopicPartition, reason);
        queue.WaitReason = Excerpt.Of(reason);
    }

    private DeliveryTarget? FindTarget(string name) => DeliveryTarget.Find(name, services.Image, services.Config);

    private string? FaultOfName(string name)
    {
        var prefix = services.Config.ErrorsDeadletterqueueTopicNamePrefix ?? "";
        if (!name.StartsWith(prefix, StringComparison.Ordinal) || TopicImage.IsNameOfInternal(name))
            return $"does not begin with {prefix} (errors.deadletterqueue.topic.name.prefix)";
        return name == queue.Source.TopicPartition.Topic ? "is the topic that it reads" : null;
    }

    /// <summary>The broker writes with its own permissions, so a topic has to agree to it.</summary>
    private string? FaultOf(DeliveryTarget? target)
    {
        if (target is null)
            return $"does not exist; create it with {EnableKey}=true";
        var configs = new TopicConfigs(services.Config, services.Image.ConfigsOf(ConfigResource.Topic(target.Topic.Name)));
        return configs.ErrorsDeadletterqueueGroupEnable ? null : $"needs {EnableKey}=true";
    }

    private async Task CreateMissingTopicAsync()
    {
        var name = Topic;
        if (name.Length == 0 || services.Image.FindTopic(name) is not null || FaultOfName(name) is not null)
            return;
        if (services.Config.ErrorsDeadletterqueueAutoCreateTopicsEnable && services.Topics is { } topics)
            await topics.TryCreateAsync(
                new()
                {
                    Name = name,
                    NumPartitions = -1,
                    ReplicationFactor = -1,
                    Configs = [new() { Name = EnableKey, Value = "true" }],
                }
            );
    }

    /// <summary>One record for each letter. It only points to its origin if that is gone, too large, or not to be copied.</summary>
    private IEnumerable<OutgoingRecord> Compose(List<QueueNotes.DeadLetter> letters, int bytesMax)
    {
        var copies = queue.Group.Settings.CopiesRecords
            ? queue.Log.Copy(letters.ConvertAll(letter => letter.Offset), bytesMax)
            : new OutgoingRecord?[letters.Count];
        foreach (var (letter, copy) in letters.Zip(copies))
        {
            var pointer = new OutgoingRecord(null, null, HeadersOf(letter));
            var own = copy?.Headers.Where(header => !header.Key.StartsWith(QueueHeaders.DeadLetterPrefix, StringComparison.Ordinal)) ?? [];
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

        static RecordHeader Of(string name, string value) => RecordHeader.OfText(QueueHeaders.DeadLetterPrefix + name, value);
    }
}
