using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Registry;

/// <summary>
/// Copies all subjects of one registry to another, with their ids, versions, soft deletes and levels. A second run copies only the rest.
/// </summary>
public sealed class SchemaImport(RegistryClient source, RegistryClient target)
{
    /// <summary>
    /// Changes nothing. The target of a reference comes before its referrers. Throws for contexts, rules, and a version or an id that the
    /// target uses otherwise.
    /// </summary>
    public async Task<List<ImportStep>> PlanAsync()
    {
        var (wanted, present) = (await ReadAllAsync(source), await ReadAllAsync(target));
        var (steps, ids) = (new List<ImportStep>(), present.Values.ToLookup(one => one.Version.Id, one => one.Version));
        foreach (var key in wanted.Keys.ToList())
            Add(key);
        return steps;

        void Add((string, int) key)
        {
            if (!wanted.Remove(key, out var one))
                return;
            var (version, own) = (one.Version, present.GetValueOrDefault(key));
            if (version.HasRules || version.Subject.StartsWith(":.", StringComparison.Ordinal))
                throw new AdminException($"Nothing was imported: {version.Subject} has rules or another context, which are not supported.");
            if (own.Version is { } taken && taken.Id != version.Id)
                throw new AdminException(
                    $"Nothing was imported: version {taken.Version} of {taken.Subject} has the id {taken.Id} here, and {version.Id} there."
                );
            if (ids[version.Id].FirstOrDefault(other => other.Source != version.Source) is { } rival)
                throw new AdminException(
                    $"Nothing was imported: the id {rival.Id} of {version.Subject} means another schema here, in {rival.Subject}."
                );
            foreach (var reference in version.Source.References)
                Add((reference.Subject, reference.Version));
            if (own.Version is null || (one.IsDeleted && !own.IsDeleted))
                steps.Add(new(version, Copies: own.Version is null, Deletes: one.IsDeleted));
        }
    }

    /// <summary>
    /// Meanwhile the target gives out no ids. Afterwards it has its former mode, or READWRITE if a run before was killed.
    /// </summary>
    public async Task ApplyAsync(List<ImportStep> steps)
    {
        var mode = await target.ModeAsync();
        await target.SetModeAsync("IMPORT");
        try
        {
            // The highest id goes as early as it can, so that new schemas get ids above it even after a failed run.
            var copies = steps
                .Where(step => step.Copies)
                .Select(step => step.Version)
                .OrderByDescending(one => one.Source.References is [] ? one.Id : 0);
            foreach (var version in copies)
                await target.ImportAsync(version);
            foreach (var step in steps.Where(step => step.Deletes).Reverse())
                await target.DeleteAsync(step.Version.Subject, step.Version.Version, isPermanent: false);
            foreach (var subject in (await source.SubjectsAsync()).Prepend(null))
            {
                if (await source.OwnLevelAsync(subject) is { } level && level != await target.OwnLevelAsync(subject))
                    await target.SetLevelAsync(subject, level);
            }
        }
        finally
        {
            await target.SetModeAsync(mode == "IMPORT" ? "READWRITE" : mode);
        }
    }

    private static async Task<Dictionary<(string, int), (SchemaVersion Version, bool IsDeleted)>> ReadAllAsync(RegistryClient registry)
    {
        var all = new Dictionary<(string, int), (SchemaVersion, bool)>();
        foreach (var subject in await registry.SubjectsAsync(withDeleted: true))
        {
            // In this order, a version that is registered meanwhile does not look deleted.
            var numbers = await registry.VersionsAsync(subject, withDeleted: true);
            var live = await registry.FindAsync(subject) is null ? [] : await registry.VersionsAsync(subject);
            foreach (var number in numbers)
                all[(subject, number)] = (await registry.ReadAsync(subject, $"{number}"), !live.Contains(number));
        }

        return all;
    }
}

/// <summary>A version that an import copies, deletes softly, or both.</summary>
public sealed record ImportStep(SchemaVersion Version, bool Copies, bool Deletes);
