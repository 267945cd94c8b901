using LogCluster.Core.Waiting;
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
public sealed class GarbageCollector(BackupArchive archive)
{
    private const int DeletionsAtOnce = 16;

    private readonly Dictionary<Uuid, Marks> _topics = [];
    private readonly HashSet<RoundId> _unreadRounds = [];

    /// <summary>The number of missing or truncated objects, and of unreadable indexes. Valid after the sweep.</summary>
    public int MissingCount => _topics.Values.Sum(marks => marks.Unseen.Count + marks.Unreadable.Count);

    /// <summary>
    /// The error of a failed deletion, or null. After a failure, the collector stops deleting but still checks for missing objects.
    /// </summary>
    public string? Problem { get; private set; }

    /// <summary>Marks the objects of the retained restore points, which are in write order.</summary>
    public async Task MarkAsync(IEnumerable<RestorePointName> retained, StoredPoint newest)
    {
        // These contain the only copies of deleted topics, so all of their objects are checked.
        var lastCopies = newest.Point.Deleted.Select(item => item.TimeMs).ToHashSet();
        RoundId? covered = null;
        foreach (var name in retained)
        {
            var follows = covered == name.Round with { Number = name.Round.Number - 1 };
            var stored =
                name == newest.Name ? newest
                : follows && !lastCopies.Contains(name.TimeMs) ? null
                : await archive.ReadFirstAsync([name]);
            covered = follows || stored is not null ? name.Round : null;
            if (stored is null)
                _unreadRounds.Add(name.Round);
            foreach (var topic in stored?.Point.Topics ?? [])
                await MarkAsync(topic);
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
            foreach (var whole in listed.Where(one => one.LengthBytes >= marks.Unseen.GetValueOrDefault(HashOf(one.Name))))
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
        if (marks.Unseen.Count == 0)
            return damaged;
        await foreach (var page in new ExtentIndex(archive, topic).ReadWholeAsync((gap, _) => damaged.Add(gap.Partition)))
            damaged.UnionWith(page.Where(extent => marks.Unseen.ContainsKey(HashOf(extent.Pack))).Select(extent => extent.Partition));
        return damaged;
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
                    marks.Require(HashOf(extent.Pack), extent.Position + extent.LengthBytes);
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

        public SavedTopic? Last { get; set; }

        public void Require(ulong hash, int lengthBytes) => Unseen[hash] = Math.Max(lengthBytes, Unseen.GetValueOrDefault(hash));
    }
}
