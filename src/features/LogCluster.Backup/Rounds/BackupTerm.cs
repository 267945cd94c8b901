using LogCluster.Backup.Runtime;
using static LogCluster.Protocol.BackupPoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// The points that one director writes to one address, each on the base of the one before. The term ends with a point whose write
/// fails, because that may still appear. The loop of rounds changes it, and any thread may read it.
/// </summary>
internal sealed class BackupTerm(string address, BackupArchive archive, long number, BackupPoint newest)
{
    /// <summary>Leaves room for the further terms of a director whose writes fail.</summary>
    private const int TermsPerOffset = 1_000;

    private volatile BackupPoint _newest = newest;
    private long _roundCount;
    private PointName? _written;
    private List<BrokerImage> _rivals = [];

    public string Address => address;

    public BackupArchive Archive => archive;

    public long Number => number;

    /// <summary>It has no topics if the backup is new.</summary>
    public BackupPoint Newest => _newest;

    /// <summary>The time of the oldest point; -1 without one.</summary>
    public long OldestMs { get; set; } = -1;

    public bool HasEnded { get; set; }

    /// <summary>Goes on from the newest point that can be read. The offset of the metadata tells two directors apart.</summary>
    public static async Task<BackupTerm> BeginAsync(BackupContext node, BackupTerm? former)
    {
        await node.FetchImageAsync();
        if (node.BackupId.Length == 0)
            await node.ConfigureAsync([ConfigResource.AllBrokers], (MetadataImageRecords.BackupIdKey, $"{node.NewId()}"));
        var (address, rivals) = (node.Address, RivalsOf(node));
        var archive = new BackupArchive(node.Places.At(address), node.BackupId);
        var names = await archive.ListPointsAsync();
        var newest = await archive.ReadFirstAsync(Enumerable.Reverse(names));
        var lastNumber = Math.Max(names.LastOrDefault()?.Round.Term ?? 0, former?.Number ?? 0);
        return new(address, archive, Math.Max(node.Image.NextOffset * TermsPerOffset, lastNumber + 1), newest?.Point ?? new())
        {
            OldestMs = names.FirstOrDefault()?.TimeMs ?? -1,
            _written = newest?.Name,
            _rivals = rivals,
        };
    }

    /// <summary>
    /// No other broker can have directed since the term began. One that is fenced and back within a round would not notice that otherwise,
    /// and all its later points would count as older than those of its successor. Each change of a broker makes a new image of it.
    /// </summary>
    public bool IsUnbroken(BackupContext node) => RivalsOf(node).SequenceEqual(_rivals, ReferenceEqualityComparer.Instance);

    /// <summary>False also if the store has lost the newest point, as with a replaced volume: it then lacks the records too.</summary>
    public async Task<bool> CanGoOnAsync() => !HasEnded && (_written is null || await archive.HasAsync(_written));

    public RoundId NextRound() => new(number, ++_roundCount);

    /// <summary>Completes a point with what it must say about the former ones, and writes it.</summary>
    public async Task WriteAsync(RoundId round, BackupPoint point)
    {
        if (point.Topics.TrueForAll(topic => topic.TimeMs == point.TimeMs))
            point.CompleteMs = point.TimeMs;
        point.Deleted = [.. _newest.Deleted.Concat(DeletedBefore(point)).Where(item => item.TimeMs >= Math.Max(OldestMs, 0))];
        HasEnded = true;
        await archive.WriteAsync(_written = new(round, point.TimeMs), point);
        HasEnded = false;
        _newest = point;
        OldestMs = OldestMs < 0 ? point.TimeMs : OldestMs;
    }

    /// <summary>The brokers whose state decides whether this one directs.</summary>
    private static List<BrokerImage> RivalsOf(BackupContext node) =>
        [.. node.Image.Brokers.Values.Where(one => one.Id.Value <= node.Self.Value)];

    private List<DeletedItem> DeletedBefore(BackupPoint next)
    {
        var topics = _newest.Topics.ExceptBy(next.Topics.Select(topic => topic.Id), topic => topic.Id);
        var queues = Definitions.Of(_newest).Queues.ExceptBy(Definitions.Of(next).Queues.Select(queue => queue.Id), queue => queue.Id);
        return
        [
            .. topics.Select(topic => new DeletedItem
            {
                Name = topic.Name,
                TopicId = topic.Id,
                Topic = topic.Name,
                TimeMs = topic.TimeMs,
                SizeBytes = topic.Partitions.Sum(one => one.SizeBytes),
            }),
            .. queues.Select(queue => new DeletedItem
            {
                Name = queue.Name,
                TopicId = queue.TopicId,
                VirtualHost = queue.VirtualHost,
                Topic = queue.Topic,
                TimeMs = _newest.TimeMs,
            }),
        ];
    }
}
