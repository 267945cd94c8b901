using System.Globalization;
using LogCluster.Backup.Runtime;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Finds the backup and the restore point for a restore: the newest one at or before its time that has all of the wanted topics. A request
/// that cannot be served throws <see cref="InvalidDataException"/>. An instance serves one request.
/// </summary>
/// <param name="notes">Gets sentences for the operator.</param>
internal sealed class RestorePointSelector(BackupContext node, BackupRequest request, List<string> notes)
{
    private List<RestorePointName> _names = [];

    public string Address { get; } = request.Address.Length > 0 ? request.Address : node.Address;

    /// <summary>The value of <c>restore.source</c>, by which a repeated restore knows its own topics.</summary>
    public static string SourceOf(BackupArchive archive, RestorePoint point, SavedTopic topic) => $"{archive.Id}/{point.TimeMs}/{topic.Id}";

    public async Task<(BackupArchive Archive, Selection Selection)> ChooseAsync()
    {
        var archive = await FindArchiveAsync();
        _names = await archive.ListPointsAsync();
        if (_names.Count == 0)
            throw new InvalidDataException($"{archive.Repository} has no point of this backup yet");
        var chosen = await FindInterruptedAsync(archive) ?? await ReadAsync(archive, request.AtMs < 0 ? long.MaxValue : request.AtMs);
        while (FindEarlierTime(chosen) is { } timeMs)
            chosen = await ReadAsync(archive, Math.Min(timeMs, chosen.Point.TimeMs - 1));
        if (chosen.Topics.Count == 0 && chosen.Scope != RestoreScope.All)
            throw new InvalidDataException($"the backup of {Show(chosen.Point.TimeMs)} has no {Wanted}");
        var earlier = chosen.Deleted.Where(item => !chosen.IsWide || !chosen.Topics.Exists(topic => topic.Name == item.Name)).ToList();
        var deleted = earlier.Select(item => item.Name).Distinct(StringComparer.Ordinal);
        if (earlier is [.., var last])
            notes.Add(
                chosen.IsWide
                    ? $"Only earlier points have {Excerpt.OfNames([.. deleted])}. Restore those by name."
                    : $"An earlier {Wanted} was deleted. To get that one, add --at {Show(last.TimeMs)}."
            );
        return (archive, chosen);
    }

    private string Wanted =>
        request.Scope switch
        {
            RestoreScope.Topic => $"topic {request.Name}",
            RestoreScope.Queue => $"queue {request.Name}",
            _ => $"topic of the tenant {request.Name}",
        };

    private static string Show(long timeMs) =>
        DateTimeOffset.FromUnixTimeMilliseconds(timeMs).ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    /// <summary>Selects the backup to restore. With an explicit address, another cluster's backup takes precedence.</summary>
    private async Task<BackupArchive> FindArchiveAsync()
    {
        if (Address.Length == 0)
            throw new InvalidDataException("this cluster has no backup; name one with --from");
        var repository = node.Repositories.At(Address);
        if (request.BackupId.Length > 0)
            return Uuid.TryParse(request.BackupId, out _)
                ? new(repository, request.BackupId)
                : throw new InvalidDataException($"{Excerpt.Of(request.BackupId)} is not the id of a backup");
        var found = await repository.FindBackupsAsync();
        var others = found.FindAll(one => one.Archive.Id != node.BackupId);
        if (request.Address.Length == 0 || (others.Count == 0 && found.Count > 0))
        {
            if (others.Count > 0)
                notes.Add("This is the cluster's own backup. For that of another cluster at the same address, add --from.");
            return new(repository, node.BackupId);
        }

        var listed = string.Join(", ", others.Select(one => $"{one.Archive.Id} (until {Show(one.Newest.TimeMs)})"));
        return others is [var only]
            ? only.Archive
            : throw new InvalidDataException(
                others.Count == 0 ? $"{repository} has no backup" : $"{repository} has several backups; choose one with --backup: {listed}"
            );
    }

    /// <summary>Finds the restore point of an interrupted restore, so that it resumes from the same one; null if there is none.</summary>
    private async Task<Selection?> FindInterruptedAsync(BackupArchive archive)
    {
        var image = node.Image;
        var sources = image
            .Topics.Keys.Where(image.IsRestoring)
            .Select(image.RestoreSourceOf)
            .OfType<string>()
            .ToHashSet(StringComparer.Ordinal);
        var begun = sources.Select(source => source[..(source.LastIndexOf('/') + 1)]).ToHashSet(StringComparer.Ordinal);
        foreach (
            var name in _names.Where(name =>
                (request.AtMs < 0 || name.TimeMs <= request.AtMs) && begun.Contains($"{archive.Id}/{name.TimeMs}/")
            )
        )
        {
            var chosen = await ReadAsync(archive, name.TimeMs);
            if (chosen.Topics.Exists(topic => sources.Contains(SourceOf(archive, chosen.Point, topic))))
            {
                notes.Add("This goes on with an unfinished restore. For another point, first end that: logctl restore cancel");
                return chosen;
            }
        }

        return null;
    }

    private long? FindEarlierTime(Selection chosen)
    {
        if (chosen.Topics.Count == 0)
            return chosen.Deleted.Max(item => (long?)item.TimeMs);
        var behind = chosen
            .Topics.Append(chosen.Schemas)
            .OfType<SavedTopic>()
            .Where(topic => topic.TimeMs >= 0 && topic.TimeMs != chosen.Point.TimeMs)
            .MinBy(topic => topic.TimeMs);
        if (behind is not null && chosen.IsWide)
            notes.Add(
                $"The newer point of {Show(chosen.Point.TimeMs)} lacks a part of {behind.Name}. To use it for the others, add --except."
            );
        return behind?.TimeMs;
    }

    private async Task<Selection> ReadAsync(BackupArchive archive, long atMs)
    {
        var damage = new List<string>();
        var found = await archive.ReadFirstAsync(_names.Where(name => name.TimeMs <= atMs).Reverse(), damage);
        notes.AddRange(damage.Select(problem => $"A newer point is skipped: {problem}."));
        return new(
            request,
            found?.Point ?? throw new InvalidDataException(damage.FirstOrDefault($"the oldest point is of {Show(_names[0].TimeMs)}"))
        );
    }
}
