using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Registry;

/// <summary>
/// Copies all subjects of one registry to another, with their ids, versions, soft deletes, settings and modes. It can be repeated.
/// </summary>
public sealed class SchemaImport(RegistryClient source, RegistryClient target)
{
    private const string Importing = "IMPORT";
    private const string Writable = "READWRITE";

    /// <summary>Sentences about what was not copied, or needs the operator's attention.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>
    /// Plans the import, ordering referenced schemas first, without changing anything. Throws for schema contexts, rules, and versions or
    /// ids that conflict with the target.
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
            if (ids[version.Id].FirstOrDefault(other => !other.Source.IsEquivalentTo(version.Source)) is { } rival)
                throw new AdminException(
                    $"Nothing was imported: the id {rival.Id} of {version.Subject} identifies another schema here, in {rival.Subject}."
                );
            foreach (var reference in version.Source.References)
                Add((reference.Subject, reference.Version));
            if (own.Version is null || (one.IsDeleted && !own.IsDeleted))
                steps.Add(new(version, Copies: own.Version is null, Deletes: one.IsDeleted));
        }
    }

    /// <summary>
    /// Copies the versions and settings while the target is in IMPORT mode. Then applies the source's modes, or the target's previous modes
    /// where the source has none. IMPORT becomes READWRITE.
    /// </summary>
    public async Task ApplyAsync(List<ImportStep> steps)
    {
        var subjects = (await source.SubjectsAsync(withDeleted: true)).Union(await FindAliasesAsync(), StringComparer.Ordinal).ToList();
        // The modes to set at the end, in order. A null subject is the whole registry.
        List<(string? Subject, string Mode)> modes = [];
        try
        {
            foreach (var subject in subjects.Prepend(null))
            {
                if (await target.ModeAsync(subject) is not { } former)
                    continue;
                modes.Add((subject, former));
                await target.SetModeAsync(subject, Importing);
            }

            // The highest id goes as early as it can, so that new schemas get ids above it even after a failed run.
            var copies = steps
                .Where(step => step.Copies)
                .Select(step => step.Version)
                .OrderByDescending(one => one.Source.References is [] ? one.Id : 0);
            foreach (var version in copies)
                await target.ImportAsync(version);
            foreach (var step in steps.Where(step => step.Deletes).Reverse())
                await target.DeleteAsync(step.Version.Subject, step.Version.Version, isPermanent: false);
            var sourceMode = await source.ModeAsync(subject: null) ?? Writable;
            foreach (var subject in subjects.Prepend(null))
            {
                if (await source.ConfigAsync(subject) is { } config && config != await target.ConfigAsync(subject))
                    await target.SetConfigAsync(subject, config);
                // Some registries report their global mode for every subject.
                if (await source.ModeAsync(subject) is { } mode && mode != (subject is null ? Writable : sourceMode))
                    modes.Add((subject, mode));
            }

            if (sourceMode is not (Writable or Importing))
                Warnings.Add($"The mode {sourceMode} was copied. To accept new schemas, send PUT /mode with the mode {Writable}.");
        }
        finally
        {
            foreach (var (subject, mode) in Enumerable.Reverse(modes).DistinctBy(one => one.Subject, StringComparer.Ordinal))
                await target.SetModeAsync(subject, mode == Importing ? Writable : mode);
        }
    }

    private async Task<List<string>> FindAliasesAsync()
    {
        try
        {
            return await source.AliasesAsync();
        }
        catch (RegistryException e) when (e.Status is >= 400 and < 500)
        {
            Warnings.Add($"Aliases may be missing, because the other registry cannot list them: {e.Message}");
            return [];
        }
    }

    private async Task<Dictionary<(string, int), (SchemaVersion Version, bool IsDeleted)>> ReadAllAsync(RegistryClient registry)
    {
        var all = new Dictionary<(string, int), (SchemaVersion, bool)>();
        foreach (var subject in await registry.SubjectsAsync(withDeleted: true))
        {
            // In this order, a version that is registered meanwhile does not look deleted.
            // Karapace also lists subjects that have only a setting.
            var numbers = await RegistryClient.UnlessMissingAsync(registry.VersionsAsync(subject, withDeleted: true)) ?? [];
            var live = await RegistryClient.UnlessMissingAsync(registry.VersionsAsync(subject)) ?? [];
            foreach (var number in numbers)
            {
                var version = await registry.ReadAsync(subject, $"{number}");
                if (version.Subject == subject)
                    all[(subject, number)] = (version, !live.Contains(number));
                else if (registry == source && number == numbers[0])
                    Warnings.Add($"The versions of {subject} are not copied, because its alias for {version.Subject} hides them.");
            }
        }

        return all;
    }
}

/// <summary>A version that an import copies, deletes softly, or both.</summary>
public sealed record ImportStep(SchemaVersion Version, bool Copies, bool Deletes);
