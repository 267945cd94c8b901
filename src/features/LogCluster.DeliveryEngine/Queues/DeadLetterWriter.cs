using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Builds the dead letters (KIP-1191) of one share partition for a <see cref="Shipper"/>. The shipment is stored in the share state, and
/// its records are archived after delivery. Records wait while the topic is missing or rejects all records, or its owner lacks a
/// permission. An individually rejected record is replaced by a reference to the original, and counts as lost.
/// <para>
/// A group without a configured topic uses an automatic one (<see cref="ShareDeadLetterTopics"/>). The node creates it, and writes copies
/// under its own identity, because only readers of the source may read them. A copy that this topic rejects waits.
/// </para>
/// </summary>
internal sealed class DeadLetterWriter(SharePartition queue, QueueServices services) : IShipmentSource
{
    private const string EnableKey = "errors.deadletterqueue.group.enable";
    private const string PrefixKey = "errors.deadletterqueue.topic.name.prefix";
    private const int ShipmentBytesMax = 1 << 20;
    private const sbyte NoLoss = -1;

    /// <summary>The room for a dead letter's own headers, which include a group id of up to 32 kB.</summary>
    private const int HeadersBytesMax = 64 << 10;

    private static int LettersPerShipmentMax => Knob.Of(1_000);

    /// <summary>The dead letters of the current shipment.</summary>
    private List<QueueNotes.DeadLetter> _letters = [];

    /// <summary>
    /// Whether the current dead letters copy their records. Read permission is checked only during planning, so later settings must not
    /// change this value.
    /// </summary>
    private bool _wantsCopies;

    /// <summary>
    /// The dead letter that the topic just rejected individually, although this node's metadata allows it; otherwise null.
    /// </summary>
    private (long Offset, OutgoingRecord Record)? _refused;

    /// <summary>The record whose copy the automatic topic cannot store. It is read again only after a setting has changed.</summary>
    private (long Offset, object Configs)? _uncopied;

    /// <summary>Why the last attempt to create the automatic topic failed; null if it did not.</summary>
    private Fault? _creationFault;

    /// <summary>The settings snapshot of the current step, so that the topic and its owner always match.</summary>
    private QueueSettings _settings = queue.Group.Settings;

    public bool IsClosed => queue.IsClosed;

    public string Topic => IsAutomatic ? AutomaticTopic ?? "" : _settings.DeadLetterTopic;

    public Sender? Owner =>
        Sender.Of(OwnerOfFormerTopic ?? (IsAutomatic ? null : _settings.Owner), $"dead letters of group {Excerpt.Of(queue.Key.GroupId)}");

    public bool IsEmpty => queue.NextDeadLetters(1) is [];

    public WaitReason? WaitReason => queue.WaitReason;

    /// <summary>
    /// The stored owner of a shipment to a former dead-letter topic, or null. That shipment must not use the permissions of the node or the
    /// new owner.
    /// </summary>
    private Caller? OwnerOfFormerTopic =>
        queue.InFlight is { } stored && stored.TopicId != services.Image.FindTopic(Topic)?.Id ? Caller.TryParse(stored.Owner) : null;

    private bool ReadsDeadLetters => TakesDeadLetters(queue.Source.TopicPartition.Topic);

    private bool IsAutomatic => _settings.HasAutomaticDeadLetterTopics;

    private string? AutomaticTopic => field ??= ShareDeadLetterTopics.NameOf(queue.Key.GroupId, queue.Source.TopicPartition.Topic);

    /// <summary>The largest record to decompress. An operator raises it for an automatic topic, whose copies must not be lost.</summary>
    private int CopyBytesMax => Math.Max(QueueLogReader.InflatedCopyBytesMax, IsAutomatic ? FindTarget(Topic)?.BatchBytesMax ?? 0 : 0);

    /// <summary>Whether a broker would let users read an automatic topic without permission on its source.</summary>
    private bool HasUnprotectedBroker =>
        services.Producer.Owners.HasAuthorizer
        && !services.Image.Brokers.Values.All(broker => ReleaseLevels.Supports(broker.Features, ReleaseLevel.V013));

    /// <summary>Sends dead letters as they become pending, until the share partition closes.</summary>
    public async Task RunAsync()
    {
        var shipper = new Shipper(this, services.Producer, services.Rules.Shipping, services.Time);
        for (var seen = 0L; await queue.DeadLettersPending.WaitAsync(seen, Timeout.InfiniteTimeSpan) == WaitOutcome.Reached; )
        {
            seen = queue.DeadLettersPending.Version;
            await shipper.ShipAllAsync();
        }
    }

