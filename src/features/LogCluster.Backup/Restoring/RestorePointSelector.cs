using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Migrations;
using static LogCluster.Backup.Format.PointHistory;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Selects the backup and its newest restore point that contains all requested topics, at or before the requested time. A request that
/// cannot be served throws <see cref="PermanentFailureException"/>. An instance serves one request.
/// </summary>
/// <param name="notes">Receives notes for the operator.</param>
internal sealed class RestorePointSelector(BackupContext node, RestoreRequest request, List<string> notes)
{
    private const int ChoicesMax = 10;

    private List<RestorePointName> _names = [];

    /// <summary>Messages about restore points that would have been preferred, but were missing or corrupt.</summary>
    public List<string> Differences { get; } = [];

    public string Address { get; } = request.Address.Length > 0 ? request.Address : node.Address;

    /// <summary>The key that authenticates the restore point, and decrypts its credentials; empty if there is none.</summary>
    public string Key { get; } = request.Key.Length > 0 ? request.Key : node.Config.BackupKey ?? "";

    /// <summary>Builds the <c>restore.source</c> value, which lets a repeated restore recognize the topics that it created.</summary>
    public static string SourceOf(BackupArchive archive, RestorePoint point, SavedTopic topic) =>
        $"{new RestoreOrigin(archive.Id, point.TimeMs, topic.Id)}";

    public async Task<(BackupArchive Archive, Selection Selection)> ChooseAsync()
    {
        var archive = await FindArchiveAsync();
        var selection = await ChooseAsync(archive);
        if (await FindFinishedAsync(archive, selection) is { } finished)
            selection = finished;
        else
            RequireUnambiguous(selection);
        if (await OlderPointFormat.CheckAsync(archive, selection.Stored) is { } warning)
            notes.Add(warning);
        return (archive, selection);
    }

    /// <summary>
    /// Requires <c>--at</c> if a topic or queue was deleted and then recreated under the same name. Running clients recreate them within
    /// seconds, so the newest version is rarely the intended one. Topics created by a restore are exempt, because the operator already
    /// chose them.
    /// </summary>
    private void RequireUnambiguous(Selection chosen)
    {
        if (request.AtMs >= 0 || RestoreOrigin.OfIncomplete(node.Image).Any(origin => origin.TimeMs == chosen.Point.TimeMs))
            return;
        var byName = chosen.Topics.ToLookup(topic => topic.Name, StringComparer.Ordinal);
        // The replacement for a lost cluster gets the newest topics.
        var reused = (
            from item in chosen.Deleted
            from topic in byName[item.Topic]
            where topic.Id != item.TopicId && !topic.IsRestored && (!chosen.IsWide || node.Image.FindTopic(topic.Id) is not null)
            where _names.Exists(name => name.TimeMs <= item.TimeMs)
            select item
        ).ToList();
        if (reused is not [.., var last])
            return;
        var times = reused.Where(item => item.Topic == last.Topic).Select(item => item.TimeMs).Distinct().TakeLast(ChoicesMax);
        throw new PermanentFailureException(
            $"{last.Name} was deleted and recreated; choose the deleted one with --at {string.Join(" or --at ", times.Select(Show))}, "
                + $"or the newest one with --at {Show(chosen.Point.TimeMs)}. While its name is in use, restore it alone with --as"
        );
    }

