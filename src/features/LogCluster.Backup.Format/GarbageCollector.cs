using LogCluster.Core.Waiting;
using LogCluster.Storage.Objects;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// Finds the objects that the retained restore points reference (mark), reports the missing ones, and deletes all others (sweep). It
/// streams the indexes, and stores one hash and length per live object. An instance serves one collection.
/// <para>
/// A restore point whose round directly follows its predecessor's references only that predecessor's objects and those of its own round. So
/// only the first restore point of each consecutive run must be read.
/// </para>
/// </summary>
/// <param name="corrupt">The extents that scrubbing could not read. Those that are still referenced count as missing.</param>
public sealed class GarbageCollector(BackupArchive archive, IReadOnlySet<ExtentId>? corrupt = null)
{
    private const int DeletionsAtOnce = 16;

    private readonly Dictionary<Uuid, Marks> _topics = [];
    private readonly HashSet<RoundId> _unreadRounds = [];
    private readonly List<LastCopy> _lastCopies = [];

    /// <summary>The number of referenced objects that are missing, truncated, archived or corrupt. Valid after the sweep.</summary>
    public int MissingCount =>
        _topics.Values.Sum(marks => marks.Unseen.Keys.Union(marks.Corrupt.Select(id => HashOf(id.Pack))).Count() + marks.Unreadable.Count)
        + _lastCopies.Where(copy => !copy.HasRestorePoint).DistinctBy(copy => copy.Item.TimeMs).Count();

    /// <summary>The corrupt extents that the marked restore points reference.</summary>
    public IEnumerable<ExtentId> Corrupt => _topics.Values.SelectMany(marks => marks.Corrupt);

    /// <summary>
    /// Why the collector has stopped deleting, or null. It still checks for missing objects.
    /// </summary>
    public string? Problem { get; private set; }

    /// <summary>Marks the objects of the retained restore points, which are in write order.</summary>
    public async Task MarkAsync(IEnumerable<RestorePointName> retained, StoredPoint newest)
    {
        RoundId? covered = null;
        foreach (var name in retained)
        {
            var follows = covered == name.Round with { Number = name.Round.Number - 1 };
            var stored =
                name == newest.Name ? newest
                : follows ? null
                : await TryReadAsync(name);
            covered = follows || stored is not null ? name.Round : null;
            if (stored is null)
                _unreadRounds.Add(name.Round);
            foreach (var topic in stored?.Point.Topics ?? [])
                await MarkAsync(topic);
        }
    }

    /// <summary>Marks the last copies of deleted topics and queues, so that the sweep checks all of their objects.</summary>
    public async Task MarkLastCopiesAsync(List<DeletedItem> items)
    {
        await foreach (var copy in LastCopies.ReadAsync(archive, items))
        {
            _lastCopies.Add(copy);
            if (copy.Topic is not null)
                await MarkAsync(copy.Topic);
        }
    }

    /// <summary>Deletes restore points. Call it before the sweep, so that no restore point references a deleted object.</summary>
    public Task DeletePointsAsync(IEnumerable<RestorePointName> names) =>
        DeleteAsync(archive.PointsPrefix, names.Select(name => $"{name}"));

    /// <summary>
    /// Deletes the unreferenced objects written before a round. Nothing is deleted from a topic with an unreadable index.
    /// </summary>
    /// <param name="horizon">The first round to retain entirely; null to check for missing objects without deleting any.</param>
    public async Task SweepAsync(RoundId? horizon)
    {
        foreach (var directory in await archive.Repository.ListAsync(archive.TopicsPrefix))
        {
            if (!directory.EndsWith('/') || !Uuid.TryParse(directory[..^1], out var id))
                continue;
            var marks = _topics.GetValueOrDefault(id) ?? new();
            var listed = await archive.Repository.ListObjectsAsync(archive.TopicsPrefix + directory);
            var garbage = listed
                .Select(one => one.Name)
                .Where(name => marks.Unreadable.Count == 0 && !marks.Unseen.ContainsKey(HashOf(name)) && IsOld(name))
                .ToList();
            foreach (
                var whole in listed.Where(one => !one.IsArchived && one.LengthBytes >= marks.Unseen.GetValueOrDefault(HashOf(one.Name)))
            )
                marks.Unseen.Remove(HashOf(whole.Name));
            await DeleteAsync(archive.TopicsPrefix + directory, garbage);
        }

        bool IsOld(string name) =>
            horizon is not null && RoundId.Of(name) is { } round && round.IsBefore(horizon) && !_unreadRounds.Contains(round);
    }

