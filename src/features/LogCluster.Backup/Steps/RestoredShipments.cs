using LogCluster.Metadata.Controllers;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Adapts the dead letters and due messages that were in flight when a state was saved. A standby's copy of a target has the source's
/// producer ids and sequences, so a shipment that resumes there is deduplicated. A restore from backup removes producer ids, so its
/// shipments are planned again, and may arrive twice. The methods modify their arguments.
/// </summary>
internal static class RestoredShipments
{
    /// <summary>Returns the shipment of an exchange with local ids; null if it must be planned again.</summary>
    public static ExchangeState.StoredShipment? Translate(ExchangeState.StoredShipment shipment, MetadataImage image)
    {
        if (FindCopy(shipment.TopicId, image) is not { } target)
            return null;
        (shipment.TopicId, shipment.ImageOffset) = (target.Id, image.NextOffset);
        return shipment;
    }

    /// <summary>Returns the dead letters of a share group with local ids; null if they must be planned again.</summary>
    public static QueueNotes.StoredShipment? Translate(QueueNotes.StoredShipment? shipment, MetadataImage image)
    {
        if (shipment is null || FindCopy(shipment.TopicId, image) is not { } target)
            return null;
        shipment.TopicId = target.Id;
        return shipment;
    }

    /// <summary>
    /// Gives the outboxes of a declared queue local ids. If a target queue has no copy, it removes all outboxes, because a letter is routed
    /// again only if no outbox lists it.
    /// </summary>
    public static void Translate(DeclaredNotes notes, MetadataImage image)
    {
        notes.Outboxes.RemoveAll(outbox => outbox.Offsets.Count == 0);
        notes.Outboxes.ForEach(outbox => outbox.Queue = TopicCopy.LocalQueueIdOf(outbox.Queue, image.Standby.Generation));
        notes.Tails.ForEach(tail => tail.Queue = TopicCopy.LocalQueueIdOf(tail.Queue, image.Standby.Generation));
        if (!notes.Outboxes.TrueForAll(outbox => HasCopy(outbox.Queue, image)))
            (notes.Outboxes, notes.Tails) = ([], []);
        foreach (var outbox in notes.Outboxes.Where(outbox => outbox.SentCount > 0))
        {
            var target = FindCopy(outbox.TopicId, image);
            (outbox.TopicId, outbox.SentCount) = target is null ? (Uuid.Zero, 0) : (target.Id, outbox.SentCount);
        }
    }

    private static IEnumerable<TopicImage> CopiesIn(MetadataImage image) =>
        image.Standby.IsCoordinated() ? image.Topics.Values.Where(topic => image.Standby.Selects(topic.Name)) : [];

    private static TopicImage? FindCopy(Uuid sourceId, MetadataImage image) =>
        CopiesIn(image).FirstOrDefault(topic => TopicCopy.CurrentOf(topic.Name, image)?.SourceId == sourceId);

    private static bool HasCopy(Uuid queueId, MetadataImage image) =>
        CopiesIn(image).Any(topic => QueueResources.QueueIdOf(ConfigResource.Topic(topic.Name), image) == $"{queueId}");
}