    private async Task<Selection> ChooseAsync(BackupArchive archive)
    {
        _names = await archive.ListPointsAsync();
        if (_names.Count == 0)
            throw new PermanentFailureException($"{archive.Repository} has no restore point of this backup yet");
        var chosen = await FindInterruptedAsync(archive) ?? await ReadAsync(archive, request.AtMs);
        var excludedCount = chosen.Point.ExcludedCount;
        while (FindEarlierTime(chosen) is { } timeMs)
        {
            var wasDeleted = chosen.Topics.Count == 0;
            chosen = await ReadAsync(archive, timeMs, before: chosen.Stored.Name);
            if (wasDeleted && !_names.Exists(name => name.TimeMs == timeMs))
                Differences.Add($"The last restore point before the deletion, {Show(timeMs)}, is missing, so an earlier one is used.");
        }

        if (chosen.Scope == RestoreScope.Topic && chosen.TargetOf(request.Name) is { } target)
            throw new PermanentFailureException(
                $"{request.Name} stores the pending RocketMQ messages of {target}; restore that topic instead"
            );
        var hints = HintsOf(chosen.Deleted.Where(item => !RestoreOrigin.IsRecovered(item, node.Image)), chosen.Losses);
        if (chosen.Topics.Count == 0 && chosen.Scope != RestoreScope.All)
            throw new PermanentFailureException(
                string.Join(". ", hints.Prepend($"restore point {Show(chosen.Point.TimeMs)} has no {Wanted}"))
            );
        notes.AddRange(hints);
        if (chosen.IsWide && Math.Max(excludedCount, chosen.Point.ExcludedCount) is > 0 and var count)
            notes.Add($"The --include and --exclude patterns had omitted {Plural.Of(count, "topic")} from this backup.");
        return chosen;
    }

    private string Wanted =>
        request.Scope switch
        {
            RestoreScope.Topic => $"topic {request.Name}",
            RestoreScope.Queue => $"queue {request.Name}",
            _ => $"topic of the tenant {request.Name}",
        };

    /// <summary>
    /// Returns whether to restore from this cluster's own backup in a shared repository. A replacement cluster's backup is skipped if it
    /// contains no records that the cluster lacks, although it is the newest. Any such records may come from a client that connected before
    /// the restore. The operator must then choose, if a predecessor's topics are also missing.
    /// </summary>
    private async Task<bool> PrefersOwnAsync(
        BackupArchive own,
        List<(BackupArchive Archive, RestorePointName Newest)> others,
        string listed
    )
    {
        if (RestoreOrigin.OfIncomplete(node.Image).FirstOrDefault() is { } interrupted)
            return interrupted.BackupId == own.Id;
        var trial = new RestorePointSelector(node, request, []);
        if (await trial.TryChooseAsync(own) is not { } chosen)
            return false;
        var filled = chosen.Topics.FindAll(topic => topic.Partitions.Exists(saved => saved.EndOffset > 0));
        var wanted = filled.FindAll(topic => request.NewName.Length > 0 || node.Image.FindTopic(topic.Id) is null);
        if (others.Exists(one => one.Newest.TimeMs > trial._names[0].TimeMs))
            return wanted.Count > 0 || filled.Exists(topic => RestoreOrigin.Of(topic.Name, node.Image) is null);
        if (wanted.TrueForAll(topic => topic.IsRestored))
            return wanted.Count > 0;
        foreach (var (archive, _) in others)
        {
            if ((await trial.TryChooseAsync(archive))?.Topics.Exists(IsOnlyInPredecessor) == true)
                throw new PermanentFailureException(
                    $"several backups contain matching topics; choose one with --backup: {listed}, {own.Id} (this cluster's own)"
                );
        }

        return true;

        bool IsOnlyInPredecessor(SavedTopic old) =>
            !RestoreOrigin.IsPresent(old.Name, old.Id, node.Image)
            && !chosen.Topics.Exists(topic => topic.Id == old.Id || (topic.Name == old.Name && topic.IsRestored));
    }

    private async Task<Selection?> TryChooseAsync(BackupArchive archive)
    {
        try
        {
            return await ChooseAsync(archive);
        }
        catch (Exception e) when (e.IsPermanent())
        {
            return null;
        }
    }

