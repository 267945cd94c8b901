using LogCluster.Backup.Runtime;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// The sequence of restore points that one coordinator writes to one repository, each based on the previous one. A failed write ends the
/// epoch, because the object may still appear. Only the backup loop changes it; any thread may read it.
/// </summary>
internal sealed class BackupEpoch(string address, BackupArchive archive, long number, RestorePoint newest)
{
    /// <summary>The epoch numbers reserved per metadata offset, for a coordinator whose writes fail repeatedly.</summary>
    private const int EpochsPerOffset = 1_000;

    private volatile RestorePoint _newest = newest;
    private long _roundCount;
    private RestorePointName? _written;
    private List<BrokerImage> _candidates = [];

    public string Address => address;

    public BackupArchive Archive => archive;

    public long Number => number;

    /// <summary>The newest restore point; empty for a new backup.</summary>
    public RestorePoint Newest => _newest;

    /// <summary>The time of the oldest restore point; -1 without one.</summary>
    public long OldestMs { get; set; } = -1;

    public bool HasEnded { get; set; }

    /// <summary>
    /// Starts an epoch from the newest readable restore point. The metadata offset makes its number unique among coordinators.
    /// </summary>
    public static async Task<BackupEpoch> BeginAsync(BackupContext node, BackupEpoch? previous)
    {
        await node.FetchImageAsync();
        if (node.BackupId.Length == 0)
            await node.ConfigureAsync([ConfigResource.AllBrokers], (MetadataImageRecords.BackupIdKey, $"{node.NewId()}"));
        var (address, candidates) = (node.Address, CandidatesOf(node));
        var archive = new BackupArchive(node.Repositories.At(address), node.BackupId);
        var names = await archive.ListPointsAsync();
        var newest = await archive.ReadFirstAsync(Enumerable.Reverse(names));
        var lastNumber = Math.Max(names.LastOrDefault()?.Round.Epoch ?? 0, previous?.Number ?? 0);
        return new(address, archive, Math.Max(node.Image.NextOffset * EpochsPerOffset, lastNumber + 1), newest?.Point ?? new())
        {
            OldestMs = names.FirstOrDefault()?.TimeMs ?? -1,
            _written = newest?.Name,
            _candidates = candidates,
        };
    }

    /// <summary>
    /// Returns whether no other broker can have been the coordinator since this epoch started. Otherwise a briefly fenced broker would
    /// write restore points that sort before its successor's. Every change of a broker replaces its image object.
    /// </summary>
    public bool IsCurrent(BackupContext node) => CandidatesOf(node).SequenceEqual(_candidates, ReferenceEqualityComparer.Instance);

    /// <summary>
    /// Returns whether the epoch can continue. It cannot if the repository has lost the newest restore point, as with a replaced volume.
    /// </summary>
    public async Task<bool> CanContinueAsync() => !HasEnded && (_written is null || await archive.HasAsync(_written));

    public RoundId NextRound() => new(number, ++_roundCount);

    /// <summary>Adds the completion time and the deleted items to a restore point, and writes it.</summary>
    public async Task WriteAsync(RoundId round, RestorePoint point)
    {
        Invariant.Check(!HasEnded && round.Epoch == number && (_written is null || _written.Round.IsBefore(round)));
        // The garbage collector relies on this.
        Invariant.Check(ObjectsOf(point).Except(ObjectsOf(_newest), StringComparer.Ordinal).All(name => RoundId.Of(name) == round));
        if (point.Topics.TrueForAll(topic => topic.TimeMs == point.TimeMs))
            point.CompleteMs = point.TimeMs;
        point.Deleted = [.. _newest.Deleted.Concat(DeletedBefore(point)).Where(item => item.TimeMs >= Math.Max(OldestMs, 0))];
        HasEnded = true;
        await archive.WriteAsync(_written = new(round, point.TimeMs), point);
        HasEnded = false;
        _newest = point;
        OldestMs = OldestMs < 0 ? point.TimeMs : OldestMs;
    }

    /// <summary>Returns the brokers whose state decides whether this broker is the coordinator.</summary>
    private static List<BrokerImage> CandidatesOf(BackupContext node) =>
        [.. node.Image.Brokers.Values.Where(one => one.Id.Value <= node.Self.Value)];

    /// <summary>Returns the packs and indexes that a restore point references directly.</summary>
    private static IEnumerable<string> ObjectsOf(RestorePoint point) =>
        point.Topics.SelectMany(topic => topic.Extents.Select(extent => extent.Pack).Concat(topic.Indexes.Select(index => index.Name)));

    private List<DeletedItem> DeletedBefore(RestorePoint next)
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
