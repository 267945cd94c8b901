using LogCluster.Core.Waiting;

namespace LogCluster.Backup.Format;

/// <summary>
/// Deletes expired restore points, and the objects that no retained restore point references.
/// <para>
/// Within an epoch, a restore point inherits objects only from its predecessor. So an object that is older than the oldest retained restore
/// point is live exactly if the first retained one of some epoch references it. Newer objects are never deleted, so rounds may continue.
/// </para>
/// </summary>
public sealed class GarbageCollector(BackupArchive archive)
{
    private const int DeletionsAtOnce = 4;

    /// <summary>
    /// Collects garbage, retaining the last restore point at or before a time and all later ones. Returns the oldest retained one.
    /// </summary>
    public async Task<RestorePointName?> RunAsync(long keptFromMs)
    {
        var names = await archive.ListPointsAsync();
        // A clock that was set back gives a new point an old time.
        var oldCount = names.TakeWhile(name => name.TimeMs <= keptFromMs).Count();
        if (await archive.ReadFirstAsync(names.Take(oldCount).Reverse()) is not var (oldest, _))
            return names.FirstOrDefault();
        var needed = new List<RestorePoint.SavedTopic>();
        foreach (var epoch in names.SkipWhile(name => name != oldest).GroupBy(name => name.Round.Epoch))
            needed.AddRange(
                (await archive.ReadFirstAsync(epoch))?.Point.Topics
                    ?? throw new InvalidDataException($"the point {epoch.First()} is damaged")
            );

        var newest = ((await archive.ReadFirstAsync(names.TakeLast(1)))?.Point.Topics ?? []).ToLookup(
            topic => $"{topic.Id}/",
            StringComparer.Ordinal
        );

        // Restore points are deleted first, so that none ever references a deleted object.
        Invariant.Check(names.TrueForAll(name => !name.Round.IsBefore(oldest.Round) || (name.TimeMs <= keptFromMs && name != names[^1])));
        await DeleteAsync(archive.PointsPrefix, oldest.Round, live: []);
        var byPrefix = needed.ToLookup(topic => $"{topic.Id}/", StringComparer.Ordinal);
        foreach (var prefix in (await archive.Repository.ListAsync(archive.TopicsPrefix, isLong: true)).Where(name => name.EndsWith('/')))
        {
            if (await TryListReferencedAsync(byPrefix[prefix]) is not { } live)
                continue;
            // Checks the inheritance rule independently: the newest restore point must not lose an object.
            var inUse = await TryListReferencedAsync(newest[prefix]) ?? [];
            Invariant.Check(!inUse.Any(name => IsGarbage(name, oldest.Round, live)));
            await DeleteAsync(archive.TopicsPrefix + prefix, oldest.Round, live);
        }

        return oldest;
    }

    /// <summary>
    /// Returns the objects that these versions of a topic reference; null if an index is corrupt, so that nothing is deleted.
    /// </summary>
    private async Task<HashSet<string>?> TryListReferencedAsync(IEnumerable<RestorePoint.SavedTopic> versions)
    {
        var names = new HashSet<string>(StringComparer.Ordinal);
        try
        {
            foreach (var topic in versions)
            {
                names.UnionWith(topic.Indexes.Select(index => index.Name));
                names.UnionWith((await new ExtentIndex(archive, topic).ReadAsync()).Select(extent => extent.Pack));
            }
        }
        catch (InvalidDataException)
        {
            return null;
        }

        return names;
    }

    private static bool IsGarbage(string name, RoundId firstKept, HashSet<string> live) =>
        RoundId.Of(name)?.IsBefore(firstKept) == true && !live.Contains(name);

    private async Task DeleteAsync(string prefix, RoundId firstKept, HashSet<string> live) =>
        await (await archive.Repository.ListAsync(prefix, isLong: true))
            .Where(name => IsGarbage(name, firstKept, live))
            .ForEachAsync(DeletionsAtOnce, name => archive.Repository.DeleteAsync(prefix + name));
}