    /// <summary>Selects the backup to restore.</summary>
    private async Task<BackupArchive> FindArchiveAsync()
    {
        if (Address.Length == 0)
            throw new PermanentFailureException("this cluster has no backup; specify a repository with --from");
        var repository = node.Repositories.At(Address);
        if (request.BackupId.Length > 0)
            return Uuid.TryParse(request.BackupId, out _)
                ? new(repository, request.BackupId)
                : throw new PermanentFailureException($"{Excerpt.Of(request.BackupId)} is not a backup id");
        var found = await repository.FindBackupsAsync();
        var others = found.FindAll(one => one.Archive.Id != node.BackupId);
        var listed = string.Join(", ", others.Select(one => $"{one.Archive.Id} (until {Show(one.Newest.TimeMs)})"));
        var own = new BackupArchive(repository, node.BackupId);
        if (
            request.Address.Length == 0
            || (found.Count > others.Count && (others.Count == 0 || await PrefersOwnAsync(own, others, listed)))
        )
        {
            if (
                others.Count > 0
                && request.Scope == RestoreScope.All
                && (await new RestorePointSelector(node, request, []).ChooseAsync(own)).Topics is []
            )
                throw new PermanentFailureException($"this cluster's own backup has no topics; select another one with --backup: {listed}");
            if (others.Count > 0)
                notes.Add($"This is the cluster's own backup. To use another one in this repository, add --backup: {listed}");
            return own;
        }

        return others is [var only]
            ? only.Archive
            : throw new PermanentFailureException(
                others.Count == 0 ? $"{repository} has no backup" : $"{repository} has several backups; choose one with --backup: {listed}"
            );
    }

    /// <summary>Finds the restore point from which an interrupted restore must resume; null if there is none.</summary>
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
            if (chosen.Topics.Concat(chosen.DelayTopics).Any(topic => sources.Contains(SourceOf(archive, chosen.Point, topic))))
            {
                notes.Add("Resuming an unfinished restore. To use another restore point, first cancel it: logctl restore cancel");
                return chosen;
            }
        }

        return null;
    }

    /// <summary>
    /// Finds the restore point of a finished restore that the request repeats; null if there is none. Newer restore points contain the
    /// restored topic itself, so a comparison with them would hide what the restore has omitted.
    /// </summary>
    private async Task<Selection?> FindFinishedAsync(BackupArchive archive, Selection newest)
    {
        if (
            request is not { AtMs: < 0, NewName: "" }
            || newest is not { IsWide: false, Topics: [var topic, ..] }
            || node.Image.FindTopic(topic.Id) is null
            || (newest.Scope == RestoreScope.Queue && await LacksQueueAsync(newest))
            || RestoreOrigin.Of(topic.Name, node.Image) is not { } origin
            || origin.BackupId != archive.Id
            || !_names.Exists(name => name.TimeMs == origin.TimeMs)
        )
            return null;
        var used = await ReadAsync(archive, origin.TimeMs);
        if (!used.Topics.Exists(saved => saved.Id == origin.TopicId))
            return null;
        notes.Add($"The {Wanted} was already restored, and is compared with that restore point. To restore a later state, use --as.");
        return used;
    }

    private async Task<bool> LacksQueueAsync(Selection chosen) =>
        await Definitions.FindTopologyAsync(node) is not { } topology
        || chosen.Queues.Exists(queue => topology.FindQueue(queue.Id) is null);

    private long? FindEarlierTime(Selection chosen)
    {
        if (chosen.Topics.Count == 0)
            return chosen.Deleted.LastOrDefault()?.TimeMs;
        var behind = chosen
            .Topics.Append(chosen.Schemas)
            .OfType<SavedTopic>()
            .Where(topic => topic.TimeMs >= 0 && topic.TimeMs != chosen.Point.TimeMs)
            .MinBy(topic => topic.TimeMs);
        if (behind is not null && chosen.IsWide)
            notes.Add(
                $"The newer restore point {Show(chosen.Point.TimeMs)} lacks part of {behind.Name}. To use it for the other topics, "
                    + "add --except."
            );
        return behind?.TimeMs;
    }

    private async Task<Selection> ReadAsync(BackupArchive archive, long atMs, RestorePointName? before = null)
    {
        var damage = new List<string>();
        var found = await archive.ReadFirstAsync(RestorePointName.AtOrBefore(_names.TakeWhile(name => name != before), atMs), damage);
        Differences.AddRange(damage.Select(problem => $"A newer restore point is skipped: {problem}."));
        if (found is null)
            throw new PermanentFailureException(damage.FirstOrDefault($"the oldest restore point is from {Show(_names[0].TimeMs)}"));
        if (OlderPointFormat.IsUsedBy(found.Point))
        {
            var credentials = SavedMetadata.CredentialsOf(found.Point, Key) ?? [];
            RestorePointMigration.Apply(found.Point, credentials, SavedMetadata.HashOf, node.Image, node.Config);
        }

        return new(request, found);
    }
}
