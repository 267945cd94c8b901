using System.IO.Hashing;
using System.Runtime.InteropServices;
using LogCluster.Core.Buffers;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaRegistry.State;

/// <summary>Parses stored schemas on demand, and caches recent results in a quarter of the memory budget. Thread-safe.</summary>
internal sealed class ParsedSchemas(MemoryBudget budget, TimeProvider time)
{
    /// <summary>
    /// The factor by which the charged parsing cost of stored schemas is reduced, so that one request can check hundreds of large versions.
    /// </summary>
    public const int Discount = 8;

    private readonly BudgetedCache<StoredSchema, Schema> _cache = new(budget, budget.LimitBytes / 4, time);

    /// <summary>The memory limit of the registry state: the budget minus this cache.</summary>
    public long StateBytesMax => budget.CurrentLimitBytes / 4 * 3;

    /// <summary>Returns the parsed schema, from the cache if possible. Throws <see cref="SchemaException"/>.</summary>
    public Schema Of(StoredSchema stored, RegistryState state, WorkBudget workBudget)
    {
        if (_cache.Find(stored) is { } known)
            return known;
        var own = new WorkBudget();
        try
        {
            var schema = stored.Source.Parse(
                reference => state.Find(reference.Subject, reference.Version)?.Schema.Source,
                own,
                isNew: false
            );
            // We estimate its memory from the work of parsing it: two bytes for each step.
            if (2 * own.StepsSpent < _cache.LimitBytes)
                _cache.Set(stored, schema, sizeBytes: 2 * own.StepsSpent);
            return schema;
        }
        finally
        {
            workBudget.Spend(own.StepsSpent / Discount);
        }
    }

    /// <summary>Returns the last version that is semantically equal to a schema, or null.</summary>
    /// <param name="isLoose">Whether to also ignore what code generators add or inline. Only lookups may do that.</param>
    public SubjectVersion? FindByMeaning(
        List<SubjectVersion> versions,
        SchemaSource source,
        Schema schema,
        bool isLoose,
        RegistryState state,
        WorkBudget workBudget
    )
    {
        var (hash, references) = (HashOf(schema), source.References.ToHashSet());
        return versions.FindLast(version =>
            version.Schema.Source is var other
            && other.Format == source.Format
            && (source.Metadata ?? other.Metadata) == other.Metadata
            && (references.SetEquals(other.References) || (isLoose && source is { Format: SchemaSource.AvroFormat, References: [] }))
            && (other.Text == schema.Text || HasMeaning(version.Schema))
        );

        bool HasMeaning(StoredSchema stored)
        {
            try
            {
                stored.MeaningHash ??= HashOf(Of(stored, state, workBudget));
                return stored.MeaningHash == hash
                    && Of(stored, state, workBudget) is var found
                    && (isLoose ? found.Meaning == schema.Meaning : found.NormalText == schema.NormalText);
            }
            catch (SchemaException e) when (e is not WorkLimitException)
            {
                // Only its text finds a schema of another registry that our parser refuses.
                return false;
            }
        }
    }

    private static string HashOf(Schema schema) => $"{XxHash3.HashToUInt64(MemoryMarshal.AsBytes(schema.Meaning.AsSpan())):x}";
}