    public async Task<bool> RunAndReplicateAsync(Action step)
    {
        _settings = queue.Group.Settings;
        await (IsAutomatic ? CreateAutomaticTopicAsync() : CreateMissingTopicAsync());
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
        _wantsCopies = stored.Copies < 0 ? _settings.CopiesRecords : stored.Copies > 0;
        var name = services.Image.FindTopic(stored.TopicId)?.Name;
        // The stored letters keep their losses, because the first attempt may have arrived.
        var records = Compose(_letters, FindTarget(name ?? ""), isRepeat: true).Select(letter => letter.Record);
        return new(stored.TopicId, [new(stored.Partition, [.. records], stored.ProducerId, stored.Sequence)]);
    }

    public Shipment? Plan(int recordsMax)
    {
        var letters = queue.NextDeadLetters(Math.Min(recordsMax, LettersPerShipmentMax));
        var name = Topic;
        if (name.Length == 0 && !IsAutomatic)
        {
            Archive(letters, haveDeadLetters: false);
            return null;
        }
        var target = FindTarget(name);
        if ((IsAutomatic ? FindObstacleOfAutomatic(target) : FindObstacleOfConfigured(target)) is { } obstacle)
        {
            Wait(obstacle);
            return null;
        }
        if (letters is [var first, ..] && _uncopied == (first.Offset, services.Image.Configs))
            return null;
        if (FindReturning(letters) is [_, ..] returning)
        {
            Archive(returning, haveDeadLetters: false);
            return null;
        }
        _wantsCopies = IsAutomatic || _settings.CopiesRecords;
        var records = new List<OutgoingRecord>();
        var affordable = Math.Min(ShipmentBytesMax, queue.Memory.FreeBytes / 16);
        var room = Math.Min(Math.Min(target!.BatchBytesMax, affordable), services.Producer.Owners.BytesMax(Owner, QuotaKeys.Produce));
        foreach (var (record, loss) in Compose(letters, target, isRepeat: false))
        {
            room -= record.SizeBytesMax;
            if ((room < 0 && records.Count > 0) || (IsAutomatic && loss == LossReason.CopyRefused))
                break;
            letters[records.Count].BodyLoss = (sbyte?)loss ?? NoLoss;
            records.Add(record);
        }
        if (records.Count == 0)
        {
            (_refused, _uncopied) = (null, (letters[0].Offset, services.Image.Configs));
            Wait(WaitReasons.CopyRefused(letters[0].Offset).ForDeadLetterTopic(name));
            return null;
        }
        _letters = letters[..records.Count];
        queue.ShipmentBytes = 2 * records.Sum(record => record.SizeBytesMax);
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
                    Copies = (sbyte)(_wantsCopies ? 1 : 0),
                    Owner = $"{Owner?.Caller}",
                }
                : null
        );

    public void OnError(OutgoingBatch batch, ErrorCode error)
    {
        if (!error.IsRetriable() && (batch.Records.Count == 1 || !error.RefusesRecords()))
            Wait(WaitReason.Other($"rejects records with {error}").ForDeadLetterTopic(Topic));
    }

    /// <summary>
    /// Completes a shipment, and archives its delivered records. Rejected records stay pending, and the next plan rebuilds their dead
    /// letters with the topic's latest settings.
    /// </summary>
    public void Complete(IReadOnlyList<OutgoingBatch> refused)
    {
        _refused = refused is [{ Records: [var alone] }] ? (_letters[0].Offset, alone) : null;
        var arrived = refused.Count == 0 ? _letters : [];
        foreach (var (loss, count) in arrived.Where(letter => letter.BodyLoss != NoLoss).CountBy(letter => (LossReason)letter.BodyLoss))
            queue.Group.OnLost(loss, count);
        _letters = [];
        Archive(arrived, haveDeadLetters: true);
    }

    private void Archive(List<QueueNotes.DeadLetter> letters, bool haveDeadLetters)
    {
        if (letters.Count > 0)
            queue.WaitReason = null;
        queue.Archive(letters, haveDeadLetters);
    }

    private void Wait(WaitReason reason)
    {
        if (queue.WaitReason != reason)
            queue.Group.OnStuck(queue.Source.TopicPartition, reason.Text);
        queue.WaitReason = reason;
    }

    private DeliveryTarget? FindTarget(string name) => DeliveryTarget.Find(name, services.Image, services.Config);

    private WaitReason? FindObstacleOfConfigured(DeliveryTarget? target) =>
        FindDenial() is { } denial
            ? WaitReasons.DeadLettersDenied(denial)
            : (FaultOfName(Topic) ?? FaultOf(target))?.ForDeadLetterTopic(Topic);

    private WaitReason? FindObstacleOfAutomatic(DeliveryTarget? target)
    {
        if (AutomaticTopic is not { } name)
            return WaitReasons.SourceNameTooLong;
        if (HasUnprotectedBroker)
            return WaitReasons.DeadLettersUnroutable("an automatic dead-letter topic requires this release on every broker");
        if (target is null)
            return WaitReason.Other($"cannot be created: {_creationFault?.Message ?? $"{_creationFault?.Code}"}").ForDeadLetterTopic(name);
        return services.Image.RoleOf(name).Kind == TopicKind.ShareDeadLetters ? null : WaitReasons.IsExchange.ForDeadLetterTopic(name);
    }

    /// <summary>
    /// Returns the owner's missing permission, or null. Copying also requires READ on the source, because it exposes the record in another
    /// topic.
    /// </summary>
    private string? FindDenial() =>
        services.Producer.Owners.FindDenial(Owner, new TopicPermission(AclOperation.Write, Topic))
        ?? (
            _settings.CopiesRecords
                ? services.Producer.Owners.FindDenial(Owner, new TopicPermission(AclOperation.Read, queue.Source.TopicPartition.Topic))
                : null
        );

    /// <summary>Returns the letters that are not sent because they could form a cycle; see <see cref="DeadLetterTrail"/>.</summary>
    private List<QueueNotes.DeadLetter> FindReturning(List<QueueNotes.DeadLetter> letters) =>
        ReadsDeadLetters && !IsAutomatic
            ?
            [
                .. letters
                    .Zip(Read(letters, tooLarge: []))
                    .Where(pair => DeadLetterTrail.EndsBefore(pair.Second, Topic))
                    .Select(pair => pair.First),
            ]
            : [];

    private IEnumerable<OutgoingRecord?> Read(List<QueueNotes.DeadLetter> letters, HashSet<long> tooLarge) =>
        queue.Log.Copy(letters.ConvertAll(letter => letter.Offset), ShipmentBytesMax, tooLarge, CopyBytesMax);

    private bool TakesDeadLetters(string topic) =>
        services.Image.RoleOf(topic).Kind == TopicKind.ShareDeadLetters
        || new TopicConfigs(services.Config, services.Image.ConfigsOf(ConfigResource.Topic(topic))).ErrorsDeadletterqueueGroupEnable;

    /// <summary>
    /// Returns why a dead-letter topic name is not allowed, or null. Kafka's default prefix substitutes for permission checks. It is waived
    /// when permissions are checked, so tenants can use their own names.
    /// </summary>
    private WaitReason? FaultOfName(string name)
    {
        var isFree =
            _settings.Owner is not null
            && services.Producer.Owners.HasAuthorizer
            && services.Config.Effective(PrefixKey).Source == ConfigSource.Default;
        var prefix = isFree ? "" : services.Config.ErrorsDeadletterqueueTopicNamePrefix ?? "";
        if (!name.StartsWith(prefix, StringComparison.Ordinal))
            return WaitReasons.WrongPrefix($"{prefix} ({PrefixKey})");
        if (services.Image.RoleOf(name).Refuses(TopicOperation.ReceiveDeadLetters) is { } fault)
            return new(WaitCode.InvalidDeadLetterTopic, $"cannot receive dead letters: {fault.Message}");
        return name == queue.Source.TopicPartition.Topic ? WaitReasons.OwnSource : null;
    }

    /// <summary>Returns why the target cannot receive dead letters, or null. As in Kafka, the topic must opt in.</summary>
    private WaitReason? FaultOf(DeliveryTarget? target)
    {
        if (target is null)
            return new(WaitCode.TopicMissing, $"{WaitReasons.Missing}; create it with {EnableKey}=true");
        return TakesDeadLetters(target.Topic.Name) ? null : WaitReasons.NotEnabled;
    }

    private async Task CreateAutomaticTopicAsync()
    {
        if (AutomaticTopic is not { } name || services.Image.FindTopic(name) is not null || HasUnprotectedBroker || IsEmpty)
            return;
        var copyBytesMax = Math.Max(QueueLogReader.InflatedCopyBytesMax, queue.Source.Settings.Validation.MessageBytesMax);
        var wanted = ManagedTopic.ShareDeadLetters(name, int.CreateSaturating((long)copyBytesMax + HeadersBytesMax));
        _creationFault = await services.ManagedTopics.CreateAsNodeAsync(wanted, new QuotaEntity(_settings.Payer.Name, ClientId: ""));
    }

    private async Task CreateMissingTopicAsync()
    {
        var name = Topic;
        if (name.Length == 0 || services.Image.FindTopic(name) is not null || FaultOfName(name) is not null)
            return;
        if (!services.Config.ErrorsDeadletterqueueAutoCreateTopicsEnable)
            return;
        var topic = TopicCreator.WithDefaults(name);
        topic.Configs.Add(new() { Name = EnableKey, Value = "true" });
        // A dead letter replaces its source record, so it must be as durable. It never inherits async: the topic may get other sources.
        var source = services.Image.ConfigsOf(ConfigResource.Topic(queue.Source.TopicPartition.Topic));
        foreach (
            var (key, value) in source.Where(setting => setting is { Key: "flush.policy", Value: "group" } or { Key: "flush.messages" })
        )
            topic.Configs.Add(new() { Name = key, Value = value });
        await services.Topics.TryCreateAsync(topic, Owner);
    }

    /// <summary>
    /// Builds one record per dead letter. The record only references its original if the original is deleted, rejected or not to be copied.
    /// </summary>
    /// <param name="isRepeat">
    /// Whether a stored shipment is being resent. Its letters keep their form, copy or reference; a rejection triggers a new plan.
    /// </param>
    private IEnumerable<(OutgoingRecord Record, LossReason? Loss)> Compose(
        List<QueueNotes.DeadLetter> letters,
        DeliveryTarget? target,
        bool isRepeat
    )
    {
        var tooLarge = new HashSet<long>();
        var hasTrails = ReadsDeadLetters;
        var originals = _wantsCopies || hasTrails ? Read(letters, tooLarge) : new OutgoingRecord?[letters.Count];
        foreach (var (letter, original) in letters.Zip(originals))
        {
            var copy = _wantsCopies ? original : null;
            var trail = DeadLetterTrail.After(hasTrails ? original : null);
            var (record, refusal) = Compose(letter, trail, letter.BodyLoss == NoLoss ? copy : null, target);
            var isRefused =
                refusal is not null || (_refused is { } last && last.Offset == letter.Offset && last.Record.IsFittedLike(record));
            if (_wantsCopies && tooLarge.Contains(letter.Offset))
                yield return (record, LossReason.CopyRefused);
            else if (_wantsCopies && copy is null)
                yield return (record, letter.Offset < queue.Source.Log.LogStartOffset ? LossReason.Retention : LossReason.Compaction);
            else if (_wantsCopies && isRefused && !isRepeat)
                yield return (Compose(letter, trail, copy: null, target).Record, LossReason.CopyRefused);
            else
                yield return (record, null);
        }
    }

    private (OutgoingRecord Record, WaitReason? Refusal) Compose(
        QueueNotes.DeadLetter letter,
        List<RecordHeader> trail,
        OutgoingRecord? copy,
        DeliveryTarget? target
    )
    {
        var own = copy?.Headers.Where(header => !header.Key.StartsWith(QueueHeaders.DeadLetterPrefix, StringComparison.Ordinal)) ?? [];
        var record = new OutgoingRecord(copy?.Key, copy?.Value, [.. own, .. trail, .. HeadersOf(letter)]);
        return target?.Fit(record, spareKey: $"{queue.Key}:{letter.Offset}:{EpochOf(letter)}", services.Rules.Shipping) ?? (record, null);
    }

    private int EpochOf(QueueNotes.DeadLetter letter) => queue.Source.Log.LeaderEpochs.EpochAt(letter.Offset).Value;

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
            // Our own. A redrive must not take a record from a later topic of the same name, nor one that follows a truncation.
            Of("topic.id", $"{queue.Source.TopicId}"),
            Of("leader.epoch", $"{EpochOf(letter)}"),
        ];

        static RecordHeader Of(string name, string value) => RecordHeader.OfText(QueueHeaders.DeadLetterPrefix + name, value);
    }
}