    /// <summary>Returns the partitions of a marked topic that need a missing object. Valid after the sweep.</summary>
    public async Task<HashSet<int>> FindDamagedAsync(SavedTopic topic)
    {
        var (marks, damaged) = (_topics[topic.Id], new HashSet<int>());
        if (topic.Indexes.Exists(index => marks.Unreadable.Contains(index.Name)))
            return [.. topic.Partitions.Select(partition => partition.Index)];
        if (marks.Unseen.Count + marks.Corrupt.Count == 0)
            return damaged;
        await foreach (var page in new ExtentIndex(archive, topic).ReadWholeAsync((gap, _) => damaged.Add(gap.Partition)))
            damaged.UnionWith(page.Where(IsMissing).Select(extent => extent.Partition));
        return damaged;

        bool IsMissing(Extent extent) =>
            extent.LengthBytes > 0
            && (marks.Unseen.ContainsKey(HashOf(extent.Pack)) || marks.Corrupt.Contains(ExtentId.Of(topic.Id, extent)));
    }

    /// <summary>Returns the deleted topics and queues whose marked last copy is incomplete. Valid after the sweep.</summary>
    public async Task<List<DeletedItem>> FindLostAsync()
    {
        var lost = new List<DeletedItem>();
        foreach (var (item, hasRestorePoint, topic) in _lastCopies)
        {
            if (!hasRestorePoint || (topic is not null && (await FindDamagedAsync(topic)).Count > 0))
                lost.Add(item);
        }

        return lost;
    }

    /// <summary>Hashes an object name with FNV-1a. A hash collision cannot cause a live object to be deleted.</summary>
    private static ulong HashOf(string name)
    {
        var hash = 14_695_981_039_346_656_037;
        foreach (var character in name)
            hash = unchecked((hash ^ character) * 1_099_511_628_211);
        return hash;
    }

    /// <summary>Returns whether every extent that is obsolete in one version of a topic is also obsolete in the next.</summary>
    private static bool Advances(SavedTopic before, SavedTopic after) =>
        before
            .Partitions.Zip(after.Partitions)
            .All(pair => (pair.First.Generation, pair.First.StartOffset).CompareTo((pair.Second.Generation, pair.Second.StartOffset)) <= 0);

    private async Task<StoredPoint?> TryReadAsync(RestorePointName name)
    {
        try
        {
            return await archive.ReadAsync(name);
        }
        catch (InvalidDataException e)
        {
            // Unlike a corrupt restore point, an archived one can become readable again, and then requires its objects.
            if (e.InnerException is ArchivedObjectException)
                Problem ??= e.Message;
            return null;
        }
    }

    private async Task MarkAsync(SavedTopic topic)
    {
        if (!_topics.TryGetValue(topic.Id, out var marks))
            _topics[topic.Id] = marks = new();
        var marked = marks.Last is { } last && Advances(last, topic) ? last.Indexes : [];
        foreach (var index in topic.Indexes.ExceptBy(marked.Select(one => one.Name), one => one.Name, StringComparer.Ordinal).Append(null))
        {
            try
            {
                var extents = await new ExtentIndex(archive, topic).ReadAsync(index);
                foreach (var extent in extents.Where(extent => extent.LengthBytes > 0))
                {
                    marks.Require(HashOf(extent.Pack), extent.Position + extent.LengthBytes);
                    if (corrupt?.Contains(ExtentId.Of(topic.Id, extent)) == true)
                        marks.Corrupt.Add(ExtentId.Of(topic.Id, extent));
                }

                if (index is not null)
                    marks.Require(HashOf(index.Name), lengthBytes: 0);
            }
            catch (InvalidDataException)
            {
                marks.Unreadable.Add(index!.Name);
            }
        }

        marks.Last = topic;
    }

    private async Task DeleteAsync(string prefix, IEnumerable<string> names)
    {
        try
        {
            if (Problem is null)
                await names.ForEachAsync(DeletionsAtOnce, name => archive.Repository.DeleteAsync(prefix + name));
        }
        catch (IOException e)
        {
            Problem = e.Message;
        }
    }

    private sealed class Marks
    {
        /// <summary>
        /// The expected minimum size of each live object, keyed by name hash. An entry is removed once a listing confirms that size.
        /// </summary>
        public Dictionary<ulong, int> Unseen { get; } = [];

        public HashSet<string> Unreadable { get; } = new(StringComparer.Ordinal);

        public HashSet<ExtentId> Corrupt { get; } = [];

        public SavedTopic? Last { get; set; }

        public void Require(ulong hash, int lengthBytes) => Unseen[hash] = Math.Max(lengthBytes, Unseen.GetValueOrDefault(hash));
    }
}
