using System.Text;
using LogCluster.Records;
using LogCluster.SchemaFormats;
using LogCluster.SchemaRegistry.State;
using LogCluster.StateMachines;

namespace LogCluster.SchemaRegistry;

/// <summary>Loads the registry state from a backup, and builds the records that restore selected subjects. Not thread-safe.</summary>
/// <param name="isWanted">Selects subjects by topic name. Schemas that they reference are included too.</param>
public sealed class SavedSchemas(Func<string, bool> isWanted)
{
    private readonly StateBuilder _builder = new();

    /// <summary>The highest schema id in the backup; 0 without schemas.</summary>
    public int HighestId => _builder.Build(nextOffset: 0).HighestId;

    /// <summary>The highest reserved schema id: schemas registered after the restore receive higher ids. 0 reserves none.</summary>
    public int ReservedId { get; set; }

    /// <summary>Builds a record that reserves all schema ids up to <c>id</c>, so that the registry assigns only higher ids.</summary>
    public static StateRecord Reserve(int id) => RegistryRecords.Of("NOOP", $"{RegistryRecords.RetiredPrefix}{id}", new() { ["id"] = id });

    /// <summary>Applies the next batches of the saved <c>_schemas</c>.</summary>
    public void Add(ReadOnlySpan<byte> batches)
    {
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            using var records = new RecordReader(batch);
            while (!batch.Header.IsControl && records.MoveNext())
                _builder.TryApply(records.Current.Key.Span.ToArray(), records.Current.Value.ToArray());
        }
    }

    /// <summary>
    /// Returns the records to restore, highest id first so that no concurrent registration takes a lower id. A diverged subject gets the
    /// versions as soft-deleted: their ids resolve, and its latest version is unchanged.
    /// </summary>
    internal List<StateRecord> FindMissing(RegistryState present)
    {
        var saved = _builder.Build(nextOffset: 0);
        var (wanted, targets) = Choose(saved);
        var missing = new List<(int Id, StateRecord Record)>();
        foreach (var subject in wanted.GroupBy(one => one.Subject, StringComparer.Ordinal))
        {
            var own = present.VersionsOf(subject.Key, withDeleted: true);
            var hasDiverged = own.Exists(one => saved.Find(one.Subject, one.Version)?.Schema.Id != one.Schema.Id);
            var lastNumber = own.Concat(subject).Max(one => one.Version);
            if (
                own is []
                && saved.Settings.GetValueOrDefault((RegistryRecords.Config, subject.Key)) is { } level
                && !present.Settings.ContainsKey((RegistryRecords.Config, subject.Key))
            )
                missing.Add((int.MaxValue, new(level.Keys[^1], Encoding.UTF8.GetBytes(level.Value.GetRawText()))));
            foreach (var version in subject.Where(one => IsMissing(one, present, targets.Contains(one))))
            {
                var number = present.Find(version.Subject, version.Version) is null ? version.Version : ++lastNumber;
                var record = RegistryRecords.Register(version.Subject, number, version.Schema);
                if (version.IsDeleted || hasDiverged)
                    record = RegistryRecords.SoftDelete(version with { Version = number, Keys = [record.Key!.Value.ToArray()] });
                missing.Add((version.Schema.Id, record));
            }
        }

        if (missing.Count > 0 && present.HighestId < ReservedId)
            missing.Add((ReservedId, Reserve(ReservedId)));
        return [.. missing.OrderByDescending(one => one.Id).Select(one => one.Record)];
    }

    private (List<SubjectVersion> Wanted, HashSet<SubjectVersion> Targets) Choose(RegistryState saved)
    {
        var wanted = saved.AllVersions.Where(one => !one.IsForeign && isWanted(SubjectNames.TopicOf(one.Subject))).ToList();
        var targets = new HashSet<SubjectVersion>();
        for (var i = 0; i < wanted.Count; i++)
            wanted.AddRange(
                wanted[i]
                    .Schema.Source.References.Select(one => saved.Find(one.Subject, one.Version))
                    .OfType<SubjectVersion>()
                    .Where(targets.Add)
            );
        return ([.. wanted.Distinct()], targets);
    }

    /// <summary>Returns whether the registry lacks a saved version. Throws if that version conflicts with the current state.</summary>
    /// <param name="isTarget">Whether the version is referenced, and so cannot be renumbered.</param>
    private static bool IsMissing(SubjectVersion version, RegistryState present, bool isTarget)
    {
        var (schema, taken) = (version.Schema, present.Find(version.Subject, version.Version));
        if (
            present.Ids.GetValueOrDefault(schema.Id) is { } known
                ? !known.Schema.Source.IsEquivalentTo(schema.Source)
                : present.Retired.GetValueOrDefault(schema.Id, schema.Digest) != schema.Digest
        )
            throw new InvalidDataException($"the id {schema.Id} of {version.Subject} identifies another schema in this cluster");
        if (isTarget && taken is not null && taken.Schema.Id != schema.Id)
            throw new InvalidDataException($"version {version.Version} of {version.Subject} is another schema in this cluster");
        return isTarget ? taken is null : present.UsersOf(new(schema.Id)).All(user => user.Subject != version.Subject);
    }
}
