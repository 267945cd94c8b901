using LogCluster.Core.Waiting;

namespace LogCluster.Backup.Format;

/// <summary>
/// Deletes old points, and the objects that no other point names.
/// <para>
/// Within a term, a point inherits only from the one before it. So an object from before the oldest kept point is needed exactly if the
/// first kept point of some term names it. Only those points are read. Newer objects stay, so rounds may go on meanwhile.
/// </para>
/// </summary>
public sealed class GarbageCollector(BackupArchive archive)
{
    private const int DeletionsAtOnce = 4;

    /// <summary>Keeps the last point at or before a time, and all later ones. Returns the oldest that stays.</summary>
    public async Task<PointName?> RunAsync(long keptFromMs)
    {
        var names = await archive.ListPointsAsync();
        // A clock that was set back gives a new point an old time.
        var oldCount = names.TakeWhile(name => name.TimeMs <= keptFromMs).Count();
        if (await archive.ReadFirstAsync(names.Take(oldCount).Reverse()) is not var (oldest, _))
            return names.FirstOrDefault();
        var needed = new List<BackupPoint.SavedTopic>();
        foreach (var term in names.SkipWhile(name => name != oldest).GroupBy(name => name.Round.Term))
            needed.AddRange(
                (await archive.ReadFirstAsync(term))?.Point.Topics ?? throw new InvalidDataException($"the point {term.First()} is damaged")
            );

        // The points go first, so that none ever names a deleted object.
        await DeleteAsync(archive.PointsFolder, oldest.Round, spared: []);
        var byFolder = needed.ToLookup(topic => $"{topic.Id}/", StringComparer.Ordinal);
        foreach (var folder in (await archive.Place.ListAsync(archive.TopicsFolder, isLong: true)).Where(name => name.EndsWith('/')))
        {
            if (await TryNameObjectsAsync(byFolder[folder]) is { } spared)
                await DeleteAsync(archive.TopicsFolder + folder, oldest.Round, spared);
        }

        return oldest;
    }

    /// <summary>Null if an index is damaged: nothing is deleted because something else cannot be read.</summary>
    private async Task<HashSet<string>?> TryNameObjectsAsync(IEnumerable<BackupPoint.SavedTopic> versions)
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

    private async Task DeleteAsync(string folder, RoundId firstKept, HashSet<string> spared) =>
        await (await archive.Place.ListAsync(folder, isLong: true))
            .Where(name => RoundId.Of(name)?.IsBefore(firstKept) == true && !spared.Contains(name))
            .ForEachAsync(DeletionsAtOnce, name => archive.Place.DeleteAsync(folder + name));
}
